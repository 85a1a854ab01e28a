package e2e

import (
	"os"
	"path"
	"strings"

	"conformance/harness/must"
	"conformance/harness/nodes"
)

// Packages are those of Debian from which the images take programs.
const Packages = "bind9-dnsutils curl netcat-openbsd"

const (
	users  = "root:x:0:0::/root:/bin/sh\nnobody:x:65534:65534::/:/bin/false\nuser-defined-in-image:x:1000:1000::/:/bin/sh\n"
	groups = "root:x:0:\nnobody:x:65534:\nuser-defined-in-image:x:1000:\ngroup-defined-in-image:x:50000:user-defined-in-image\n"
)

// addImages makes the images that the conformance tests use, under the names that the suite expects. Kubernetes' own programs are
// built from their source. Debian's programs take the place of Alpine's, and BusyBox's web server that of Apache and nginx, of which
// the tests ask only a page.
func addImages(site *nodes.Site, images *nodes.Images) {
	names := suiteImages(site)
	base := func() *nodes.Tree { return images.Busybox().Write("/etc/passwd", users).Write("/etc/group", groups) }
	source := func(file string) string { return string(must.Get(os.ReadFile(suiteProgram("sources/" + file)))) }

	busybox := base()
	busybox.Load(nodes.Config{Cmd: []string{"sh"}}, names["busybox"]...)
	busybox.Load(nodes.Config{Cmd: []string{"sh"}, User: "1234"}, names["nonroot"]...)

	// The tests that replace an image by its next version compare names, so those may be one image.
	for name, folder := range map[string]string{"httpd": "/usr/local/apache2/htdocs", "nginx": "/usr/share/nginx/html"} {
		// The first process of a container gets no SIGTERM unless it has a handler.
		script := "trap 'exit 0' TERM; httpd -f -p 80 -h " + folder + " & wait"
		server := base().Write(folder+"/index.html", "<html><body><h1>It works!</h1></body></html>\n")
		server.Load(nodes.Config{Cmd: []string{"sh", "-c", script}}, names[name]...)
	}

	// BusyBox's shell would prefer its own nc, which lacks options that the tests use.
	tools := base().Add("dash", "/bin/sh").Add("bash", "/bin/bash").Add("nc.openbsd", "/bin/nc")
	for _, program := range []string{"curl", "dig", "getent", "ip", "nslookup", "ss"} {
		tools.Add(program, "/bin/"+program)
	}
	tools.Load(nodes.Config{Cmd: []string{"bash"}}, names["jessie-dnsutils"]...)

	tools.Add(suiteProgram("agnhost"), "/agnhost").Write("/uploads/.keep", "")
	tools.Write("/localhost.crt", source("agnhost/porter/localhost.crt")).Write("/localhost.key", source("agnhost/porter/localhost.key"))
	must.Do(os.Symlink("agnhost", tools.Path("/agnhost-2")))
	tools.Load(nodes.Config{Entrypoint: []string{"/agnhost"}, Cmd: []string{"pause"}}, names["agnhost"]...)

	nautilus := images.NewTree().Add(suiteProgram("agnhost"), "/agnhost").Write("/data.json", source("nautilus/html/data.json"))
	nautilus.Load(nodes.Config{Entrypoint: []string{"/agnhost"}, Cmd: []string{"test-webserver"}}, names["nautilus"]...)

	privileges := base().Write("/usr/local/bin/nnp", string(must.Get(os.ReadFile(suiteProgram("nonewprivs")))))
	must.Do(os.Chmod(privileges.Path("/usr/local/bin/nnp"), 0o755|os.ModeSetuid|os.ModeSetgid))
	privileges.Load(nodes.Config{Cmd: []string{"nnp"}}, names["nonewprivs"]...)

	sample := images.NewTree().Add(suiteProgram("sample-apiserver"), "/sample-apiserver")
	sample.Load(nodes.Config{Entrypoint: []string{"/sample-apiserver"}}, names["sample-apiserver"]...)
	images.AddEtcd(names["etcd"]...)
}

// suiteImages returns the suite's names of images by their last part without the tag. It leaves out those that are meant to need a
// password.
func suiteImages(site *nodes.Site) map[string][]string {
	names := map[string][]string{}
	for name := range strings.FieldsSeq(site.Command(suiteProgram("e2e.test"), "--list-images")) {
		if !strings.Contains(name, "authenticated") {
			short, _, _ := strings.Cut(path.Base(name), ":")
			names[short] = append(names[short], name)
		}
	}
	return names
}
