// Package objects makes the nodes, leases and pods of a cluster, as kube-apiserver stores them.
//
// The folder testdata has one object of each kind from a real kube-apiserver: the JSON that it returned, and the value
// that it put into etcd. The requests had the content and the field managers of a kubelet, the scheduler and the
// controllers. All other objects are copies of these, in which whatever differs within a cluster is replaced. An object
// follows from its number and the time of its last change.
package objects

import (
	"bytes"
	"embed"
	"encoding/json"
	"time"

	coordination "k8s.io/api/coordination/v1"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"

	"conformance/harness/must"
)

// Object is a key, and the value that it has after a change at some time.
type Object struct {
	Key   []byte
	Value func(changed time.Time) []byte
}

// The prefixes of the keys of each kind.
const (
	Leases = "/registry/leases/kube-node-lease/"
	Nodes  = "/registry/minions/"
	Pods   = "/registry/pods/"
)

//go:embed testdata/*.json
var testdata embed.FS

// The captured objects, which are only ever copied.
var (
	capturedLease = read("lease", &coordination.Lease{})
	capturedNode  = read("node", &core.Node{})
	capturedPod   = read("pod", &core.Pod{})
)

// message is any kind that has a form in protobuf.
type message interface {
	runtime.Object
	meta.Object
	Marshal() ([]byte, error)
}

func read[O message](name string, into O) O {
	// The managed fields are stored as JSON text, which must not keep the file's indentation.
	var compact bytes.Buffer
	must.Do(json.Compact(&compact, must.Get(testdata.ReadFile("testdata/"+name+".json"))))
	must.Do(json.Unmarshal(compact.Bytes(), into))

	// The API server takes this from the key's revision, and does not store it.
	into.SetResourceVersion("")
	return into
}

// encode puts an object into the API server's envelope.
func encode(o message) []byte {
	const magic = "k8s\x00"
	version, kind := o.GetObjectKind().GroupVersionKind().ToAPIVersionAndKind()
	envelope := runtime.Unknown{TypeMeta: runtime.TypeMeta{APIVersion: version, Kind: kind}, Raw: must.Get(o.Marshal())}

	value := make([]byte, len(magic)+envelope.Size())
	copy(value, magic)
	must.Get(envelope.MarshalToSizedBuffer(value[len(magic):]))
	return value
}

// renameFields replaces a text in the managed fields, which name the items of lists by their keys.
func renameFields(o *meta.ObjectMeta, from, to string) {
	for _, entry := range o.ManagedFields {
		entry.FieldsV1.Raw = bytes.ReplaceAll(entry.FieldsV1.Raw, []byte(from), []byte(to))
	}
}

// setOwner gives the only owner of an object another name and UID.
func setOwner(o *meta.ObjectMeta, name string, uid string) {
	owner := &o.OwnerReferences[0]
	renameFields(o, string(owner.UID), uid)
	owner.Name, owner.UID = name, types.UID(uid)
}
