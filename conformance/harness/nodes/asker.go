package nodes

import (
	"context"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"conformance/harness/process"
)

const (
	// LostNodeLimit is the longest that the loss of a node may interrupt the clients on the others.
	LostNodeLimit = 10 * time.Second

	askInterval = 100 * time.Millisecond
	askLimit    = 5 * time.Second
)

// Asker sends one request after the other, and notes how long it goes without an answer.
type Asker struct {
	site *Site
	name string
	stop context.CancelFunc
	done sync.WaitGroup

	mu       sync.Mutex
	record   Record
	answered time.Time
}

// Record is what an Asker has seen.
type Record struct {
	Answers, Failures int
	// Longest is the longest time from one answer to the next.
	Longest     time.Duration
	LastFailure error
}

func (r Record) String() string {
	text := fmt.Sprintf("%d answers, at most %v apart", r.Answers, r.Longest.Round(10*time.Millisecond))
	if r.Failures > 0 {
		text += fmt.Sprintf("; %d failures, last: %v", r.Failures, r.LastFailure)
	}
	return text
}

// Ask starts an Asker, whose record begins with its first answer.
func (s *Site) Ask(name string, request func(context.Context) error) *Asker {
	s.Eventually("the first answer to "+name, request)
	wanted, stop := context.WithCancel(s.Ctx)
	s.AtEnd(stop)
	a := &Asker{site: s, name: name, stop: stop, answered: time.Now()}

	a.done.Go(func() {
		for ; wanted.Err() == nil; process.Pause(wanted, askInterval) {
			limited, cancel := context.WithTimeout(s.Ctx, askLimit)
			a.note(request(limited))
			cancel()
		}
	})
	return a
}

// AskToWrite starts an Asker that creates ConfigMaps in the namespace default.
func (s *Site) AskToWrite(name string, client kubernetes.Interface) *Asker {
	return s.Ask(name, func(ctx context.Context) error {
		object := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{GenerateName: "asked-"}}
		_, err := client.CoreV1().ConfigMaps(metav1.NamespaceDefault).Create(ctx, object, metav1.CreateOptions{})
		return err
	})
}

func (a *Asker) note(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err != nil {
		a.record.Failures++
		a.record.LastFailure = err
		return
	}
	a.record.Answers++
	a.record.Longest = max(a.record.Longest, time.Since(a.answered))
	a.answered = time.Now()
}

// Finish waits for one more answer, so that an interruption which goes on is counted whole.
func (a *Asker) Finish() Record {
	asked := time.Now()
	a.site.Eventually("an answer to "+a.name, func(context.Context) error {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.answered.Before(asked) {
			return fmt.Errorf("%v", a.record)
		}
		return nil
	})
	a.stop()
	a.done.Wait()
	return a.record
}
