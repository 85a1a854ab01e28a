package survivors

import (
	"context"
	"fmt"
	"log"
	"path/filepath"
	"strings"

	"conformance/harness/must"
	"conformance/harness/process"
)

const minioRoot, minioPassword = "administrator", "a-password-for-tests"

// rollBackUnderMinIO takes a new user back. MinIO answers a compacted watch only with a new one, and would keep that user. So the
// preview has to offer ordinary writes, and those have to remove it.
func (r *run) rollBackUnderMinIO() {
	r.beginAnew("minio")
	address := fmt.Sprint("127.0.0.1:", must.Get(process.FreePorts(1))[0])
	settings := []string{"HOME=" + r.dir, "MINIO_ROOT_USER=" + minioRoot, "MINIO_ROOT_PASSWORD=" + minioPassword,
		"MINIO_ETCD_ENDPOINTS=http://" + r.address, "MINIO_UPDATE=off", "MINIO_BROWSER=off"}
	minio := must.Get(process.Start(process.Spec{Name: "MinIO", Binary: installed("minio"), Env: settings,
		Args: []string{"server", "--address", address, r.folder("minio")}, Log: filepath.Join(r.dir, "minio.log")}))
	r.atEnd(minio.Kill)

	// as runs MinIO's client with a user's credentials.
	as := func(ctx context.Context, user string, args ...string) error {
		command := process.Command(ctx, installed("mc"), args...)
		command.Env = []string{"HOME=" + r.dir, "MC_HOST_s=http://" + user + ":" + minioPassword + "@" + address}
		said, err := command.CombinedOutput()
		return expect(err == nil, "mc %s: %s", strings.Join(args, " "), said)
	}
	addUser := func(name string) {
		r.await("MinIO to add "+name, func(ctx context.Context) {
			must.Do(as(ctx, minioRoot, "admin", "user", "add", "s", name, minioPassword))
		}, minio)
		must.Do(as(r.ctx, minioRoot, "admin", "policy", "attach", "s", "readwrite", "--user", name))
		must.Do(as(r.ctx, name, "ls", "s"))
	}

	addUser("resident")
	moment := r.markMoment()
	addUser("intruder")
	r.awaitArchive()

	rollBack := []string{"rollback", "--endpoints", r.address, "--revision", moment}
	preview := r.command(append(rollBack, "--dry-run")...)
	must.Do(expect(strings.Contains(preview, "--prefix config/iam/"), "the preview offers no rollback by ordinary writes"))
	r.command(append(rollBack, "--prefix", "config/iam/", "--yes")...)

	r.await("MinIO to forget the user", func(ctx context.Context) { must.Do(expect(as(ctx, "intruder", "ls", "s") != nil, "it gets in")) }, minio)
	must.Do(as(r.ctx, "resident", "ls", "s"))
	log.Print("rollback under MinIO: the preview names it, and it follows the ordinary writes")
}
