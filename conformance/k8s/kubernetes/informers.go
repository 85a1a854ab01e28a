package kubernetes

import (
	"context"
	"errors"
	"net/http"
	"time"

	"k8s.io/client-go/informers"
	"k8s.io/client-go/tools/cache"
)

// watchers are the informers of one API server for the kinds that this run touches most.
type watchers struct{ configMaps, pods cache.SharedIndexInformer }

// startInformers starts them and waits until each has its first full picture. Fresh lists are counted, whether by a list or by
// a watch that begins with all objects.
func (r *run) startInformers(s *apiServer) {
	factory := informers.NewSharedInformerFactory(s.with(func(request *http.Request) *http.Request {
		query := request.URL.Query()
		if query.Get("watch") == "" || query.Get("sendInitialEvents") == "true" {
			s.lists.Add(1)
		}
		return request
	}), 0)
	core, apps := factory.Core().V1(), factory.Apps().V1()
	s.informers = &watchers{core.ConfigMaps().Informer(), core.Pods().Informer()}
	all := []cache.SharedIndexInformer{s.informers.configMaps, s.informers.pods,
		apps.ReplicaSets().Informer(),
		apps.Deployments().Informer(), core.Namespaces().Informer(), core.Secrets().Informer(), core.ServiceAccounts().Informer(),
		factory.Coordination().V1().Leases().Informer()}
	factory.StartWithContext(r.ctx)
	r.eventually(time.Minute, s.name+" informers are in sync", func(context.Context) error {
		for _, informer := range all {
			if !informer.HasSynced() {
				return errors.New("one is not")
			}
		}
		return nil
	})
}
