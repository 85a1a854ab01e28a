package kubernetes

import (
	"context"
	"strconv"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
)

// ledgerLabel marks the config maps that only the ledger writes.
const ledgerLabel = "conformance"

// entry is one acknowledged write of one key (namespace/name).
type entry struct {
	key  string
	kind watch.EventType
}

// state is the known state of a key.
type state struct {
	// revision is that of the write acknowledged last; zero if none was.
	revision int64
	removed  bool
	// doubt is the kind of a write that failed without an answer: either outcome is right for that one
	// write, and the key is not written again.
	doubt watch.EventType
}

// ledger makes writes and records the acknowledged ones, to check lists, watches and informers against. Safe for concurrent
// use.
type ledger struct {
	mu         sync.Mutex
	acked      map[int64]entry
	keys       map[string]state
	greatest   int64
	violations findings
}

func newLedger() *ledger { return &ledger{acked: map[int64]entry{}, keys: map[string]state{}} }

func revisionOf(object metav1.Object) int64 {
	n, err := strconv.ParseInt(object.GetResourceVersion(), 10, 64)
	if err != nil {
		return -1
	}
	return n
}

func keyOf(object metav1.Object) string { return object.GetNamespace() + "/" + object.GetName() }

// revisionsOf is a list as the ledger compares it: key → revision.
func revisionsOf(list *corev1.ConfigMapList) map[string]int64 {
	all := map[string]int64{}
	for i := range list.Items {
		all[keyOf(&list.Items[i])] = revisionOf(&list.Items[i])
	}
	return all
}

// floor is the greatest revision acknowledged so far: a write that begins now must get a greater
// one.
func (l *ledger) floor() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.greatest
}

// configMap is the object that is written: about a kibibyte, different at each revision.
func configMap(key, data string, revision int64) *corev1.ConfigMap {
	namespace, name, _ := strings.Cut(key, "/")
	object := &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name,
			Labels: map[string]string{ledgerLabel: "ledger"}},
		Data: map[string]string{"value": data, "padding": strings.Repeat("x", 1024)},
	}
	if revision > 0 {
		object.ResourceVersion = strconv.FormatInt(revision, 10)
	}
	return object
}

func (l *ledger) create(ctx context.Context, c kubernetes.Interface, key string) error {
	floor, object := l.floor(), configMap(key, "created", 0)
	got, err := c.CoreV1().ConfigMaps(object.Namespace).Create(ctx, object, metav1.CreateOptions{})
	return l.settle(key, watch.Added, floor, got, err)
}

// update replaces the value, at the revision acknowledged last: any other state is a conflict.
func (l *ledger) update(ctx context.Context, c kubernetes.Interface, key string) error {
	floor, object := l.floor(), configMap(key, "updated", l.state(key).revision)
	got, err := c.CoreV1().ConfigMaps(object.Namespace).Update(ctx, object, metav1.UpdateOptions{})
	return l.settle(key, watch.Modified, floor, got, err)
}

func (l *ledger) state(key string) state {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.keys[key]
}

// settle records the outcome of a create or update that began when floor was the greatest revision.
func (l *ledger) settle(key string, kind watch.EventType, floor int64, object *corev1.ConfigMap,
	err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.keys[key] = state{revision: l.keys[key].revision, doubt: kind}
		return err
	}
	revision := revisionOf(object)
	if other, taken := l.acked[revision]; taken {
		l.violations.add("revision %d given to %s and %s", revision, other.key, key)
	}
	if revision <= floor {
		l.violations.add("%s got %d after %d was acknowledged", key, revision, floor)
	}
	l.acked[revision], l.keys[key] = entry{key, kind}, state{revision: revision}
	l.greatest = max(l.greatest, revision)
	return nil
}

// remove deletes a key that is there for certain.
func (l *ledger) remove(ctx context.Context, c kubernetes.Interface, key string) error {
	if old := l.state(key); old.revision == 0 || old.removed || old.doubt != "" {
		return nil
	}
	namespace, name, _ := strings.Cut(key, "/")
	return l.removed(key, c.CoreV1().ConfigMaps(namespace).Delete(ctx, name, metav1.DeleteOptions{}))
}

// removed records the outcome of a deletion.
func (l *ledger) removed(key string, err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := state{revision: l.keys[key].revision, removed: err == nil}
	if err != nil {
		next.doubt = watch.Deleted
	}
	l.keys[key] = next
	return err
}

// compare checks a full listing (key → revision) against the acknowledged writes.
func (l *ledger) compare(listed map[string]int64) (wrong findings) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, state := range l.keys {
		got, there := listed[key]
		switch {
		case state.doubt != "" && there && got < state.revision:
			wrong.add("%s went back from %d to %d", key, state.revision, got)
		case state.doubt != "" && there, state.doubt == watch.Deleted, state.revision == 0 && !there:
		case state.removed && there:
			wrong.add("%s was deleted and is there at %d", key, got)
		case !state.removed && !there:
			wrong.add("%s acknowledged at %d is missing", key, state.revision)
		case !state.removed && got != state.revision:
			wrong.add("%s acknowledged at %d is at %d", key, state.revision, got)
		}
	}
	for key := range listed {
		if _, known := l.keys[key]; !known {
			wrong.add("%s is there and was never written", key)
		}
	}
	return wrong
}
