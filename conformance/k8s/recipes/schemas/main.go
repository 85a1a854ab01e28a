// Command schemas decodes a manifest strictly into the Go types of the project that it is for, so that an unknown field or a value
// of the wrong type is an error: schemas kamaji|vcluster|k0s FILE.
//
// It is a module of its own because these projects bring their own versions of the Kubernetes libraries.
package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	kamaji "github.com/clastix/kamaji/api/v1alpha1"
	k0s "github.com/k0sproject/k0s/pkg/apis/k0s/v1beta1"
	vcluster "github.com/loft-sh/vcluster/config"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	kubeyaml "k8s.io/apimachinery/pkg/util/yaml"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	checks := map[string]func([]byte) error{"kamaji": checkKamaji, "vcluster": checkVCluster, "k0s": checkK0s}
	if len(args) != 2 || checks[args[0]] == nil {
		return errors.New("usage: schemas kamaji|vcluster|k0s FILE")
	}
	text, err := os.ReadFile(args[1])
	if err != nil {
		return err
	}
	return checks[args[0]](text)
}

// checkKamaji decodes each resource of a file by its apiVersion and kind.
func checkKamaji(text []byte) error {
	scheme := runtime.NewScheme()
	if err := kamaji.AddToScheme(scheme); err != nil {
		return err
	}
	decoder := serializer.NewCodecFactory(scheme, serializer.EnableStrict).UniversalDeserializer()

	documents := kubeyaml.NewYAMLReader(bufio.NewReader(bytes.NewReader(text)))
	for {
		document, err := documents.Read()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if _, _, err := decoder.Decode(document, nil, nil); err != nil {
			return err
		}
	}
}

// checkVCluster reads the chart's values as vCluster does, and asks it which store they select.
func checkVCluster(text []byte) error {
	var config vcluster.Config
	if err := config.UnmarshalYAMLStrict(text); err != nil {
		return err
	}
	if store := config.BackingStoreType(); store != vcluster.StoreTypeExternalEtcd {
		return fmt.Errorf("the values select the store %q", store)
	}
	return nil
}

// checkK0s reads and validates a configuration file as k0s does at its start.
func checkK0s(text []byte) error {
	config, err := k0s.ConfigFromString(string(text))
	if err != nil {
		return err
	}

	// Its parser ignores unknown fields in some sections. Those are the ones that are missing when the result is written again.
	again, err := json.Marshal(config)
	if err != nil {
		return err
	}
	var given, understood map[string]any
	if err := errors.Join(kubeyaml.Unmarshal(text, &given), json.Unmarshal(again, &understood)); err != nil {
		return err
	}
	return errors.Join(append(config.Validate(), lostFields("", given, understood)...)...)
}

// lostFields has an error for each field of given, at any depth, that understood does not have.
func lostFields(path string, given, understood map[string]any) (lost []error) {
	for name, value := range given {
		kept, found := understood[name]
		if !found {
			lost = append(lost, fmt.Errorf("unknown field %s%s", path, name))
			continue
		}
		if section, isSection := value.(map[string]any); isSection {
			keptSection, _ := kept.(map[string]any)
			lost = append(lost, lostFields(path+name+".", section, keptSection)...)
		}
	}
	return lost
}
