package kubernetes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"conformance/harness/must"
	"conformance/harness/process"
)

func (r *run) moveByDirectory() { r.move("move", r.binary, r.store.Data) }
func (r *run) moveBack()        { r.move("return", r.tool("etcd"), r.saveAside) }
func (r *run) moveBySnapshot()  { r.move("again", r.binary, r.saveAside) }

// move stops the store under writes, restores its directory or a snapshot for the other program, and starts that with the same
// flags, addresses and certificates.
func (r *run) move(name, binary string, source func() string) {
	r.endure(name, func(*writers) {
		s := r.store
		r.stopStore("store stops on SIGTERM under load")
		began := time.Now()
		next := s.Data() + ".new"
		restore := []string{binary, "restore"}
		if binary == r.tool("etcd") {
			restore = []string{r.tool("etcdutl"), "snapshot", "restore"}
		}
		must.Get(process.Run(r.ctx, restore[0],
			append(restore[1:], source(), "--data-dir="+next, "--name=conformance",
				"--initial-cluster=conformance="+s.peers, "--initial-advertise-peer-urls="+s.peers)...))
		r.check(true, "data carried over", "to %s in %.2f s", filepath.Base(binary),
			time.Since(began).Seconds())
		must.Do(os.Rename(s.Data(), fmt.Sprintf("%s.before-%s", s.Data(), name)))
		must.Do(os.Rename(next, s.Data()))
		s.binary = binary
		s.Become(binary)
		r.startStore("store is ready again")
	}, nil)
}

// saveAside starts the stopped store on new ports, where no client writes, and saves a snapshot with etcdctl.
func (r *run) saveAside() string {
	file, a := fmt.Sprintf("%s.%d.db", r.store.Data(), time.Now().Unix()), r.authority
	aside := r.newStore(r.store.binary)
	must.Do(aside.Restart())
	_, err := process.Run(r.ctx, r.tool("etcdctl"), "--endpoints="+aside.clients[0], "snapshot", "save",
		file,
		"--cacert="+a.Path("ca.crt"), "--cert="+a.Path("client.crt"), "--key="+a.Path("client.key"))
	must.Do(errors.Join(err, aside.Stop()))
	return file
}
