package kubeadm

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"conformance/harness/must"
	"conformance/harness/nodes"
)

// importSteps are those of "kubeadm with three nodes".
var importSteps = []step{
	{name: "init and join two nodes on etcd", run: (*site).createOnEtcd, needsMeridian: true},
	{name: "import and cut over", run: (*site).importEtcd},
	{name: "go to the ordinary manifest, and let kubeadm write it", run: (*site).handOver},
	{name: "go back to etcd", run: (*site).goBack},
	{name: "import again", run: (*site).importAgain},
}

func (s *site) createOnEtcd() {
	s.create(etcdConfig, "node-1", "node-2", "node-3")
	s.workload = s.cluster.Deploy(s.planes[0].Node)
}

func (s *site) onEach(step func(*node)) { must.Do(must.Each(s.planes, len(s.planes), step)) }

func (s *site) importEtcd() {
	text := string(must.Get(os.ReadFile(nodes.InRepository("deploy/static-pod/import.yaml"))))
	text = replaced(replaced(text, "--journal=JOURNAL", "--journal="+journalOfManual()), "-token=kubernetes", "-token=prod")
	s.onEach(func(n *node) {
		n.prepare()
		n.Write(nodes.Home+"/import.yaml", text)
		n.Run(migration.Block("stop-etcd") + migration.Block("member"))
	})

	first := s.planes[0]
	variables := migration.Block("variables")
	s.awaitThreeMembers()
	first.requireHarmless("step 5 before the import", variables+migration.Block("ordinary"))
	first.importUntilReady()

	s.installSSH(first)
	asker := s.AskToWrite("the API servers", s.cluster.Clientset)
	first.Run(variables + migration.Block("cut-over"))
	log.Printf("writes during the cut-over: %v", asker.Finish())
	s.verifyWrites()
}

func (s *site) awaitThreeMembers() {
	s.Eventually("three members", func(context.Context) error {
		list := s.planes[0].Run(migration.Block("variables") + migration.Block("before"))
		require(strings.Count(list, ":2479") == 3, "%s", list)
		return nil
	})
}

func (n *node) importUntilReady() {
	n.Run(migration.Block("variables") + strings.TrimSpace(migration.Block("import")) + ` &>import.log &
		until grep 'ready for --cut-over' import.log; do kill -0 $! || { cat import.log; exit 1; }; sleep 0.5; done
		kill $!`)
}

// importAgain uses the first migration's import.yaml. That migration's store would refuse the import, and wait for port 2379.
func (s *site) importAgain() {
	s.onEach(func(n *node) { n.Run(migration.Block("stop-etcd") + migration.Block("member")) })
	s.planes[0].requireHarmless("step 2 for a second time", migration.Block("member"))
	s.awaitThreeMembers()
	s.planes[0].importUntilReady()
}

// requireHarmless runs commands at the wrong moment, in a shell that goes on after an error as an operator's does. They must fail, and
// leave the manifests as they are.
func (n *node) requireHarmless(what, commands string) {
	const manifests = "grep -r . /etc/kubernetes/manifests /etc/kubernetes/aside | sort"
	before := n.Run(manifests)
	_, err := n.Try("set +e\n" + commands)
	require(err != nil && n.Run(manifests) == before, "%s has succeeded, or has changed the manifests of %s", what, n.Name)
}

// journalOfManual is the address in the manual's kubeadm.yaml.
func journalOfManual() string {
	var config struct {
		Etcd struct {
			Local struct {
				ExtraArgs []struct{ Name, Value string }
			}
		}
	}
	must.Do(yaml.Unmarshal([]byte(manual.Block("kubeadm.yaml")), &config))
	first := config.Etcd.Local.ExtraArgs[0]
	require(first.Name == "journal", "the first flag in kubeadm.yaml is %s", first.Name)
	return first.Value
}

// installSSH gives the node an `ssh -o OPTION ADDRESS COMMAND`, which has the judge run the command.
func (s *site) installSSH(n *node) {
	planes := s.planes
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		err := must.Try(func() {
			target := slices.IndexFunc(planes, func(n *node) bool { return "/"+n.Address == request.URL.Path })
			require(target >= 0, "no node has the address %s", request.URL.Path)
			planes[target].Run(string(must.Get(io.ReadAll(request.Body))))
		})
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})}
	listener := must.Get(net.Listen("tcp", nodes.Gateway+":0"))
	s.AtEnd(func() { server.Close() })
	go server.Serve(listener)

	n.Write("/usr/local/sbin/ssh", fmt.Sprintf("#!/bin/sh\nexec curl --silent --fail-with-body --data \"$4\" http://%s/$3\n", listener.Addr()))
	n.Run("chmod +x /usr/local/sbin/ssh")
}

func (s *site) handOver() {
	for _, n := range s.planes {
		n.Run(migration.Block("variables") + migration.Block("ordinary"))
		n.awaitProgram(true)
		n.awaitReady()
	}
	s.verify()

	n := s.planes[1]
	token := regexp.MustCompile(`prod-\d+`).FindString(n.Read(manifest))
	s.upload(replaced(manual.Block("kubeadm.yaml"), "value: prod", "value: "+token) + "      - name: initial-cluster-state\n        value: existing\n")
	n.Run(manual.Block("upgrade"))
	require(strings.Contains(n.Read(manifest), "--retire-members-after=0"), "kubeadm has not written the manifest of %s", n.Name)
	s.verify()
}

func (s *site) goBack() {
	s.planes[0].Run(migration.Block("variables") + migration.Block("snapshot"))
	s.onEach(func(n *node) {
		n.Run(migration.Block("stop-api"))
		n.requireHarmless("the way back without a new snapshot", migration.Block("back"))
	})
	first := s.planes[0]
	first.Run(migration.Block("variables") + migration.Block("snapshot"))
	snapshot := first.Read(nodes.Home + "/back.db")

	s.onEach(func(n *node) {
		n.Write(nodes.Home+"/back.db", snapshot)
		n.Run(migration.Block("back"))
		n.requireHarmless("the way back for a second time", migration.Block("back"))
	})
	s.onEach(func(n *node) { n.awaitProgram(false) })
	s.verify()
	s.upload(etcdConfig)
	s.workload.Finish()
}
