// Package kubeadm carries out the manual's procedures for kubeadm on real nodes, with the configuration and the commands of its
// pages. A client writes throughout, and every step ends with the checks of verdict.go. With an etcd as -meridian, the steps that
// need Meridian are left out.
package kubeadm

import (
	"context"
	"flag"
	"fmt"
	"log"
	"regexp"
	"strings"
	"time"

	"conformance/harness/must"
	"conformance/harness/nodes"
	"conformance/harness/options"
)

const (
	manual    nodes.Page = "deploy/kubernetes.md"
	migration nodes.Page = "operate/migrate.md"
)

// story begins without a node. Each of its steps goes on with the nodes that the one before has left.
type story struct {
	name  string
	steps []step
}

type step struct {
	name string
	run  func(*site)
	// needsMeridian marks what etcd cannot do.
	needsMeridian bool
}

// The story "import" comes first, because the manual's commands have the addresses of a site's first three nodes.
var stories = []story{{"import", importSteps}, {"single", singleSteps}, {"stacked", stackedSteps}}

var (
	require  = nodes.Require
	replaced = nodes.Replaced
)

// Main is the area `kubeadm`.
func Main(ctx context.Context) error {
	chosen := flag.String("story", "", "run only this one: import, single or stacked")
	only := flag.String("only", "", "after a story's first step, run only those whose name matches this expression")
	o := nodes.Flags()
	o.Meridian = options.Parse(map[string]string{"story": "single"}).Meridian
	o.Images = func(_ *nodes.Site, images *nodes.Images) {
		images.AddEtcd()
		images.Tag(nodes.KubeadmImage, repository+":"+nextTag)
	}

	return nodes.Run(ctx, *o, func(around *nodes.Site) {
		isEtcd := !strings.Contains(strings.ToLower(around.Command(o.Meridian, "--version")), "meridian")
		told := 0
		for _, story := range stories {
			if *chosen == "" || *chosen == story.name {
				tell(&site{Site: around, isEtcd: isEtcd}, story, must.Get(regexp.Compile(*only)))
				told++
			}
		}
		require(told > 0, "there is no story %q", *chosen)
	})
}

func tell(s *site, story story, only *regexp.Regexp) {
	if story.steps[0].needsMeridian && s.isEtcd {
		return
	}
	s.writer = startWriter(s.Ctx, &s.admin)
	defer func() { s.writer.stop() }()

	for i, step := range story.steps {
		if (step.needsMeridian && s.isEtcd) || (i > 0 && !only.MatchString(step.name)) {
			continue
		}
		began := time.Now()
		if err := must.Try(func() { step.run(s) }); err != nil {
			must.Do(fmt.Errorf("%s: %s: %w", story.name, step.name, err))
		}
		log.Printf("ok  %s: %s (%v; %d writes so far)", story.name, step.name, time.Since(began).Round(time.Second), s.writer.count())
	}
	for _, n := range s.Running() {
		n.PowerOff()
	}
}
