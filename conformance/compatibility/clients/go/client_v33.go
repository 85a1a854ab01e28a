//go:build v33

package main

import clientv3 "github.com/coreos/etcd/clientv3"

type (
	client = clientv3.Client
	config = clientv3.Config
)

var (
	newClient    = clientv3.New
	compare      = clientv3.Compare
	version      = clientv3.Version
	opPut        = clientv3.OpPut
	opGet        = clientv3.OpGet
	withLease    = clientv3.WithLease
	withPrefix   = clientv3.WithPrefix
	withRevision = clientv3.WithRev
)
