package cosmos

import (
	"net/http"
	"strings"
	"time"
)

// accountName is the name that the account has in its answers.
const accountName = "emulated"

// location is how the account's document names a region.
type location struct {
	Name     string `json:"name"`
	Endpoint string `json:"databaseAccountEndpoint"`
}

// hostName is the first label of the host name that this address would have in Azure.
func (r *Region) hostName() string {
	if r.Name == "" {
		return accountName
	}
	return accountName + "-" + strings.ToLower(strings.ReplaceAll(r.Name, " ", ""))
}

// document is the response to GET / at the account's own address or a region's. Only its id depends on which.
func (s *Service) document(asked *Region) *answer {
	var readable, writable []location
	for _, r := range s.present() {
		readable = append(readable, location{r.Name, r.URL()})
		if r == s.writes || r == s.incoming || r == s.outgoing && time.Now().Before(s.outgoingUntil) {
			writable = append(writable, location{r.Name, r.URL()})
		}
	}

	policy := map[string]any{"defaultConsistencyLevel": s.options.Consistency}
	if s.options.Consistency == BoundedStaleness {
		policy["maxStalenessPrefix"], policy["maxIntervalInSeconds"] = 100_000, 300
	}

	a := made(http.StatusOK, map[string]any{
		"id": asked.hostName(), "_rid": s.writes.hostName() + ".sql.cosmos.azure.com",
		"_self": "", "_dbs": "//dbs/", "media": "//media/", "addresses": "//addresses/",
		"writableLocations": writable, "readableLocations": readable,
		"enableMultipleWriteLocations": false, "continuousBackupEnabled": false,
		"enableNRegionSynchronousCommit": false, "enablePerPartitionFailoverBehavior": false,
		"userConsistencyPolicy":    policy,
		"userReplicationPolicy":    map[string]any{"asyncReplication": false, "minReplicaSetSize": 3, "maxReplicasetSize": 4},
		"systemReplicationPolicy":  map[string]any{"minReplicaSetSize": 3, "maxReplicasetSize": 4},
		"readPolicy":               map[string]any{"primaryReadCoefficient": 1, "secondaryReadCoefficient": 1},
		"queryEngineConfiguration": `{"maxSqlQueryInputLength":262144,"maxJoinsPerSqlQuery":5,"sqlAllowTop":true}`,
	})
	a.set("x-ms-databaseaccount-consumed-mb", "0", "x-ms-databaseaccount-provisioned-mb", "0", "x-ms-databaseaccount-reserved-mb", "0",
		"x-ms-max-media-storage-usage-mb", "2048", "x-ms-media-storage-usage-mb", "0")
	return a
}

// noAccount is what the address of a removed region answers to every request.
func (r *Region) noAccount() *answer {
	a := made(http.StatusForbidden, map[string]any{
		"code": "Forbidden", "message": "Database Account " + r.hostName() + " does not exist",
		"id": r.hostName(), "writableLocations": []location{}, "readableLocations": []location{},
	})
	a.set("x-ms-substatus", "1008")
	return a
}
