package cosmos

import (
	"fmt"
	"net/http"
	"time"
)

// templateContainer is the container of deploy/azure/modules/cosmos.bicep, with the empty list of unique keys that Resource
// Manager adds.
const templateContainer = `{"id":"EtcdData","partitionKey":{"paths":["/pk"],"kind":"Hash","version":2},` +
	`"indexingPolicy":{"automatic":true,"indexingMode":"consistent",` +
	`"includedPaths":[{"path":"/slot/?"}],"excludedPaths":[{"path":"/*"}]},"uniqueKeyPolicy":{"uniqueKeys":[]}}`

// Deploy makes the database and the container as Resource Manager does from Meridian's template. No key is involved.
func (s *Service) Deploy() error {
	autoscale := http.Header{}
	autoscale.Set("x-ms-cosmos-offer-autopilot-settings", `{"maxThroughput":100000}`)

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, q := range []*query{
		{parts: []string{"dbs"}, body: []byte(`{"id":"EtcdDB"}`)},
		{parts: []string{"dbs", "EtcdDB", "colls"}, body: []byte(templateContainer), header: autoscale},
	} {
		q.operation, q.method = metadata, http.MethodPost
		if given := s.store.answer(q, time.Now(), 0); given.status != http.StatusCreated {
			return fmt.Errorf("cannot deploy the container: %s", given.body)
		}
	}
	return nil
}
