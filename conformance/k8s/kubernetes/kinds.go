package kubernetes

import (
	"context"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/discovery"
)

// absentObjects are the paths of one object that is not there for each kind that the store keeps.
func (s *apiServer) absentObjects() (paths []string, err error) {
	lists, err := discovery.ServerPreferredResources(s.Discovery())
	for _, list := range lists {
		root := "/apis/" + list.GroupVersion
		if list.GroupVersion == "v1" {
			root = "/api/v1"
		}
		for _, kind := range list.APIResources {
			if !slices.Contains(kind.Verbs, "create") || !slices.Contains(kind.Verbs, "get") {
				continue
			}
			namespace := ""
			if kind.Namespaced {
				namespace = "/namespaces/default"
			}
			paths = append(paths, root+namespace+"/"+kind.Name+"/absent")
		}
	}
	return paths, err
}

// tellsAbsent asks for an object that is not there; only the store can tell.
func (s *apiServer) tellsAbsent(ctx context.Context, path string) error {
	ctx, cancel := context.WithTimeout(ctx, requestLimit)
	defer cancel()
	err := s.Discovery().RESTClient().Get().AbsPath(path).Do(ctx).Error()
	if status, is := err.(*apierrors.StatusError); is && apierrors.IsNotFound(err) &&
		status.ErrStatus.Details != nil && status.ErrStatus.Details.Name == "absent" {
		return nil
	}
	return fmt.Errorf("%s: %w", path, err)
}
