// Command types decodes the chart's objects of cert-manager and the Prometheus operator into those projects' own Go types, and
// fails on a field that they do not have or that has another type. It reads a JSON list on standard input.
//
// It is a module of its own, so that the other judges do not depend on those projects.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"

	certmanager "github.com/cert-manager/cert-manager/pkg/apis/certmanager/v1"
	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	strict "sigs.k8s.io/json"
)

func main() {
	log.SetFlags(0)
	scheme := runtime.NewScheme()
	if err := errors.Join(certmanager.AddToScheme(scheme), monitoring.AddToScheme(scheme)); err != nil {
		log.Fatal(err)
	}

	var objects []json.RawMessage
	if err := json.NewDecoder(os.Stdin).Decode(&objects); err != nil {
		log.Fatal(err)
	}
	for _, object := range objects {
		if err := decode(scheme, object); err != nil {
			log.Fatal(err)
		}
	}
}

func decode(scheme *runtime.Scheme, object []byte) error {
	var head metav1.PartialObjectMetadata
	if err := json.Unmarshal(object, &head); err != nil {
		return err
	}
	typed, err := scheme.New(head.GroupVersionKind())
	if err != nil {
		return err
	}

	unknown, err := strict.UnmarshalStrict(object, typed)
	if err := errors.Join(append(unknown, err)...); err != nil {
		return fmt.Errorf("%s %s: %w", head.Kind, head.Name, err)
	}
	return nil
}
