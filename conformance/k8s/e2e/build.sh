#!/bin/sh
# Builds Kubernetes' own end-to-end tests, unchanged, and the programs of their images into conformance/bin/e2e.
#
# suite/go.mod has the version of the nodes (../../harness/nodes/install.sh). `go mod tidy` would drop what only the tests import,
# so after a change of version, run this script once with GOFLAGS=-mod=mod.
set -eu
cd "$(dirname "$0")/suite"
out=$(cd ../../.. && pwd)/bin/e2e
mkdir -p "$out"

# Without optimisation, the first build takes a quarter of an hour of CPU.
export CGO_ENABLED=0 GOGC=400
export GOFLAGS="${GOFLAGS:-} -buildvcs=false -tags= '-gcflags=all=-N -l -dwarf=false' -gcflags=std=-dwarf=false"
go test -c -vet=off -ldflags='-s -w' -o "$out/e2e.test" k8s.io/kubernetes/test/e2e
go build -ldflags='-s -w' -o "$out/" github.com/onsi/ginkgo/v2/ginkgo k8s.io/sample-apiserver \
  k8s.io/kubernetes/test/images/agnhost k8s.io/kubernetes/test/images/nonewprivs
ln -sfn "$(go list -m -f '{{.Dir}}' k8s.io/kubernetes)/test/images" "$out/sources"
