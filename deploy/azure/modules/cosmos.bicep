// The Cosmos DB account, the container for the journals, and the right of one identity to use it.
// docs/reference/backends.md has the rules that these settings follow.

param name string
param location string
param tags object

@description('Each has a name and says whether it is zoneRedundant. The first one writes.')
param regions array
param consistency string
param maxStalenessPrefix int = 100000
param maxStalenessSeconds int = 300
param backupTier string
param autoscaleMaxThroughput int
param publicNetworkAccess string = 'Enabled'
param subnetIds array
param allowedAddresses array
param identityId string
param principalId string

@description('The part of the account that the identity may use, such as /dbs/EtcdDB. Empty for all of it.')
param roleScope string = ''

resource account 'Microsoft.DocumentDB/databaseAccounts@2026-03-15' = {
  name: name
  location: location
  tags: tags
  kind: 'GlobalDocumentDB'
  properties: {
    databaseAccountOfferType: 'Standard'
    locations: [for (region, place) in regions: {
      locationName: region.name
      failoverPriority: place
      isZoneRedundant: region.zoneRedundant
    }]
    consistencyPolicy: consistency == 'Strong' ? {
      defaultConsistencyLevel: 'Strong'
    } : {
      defaultConsistencyLevel: 'BoundedStaleness'
      maxStalenessPrefix: maxStalenessPrefix
      maxIntervalInSeconds: maxStalenessSeconds
    }
    enableMultipleWriteLocations: false
    enableAutomaticFailover: true
    backupPolicy: {
      type: 'Continuous'
      continuousModeProperties: {
        tier: backupTier
      }
    }
    disableLocalAuth: true
    disableKeyBasedMetadataWriteAccess: true
    minimalTlsVersion: 'Tls12'
    publicNetworkAccess: publicNetworkAccess
    isVirtualNetworkFilterEnabled: publicNetworkAccess == 'Enabled'
    virtualNetworkRules: [for subnet in subnetIds: {
      id: subnet
    }]
    ipRules: [for address in allowedAddresses: {
      ipAddressOrRange: address
    }]
    networkAclBypass: 'None'
  }
}

resource database 'Microsoft.DocumentDB/databaseAccounts/sqlDatabases@2026-03-15' = {
  parent: account
  name: 'EtcdDB'
  properties: {
    resource: {
      id: 'EtcdDB'
    }
  }
}

// No defaultTtl: an expired item would leave a hole in the journal.
resource container 'Microsoft.DocumentDB/databaseAccounts/sqlDatabases/containers@2026-03-15' = {
  parent: database
  name: 'EtcdData'
  properties: {
    resource: {
      id: 'EtcdData'
      partitionKey: {
        paths: [
          '/pk'
        ]
        kind: 'Hash'
        version: 2
      }
      indexingPolicy: {
        automatic: true
        indexingMode: 'consistent'
        includedPaths: [
          {
            path: '/slot/?'
          }
        ]
        excludedPaths: [
          {
            path: '/*'
          }
        ]
      }
    }
    options: {
      autoscaleSettings: {
        maxThroughput: autoscaleMaxThroughput
      }
    }
  }
}

// Cosmos DB Built-in Data Contributor: reads and writes items, and makes no containers.
resource writes 'Microsoft.DocumentDB/databaseAccounts/sqlRoleAssignments@2026-03-15' = {
  parent: account
  name: guid(account.id, identityId, 'Data Contributor')
  properties: {
    roleDefinitionId: '${account.id}/sqlRoleDefinitions/00000000-0000-0000-0000-000000000002'
    principalId: principalId
    scope: '${account.id}${roleScope}'
  }
  dependsOn: [
    container
  ]
}

output id string = account.id
output endpoint string = account.properties.documentEndpoint
