# shellcheck shell=sh
# The settings of every Go build in this folder and in ../bench. With the same settings and versions, a package that etcd,
# Kubernetes and the judges share is compiled once. Kubernetes is compiled without inlining, which shortens its build.
export CGO_ENABLED=0
export GOFLAGS="-buildvcs=false -tags=notest -gcflags=all=-dwarf=false '-gcflags=k8s.io/...=-dwarf=false -l'"
