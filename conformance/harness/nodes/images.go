package nodes

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"time"

	"conformance/harness/must"
	"conformance/harness/options"
	"conformance/harness/process"
)

// The images of this tree, and the tag that they have if they hold the earlier release.
const (
	ServerImage  = "localhost/meridian:0.2.0"
	KubeadmImage = "localhost/meridian/etcd:3.7.1-meridian.0.2.0"
	OldTag       = "c723b8ad"
	// BusyboxImage has Debian's BusyBox.
	BusyboxImage = "localhost/busybox:1"
)

const loaderConfig = `version = 2
root = "%[1]s/root"
state = "%[1]s/state"
disabled_plugins = ["io.containerd.grpc.v1.cri", "io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
grpc = {address = "%[1]s/socket"}
`

// pauseSource holds a pod's namespaces. It ends at once if it has an argument, as kubeadm's check of an upgrade expects.
const pauseSource = `#include <signal.h>
#include <unistd.h>
static void end(int signal) { _exit(0); }
int main(int count, char **arguments) {
  if (count > 1) return 0;
  signal(SIGINT, end);
  signal(SIGTERM, end);
  signal(SIGCHLD, SIG_IGN);
  for (;;) pause();
}
`

// Images is the store of one containerd, of which every node gets a copy.
type Images struct {
	site *Site
	dir  string
	// kubernetes are the names that kubeadm expects, by the program in them. pause is one of those.
	kubernetes map[string]string
	pause      string
}

// Config is that of an image, with the names of the OCI's specification.
type Config struct {
	Entrypoint, Cmd, Env []string `json:",omitempty"`
	User, WorkingDir     string   `json:",omitempty"`
}

func loadImages(s *Site, o Options) *Images {
	i := &Images{site: s, dir: s.Path("images"), kubernetes: map[string]string{}}
	must.Do(os.Mkdir(i.dir, 0o755))
	config := filepath.Join(i.dir, "config.toml")
	must.Do(os.WriteFile(config, fmt.Appendf(nil, loaderConfig, i.dir), 0o644))
	loader := must.Get(process.Start(process.Spec{Binary: "containerd", Args: []string{"--config", config, "--log-level=error"}, Log: filepath.Join(i.dir, "log")}))
	defer loader.Kill()
	must.Do(process.Await(s.Ctx, time.Minute, "containerd", func(context.Context) (bool, string) {
		_, err := os.Stat(filepath.Join(i.dir, "socket"))
		return err == nil, ""
	}, loader))

	if o.Old != "" {
		i.importRelease(i.pack(o.Old))
		i.Tag(ServerImage, "localhost/meridian:"+OldTag)
	}
	switch {
	case o.Release != "":
		i.importRelease(o.Release)
	case o.Controller != "":
		i.importRelease(i.pack("--controller", o.Controller, o.Meridian))
	default:
		i.importRelease(i.pack(o.Meridian))
	}

	i.addKubernetes()
	i.Busybox().Load(Config{Cmd: []string{"sh"}}, BusyboxImage)
	if o.Images != nil {
		o.Images(s, i)
	}
	must.Do(loader.Stop(time.Minute))
	return i
}

// pack makes images as a release does, and returns their folder.
func (i *Images) pack(arguments ...string) string {
	folder := must.Get(os.MkdirTemp(i.dir, "release-"))
	i.site.Command(InRepository("deploy/release/images.sh"), append([]string{"--out", folder}, arguments...)...)
	return folder
}

func (i *Images) importRelease(folder string) {
	machine := strings.TrimSpace(i.site.Command("uname", "-m"))
	files := must.Get(filepath.Glob(filepath.Join(folder, "*-"+machine+"*.oci.tar")))
	Require(len(files) > 0, "%s has no images for %s: run deploy/release/build.sh", folder, machine)
	for _, file := range files {
		i.ctr("import", file)
	}
}

func (i *Images) addKubernetes() {
	for name := range strings.FieldsSeq(i.site.Command(Program("kubeadm"), "config", "images", "list", "--kubernetes-version", i.site.Version)) {
		program, _, _ := strings.Cut(filepath.Base(name), ":")
		i.kubernetes[program] = name
	}

	i.pause = i.kubernetes["pause"]
	pause := i.NewTree()
	compiler := process.Command(i.site.Ctx, "gcc", "-static", "-s", "-xc", "-o", pause.Path("/pause"), "-")
	compiler.Stdin = strings.NewReader(pauseSource)
	output, err := compiler.CombinedOutput()
	Require(err == nil, "gcc: %v: %s", err, output)
	pause.Load(Config{Entrypoint: []string{"/pause"}}, i.pause)

	for _, program := range []string{"coredns", "kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
		// ldd takes these programs for static ones, but they need the loader, which comes with any other.
		tree := i.NewTree().Add("true", "/bin/true").Add(Program(program), "/usr/local/bin/"+program)
		tree.Load(Config{Entrypoint: []string{program}}, i.kubernetes[program])
	}
}

// AddEtcd makes an image of the real etcd, under the name that kubeadm expects and any further ones.
func (i *Images) AddEtcd(names ...string) {
	tree := i.NewTree()
	for _, program := range []string{"etcd", "etcdctl", "etcdutl"} {
		tree.Add(options.Tool(program), "/usr/local/bin/"+program)
	}
	tree.Load(Config{}, append(names, i.kubernetes["etcd"])...)
}

// Tag gives an image a further name.
func (i *Images) Tag(image, name string) { i.ctr("tag", "--force", image, name) }

func (i *Images) ctr(arguments ...string) {
	i.site.Command("ctr", append([]string{"--address", filepath.Join(i.dir, "socket"), "--namespace", "k8s.io", "images"}, arguments...)...)
}

// copyTo shares the layers with a node, which never changes them. The databases become the node's own.
func (i *Images) copyTo(disk string) {
	root := filepath.Join(disk, "var/lib/containerd")
	must.Do(os.MkdirAll(filepath.Dir(root), 0o755))
	i.site.Command("cp", "--archive", "--link", filepath.Join(i.dir, "root"), root)
	for _, database := range must.Get(filepath.Glob(filepath.Join(root, "*", "*.db"))) {
		content := must.Get(os.ReadFile(database))
		must.Do(os.Remove(database))
		must.Do(os.WriteFile(database, content, 0o644))
	}
}

// Tree is the files of an image with one layer.
type Tree struct {
	images *Images
	dir    string
}

// NewTree has no files.
func (i *Images) NewTree() *Tree {
	t := &Tree{i, must.Get(os.MkdirTemp(i.dir, "tree-"))}
	must.Do(os.Mkdir(t.Path("/"), 0o755))
	return t
}

// Busybox is a tree with BusyBox's commands in /bin.
func (i *Images) Busybox() *Tree {
	t := i.NewTree().Add("busybox", "/bin/busybox")
	for command := range strings.FieldsSeq(i.site.Command("busybox", "--list")) {
		if command != "busybox" {
			must.Do(os.Symlink("busybox", t.Path("/bin/"+command)))
		}
	}
	must.Do(os.Mkdir(t.Path("/tmp"), 0o755))
	must.Do(os.Chmod(t.Path("/tmp"), 0o777|os.ModeSticky))
	return t
}

// Path is where the judge finds a file of the tree.
func (t *Tree) Path(inImage string) string { return filepath.Join(t.dir, "files", inImage) }

// Add puts in a program of this machine, with its libraries. It replaces a file of that name.
func (t *Tree) Add(program, inImage string) *Tree {
	s := t.images.site
	file := must.Get(exec.LookPath(program))
	s.place(file, t.Path(inImage))

	// ldd fails for a static program.
	libraries, _ := process.Run(s.Ctx, "ldd", file)
	for _, match := range regexp.MustCompile(`(/\S+) \(0x`).FindAllStringSubmatch(libraries, -1) {
		s.place(match[1], t.Path(match[1]))
		// The image has no cache of the loader, which then looks only in the standard folders.
		if !strings.HasPrefix(match[1], "/lib") && !strings.HasPrefix(match[1], "/usr/lib") {
			s.place(match[1], t.Path("/usr/lib/"+filepath.Base(match[1])))
		}
	}
	return t
}

// Write puts in a file that everybody may read.
func (t *Tree) Write(inImage, content string) *Tree {
	must.Do(os.MkdirAll(filepath.Dir(t.Path(inImage)), 0o755))
	must.Do(os.WriteFile(t.Path(inImage), []byte(content), 0o644))
	return t
}

// Load makes an image of the files that the tree has now.
func (t *Tree) Load(config Config, names ...string) {
	s := t.images.site
	layer := filepath.Join(t.dir, "layer.tar")
	s.Command("tar", "--create", "--numeric-owner", "--hard-dereference", "--file", layer, "--directory", t.Path("/"), ".")
	config.Env = append(config.Env, "PATH=/usr/local/bin:/usr/bin:/bin")

	// This is the format of `docker save`.
	documents := map[string]any{
		"config.json": map[string]any{"architecture": runtime.GOARCH, "os": "linux", "config": config,
			"rootfs": map[string]any{"type": "layers", "diff_ids": []string{digestOf(layer)}}},
		"manifest.json": []any{map[string]any{"Config": "config.json", "RepoTags": names, "Layers": []string{"layer.tar"}}},
	}
	for name, document := range documents {
		must.Do(os.WriteFile(filepath.Join(t.dir, name), must.Get(json.Marshal(document)), 0o644))
	}
	archive := filepath.Join(t.dir, "image.tar")
	s.Command("tar", "--create", "--remove-files", "--file", archive, "--directory", t.dir, "layer.tar", "config.json", "manifest.json")
	t.images.ctr("import", archive)
	must.Do(os.Remove(archive))
}

func digestOf(path string) string {
	file := must.Get(os.Open(path))
	defer file.Close()
	hash := sha256.New()
	must.Get(io.Copy(hash, file))
	return fmt.Sprintf("sha256:%x", hash.Sum(nil))
}
