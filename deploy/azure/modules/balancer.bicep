// A load balancer that passes TCP through to the machines whose /readyz succeeds.

param name string
param location string
param tags object
param zones array
param subnetId string

@description('Its address in the subnet, unless it has a public one.')
param privateAddress string
param publicAddressId string = ''

@description('Whether it serves the admin API too, which stays open while no machine is ready.')
param hasAdminApi bool = false

var internal = empty(publicAddressId)

// The shortest that Azure allows. A failed probe only diverts new connections and closes none, so a
// false alarm costs little, and the clients of a frozen machine must leave it by their own pings.
var readiness = {
  protocol: 'Http'
  requestPath: '/readyz'
  intervalInSeconds: 5
  probeThreshold: 1
}

// While no machine is ready the port is closed, so that clients go to another region.
var etcd = {
  name: 'etcd'
  port: 2379
  probe: { name: 'ready', properties: union(readiness, { port: 2381 }) }
}

// The operator gets a ready host if there is one, and otherwise any. /livez would send calls to a
// host that is starting beside ready ones. Azure does not support two probes of one port, so the
// hosts answer this one on a port of its own.
var admin = {
  name: 'admin'
  port: 2383
  probe: { name: 'admin', properties: union(readiness, { port: 2382, noHealthyBackendsBehavior: 'AllProbedUp' }) }
}

var rules = hasAdminApi ? [admin, etcd] : [etcd]

resource balancer 'Microsoft.Network/loadBalancers@2026-03-01' = {
  name: name
  location: location
  tags: tags
  sku: {
    name: 'Standard'
  }
  properties: {
    frontendIPConfigurations: [
      {
        name: 'endpoint'
        zones: internal ? zones : []
        properties: internal ? {
          privateIPAddress: privateAddress
          privateIPAllocationMethod: 'Static'
          subnet: {
            id: subnetId
          }
        } : {
          publicIPAddress: {
            id: publicAddressId
          }
        }
      }
    ]
    backendAddressPools: [
      {
        name: 'replicas'
      }
    ]
    probes: map(rules, rule => rule.probe)
    loadBalancingRules: [for rule in rules: {
      name: rule.name
      properties: {
        frontendIPConfiguration: {
          id: resourceId('Microsoft.Network/loadBalancers/frontendIPConfigurations', name, 'endpoint')
        }
        backendAddressPool: {
          id: resourceId('Microsoft.Network/loadBalancers/backendAddressPools', name, 'replicas')
        }
        probe: {
          id: resourceId('Microsoft.Network/loadBalancers/probes', name, rule.probe.name)
        }
        protocol: 'Tcp'
        frontendPort: rule.port
        backendPort: rule.port
        // Watches can be idle for minutes; etcd clients ping more often than this.
        idleTimeoutInMinutes: 30
        enableTcpReset: true
        disableOutboundSnat: true
      }
    }]
  }
}

output poolId string = resourceId('Microsoft.Network/loadBalancers/backendAddressPools', balancer.name, 'replicas')
