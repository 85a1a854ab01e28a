package controlplane

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"io"
	"maps"
	"net/http"
	"path"
	"text/template"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"bench"
	"conformance/harness/must"
	"conformance/harness/process"
)

// size is that of the cluster. The first third of the deployments is rolled out again and the last one grows and
// shrinks. The load is about the pods of the others.
type size struct{ nodes, deployments int }

func (s size) rolling() int { return s.deployments / 3 }

func (s size) role(deployment int) string {
	switch {
	case deployment < s.rolling():
		return "rolling"
	case deployment == s.deployments-1:
		return "scaled"
	}
	return "steady"
}

const (
	replicas   = 30
	namespaces = 10
	configs    = 20
)

// The paths of the objects by their numbers.
func node(i int) string { return fmt.Sprintf("/api/v1/nodes/node-%05d", i) }
func lease(i int) string {
	return fmt.Sprintf("/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/node-%05d", i)
}
func namespace(i int) string { return fmt.Sprintf("/api/v1/namespaces/team-%02d", i%namespaces) }
func config(i int) string {
	return fmt.Sprintf("%s/configmaps/config-%02d", namespace(i), i/namespaces%configs)
}
func secret(i int) string {
	return fmt.Sprintf("%s/secrets/config-%02d", namespace(i), i/namespaces%configs)
}
func service(i int) string { return fmt.Sprintf("%s/services/service-%03d", namespace(i), i) }
func deployment(i int) string {
	return fmt.Sprintf("/apis/apps/v1/namespaces/team-%02d/deployments/service-%03d", i%namespaces, i)
}

// request is one to the API server.
type request struct{ verb, path, body string }

func get(path string) request         { return request{verb: http.MethodGet, path: path} }
func patch(path, body string) request { return request{http.MethodPatch, path, body} }

// objects are the templates of everything that is created.
//
//go:embed objects.yaml
var objects string

var templates = template.Must(template.New("").Parse(objects))

type values map[string]any

// create makes the object at a path from the template of its kind.
func create(kind, object string, more values) request {
	var body bytes.Buffer
	data := values{"Name": path.Base(object), "Namespace": path.Base(path.Dir(path.Dir(object)))}
	maps.Copy(data, more)
	if err := templates.ExecuteTemplate(&body, kind, data); err != nil {
		panic(err)
	}
	return request{http.MethodPost, path.Dir(object), body.String()}
}

// contentTypes are those of the bodies.
var contentTypes = map[string]string{
	http.MethodPost:  "application/yaml",
	http.MethodPatch: "application/strategic-merge-patch+json",
}

func (p *plane) send(ctx context.Context, r request) error {
	sent := p.api.Verb(r.verb).AbsPath(r.path)
	if r.body != "" {
		sent = sent.SetHeader("Content-Type", contentTypes[r.verb]).Body([]byte(r.body))
	}
	if err := sent.Do(ctx).Error(); err != nil {
		return fmt.Errorf("%s %s: %w", r.verb, r.path, err)
	}
	return nil
}

func (p *plane) drive(ctx context.Context, d bench.Drive, next func(i int) request) {
	must.Get(d.Run(ctx, nil, func(ctx context.Context, r bench.Request) error { return p.send(ctx, next(r.Number)) }))
}

// paced spreads so many requests evenly over a time.
func (p *plane) paced(count int, length time.Duration, next func(i int) request) func(context.Context) {
	return func(ctx context.Context) {
		p.drive(ctx, bench.Drive{Clients: 32, Requests: count, Rate: float64(count) / length.Seconds()}, next)
	}
}

// together takes several steps at once.
func together(ctx context.Context, steps ...func(context.Context)) {
	group, ctx := errgroup.WithContext(ctx)
	for _, step := range steps {
		group.Go(func() error { return must.Try(func() { step(ctx) }) })
	}
	must.Do(group.Wait())
}

// fill has the nodes join in the first quarter of the phase, and then creates one deployment after the other.
func (p *plane) fill(ctx context.Context, length time.Duration) {
	for i := range namespaces {
		must.Do(p.send(ctx, create("namespace", namespace(i), nil)))
		p.await(ctx, "a namespace's service account", func(ctx context.Context) error {
			return p.send(ctx, get(namespace(i)+"/serviceaccounts/default"))
		})
	}
	creating := func(count int, part time.Duration, kind string, at func(int) string) func(context.Context) {
		return p.paced(count, part, func(i int) request { return create(kind, at(i), values{"Role": p.role(i)}) })
	}
	kubelets := func(ctx context.Context) {
		for i := range p.nodes {
			go p.watchAsKubelet("/api/v1/pods?fieldSelector=spec.nodeName=" + path.Base(node(i)))
			go p.watchAsKubelet("/api/v1/nodes?fieldSelector=metadata.name=" + path.Base(node(i)))
			process.Pause(ctx, length/4/time.Duration(p.nodes))
		}
	}
	together(ctx, kubelets, creating(p.nodes, length/4, "node", node),
		creating(namespaces*configs, length/4, "config", config), creating(namespaces*configs, length/4, "secret", secret))
	together(ctx, creating(p.deployments, length/2, "service", service),
		creating(p.deployments, length/2, "deployment", deployment))
	p.awaitReady(ctx, p.deployments, "")
}

// watchAsKubelet holds a watch that a real kubelet has and kwok lacks.
func (p *plane) watchAsKubelet(path string) {
	path += "&watch=true&allowWatchBookmarks=true&timeoutSeconds=1800"
	for p.running.Err() == nil {
		stream, err := p.api.Get().RequestURI(path).Stream(p.running)
		if err == nil {
			// Every end is counted, regardless of its cause.
			_, _ = io.Copy(io.Discard, stream)
			stream.Close()
		}
		if p.running.Err() == nil {
			p.requests.add(answer{verb: "WATCH", failed: true})
		}
		process.Pause(p.running, time.Second)
	}
}

// awaitReady waits until deployments with a label run as they should.
func (p *plane) awaitReady(ctx context.Context, count int, label string) {
	p.await(ctx, "all pods to be ready", func(ctx context.Context) error {
		process.Pause(ctx, time.Second)
		list, err := p.client.AppsV1().Deployments("").List(ctx, metav1.ListOptions{LabelSelector: label})
		if err != nil {
			return err
		}
		ready := 0
		for _, d := range list.Items {
			now := d.Status
			if now.ObservedGeneration == d.Generation && now.UpdatedReplicas == replicas && now.AvailableReplicas == replicas {
				ready++
			}
		}
		if ready < count {
			return fmt.Errorf("%d of %d deployments are", ready, count)
		}
		return nil
	})
}

// live sends the background requests of users and controllers, at rates given per thousand nodes.
func (p *plane) live(ctx context.Context, length time.Duration) {
	pods := must.Get(p.client.CoreV1().Pods("").List(ctx, metav1.ListOptions{LabelSelector: "role=steady"}))
	pod := func(i int) string {
		some := pods.Items[i%len(pods.Items)]
		return fmt.Sprintf("/api/v1/namespaces/%s/pods/%s", some.Namespace, some.Name)
	}
	var all []func(context.Context)
	for _, stream := range []struct {
		rate float64
		next func(i int) request
	}{
		{5, func(i int) request { return get(node(i % p.nodes)) }},
		{5, func(i int) request { return get(lease(i % p.nodes)) }},
		{5, func(i int) request { return get(config(i)) }},
		{5, func(i int) request { return get(deployment(i % p.deployments)) }},
		{5, func(i int) request { return patch(config(i), fmt.Sprintf(`{"data":{"turn":"%d"}}`, i)) }},
		{10, func(i int) request { return patch(pod(i)+"/status", probed(i)) }},
		{10, func(i int) request { return event(pod(i)) }},
		{0.1, func(int) request { return get("/api/v1/nodes") }},
		{0.1, func(int) request { return get("/api/v1/secrets") }},
		{0.1, func(int) request { return get("/api/v1/pods") }},
		{0.1, func(i int) request { return get(namespace(i) + "/pods") }},
		{0.1, func(i int) request { return get(namespace(i) + "/events") }},
		{0.1, func(i int) request { return patch(deployment(p.deployments-1), scaled(i)) }},
	} {
		all = append(all, func(ctx context.Context) {
			rate := stream.rate * float64(p.nodes) / 1000
			p.drive(ctx, bench.Drive{Clients: 32, Rate: rate, Lasts: length}, stream.next)
		})
	}
	together(ctx, all...)
}

// probed is the status update that a kubelet sends when a pod has changed.
func probed(i int) string {
	const condition = `{"type":"load/Probed","status":"True","message":"probe %d"}`
	return fmt.Sprintf(`{"status":{"conditions":[`+condition+`]}}`, i)
}

// scaled has a deployment grow by a third, and shrink again the next time.
func scaled(i int) string {
	return fmt.Sprintf(`{"spec":{"replicas":%d}}`, replicas+(i+1)%2*replicas/3)
}

// event is one that a kubelet sends about a pod.
func event(pod string) request {
	now := time.Now().UTC()
	events := path.Join(path.Dir(path.Dir(pod)), "events")
	name := fmt.Sprintf("%s/%s.%x", events, path.Base(pod), now.UnixNano())
	return create("event", name, values{"Pod": path.Base(pod), "Time": now.Format(time.RFC3339)})
}

// rollOut changes the pods of the first deployments, while the cluster lives on.
func (p *plane) rollOut(ctx context.Context, length time.Duration) {
	const template = `{"spec":{"template":{"metadata":{"annotations":{"load/generation":"1"}}}}}`
	live := func(ctx context.Context) { p.live(ctx, length) }
	change := p.paced(p.rolling(), length/2, func(i int) request { return patch(deployment(i), template) })
	together(ctx, live, func(ctx context.Context) {
		change(ctx)
		p.awaitReady(ctx, p.rolling(), "role=rolling")
	})
}
