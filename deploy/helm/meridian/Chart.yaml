apiVersion: v2
name: meridian
description: An etcd server whose data lives in a journal, as one server, a cluster or a service of hosts
type: application
version: 0.2.0
appVersion: "0.2.0"
kubeVersion: ">=1.27.0-0"
keywords: [etcd, meridian, key-value]
