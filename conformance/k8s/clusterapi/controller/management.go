package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"
	bootstrapv1 "sigs.k8s.io/cluster-api/api/bootstrap/kubeadm/v1beta2"
	clusterv1 "sigs.k8s.io/cluster-api/api/core/v1beta2"
	"sigs.k8s.io/cluster-api/controllers/clustercache"
	kcp "sigs.k8s.io/cluster-api/controlplane/kubeadm/pkg"
	"sigs.k8s.io/cluster-api/controlplane/kubeadm/pkg/etcd"
	"sigs.k8s.io/cluster-api/util/cache"
	"sigs.k8s.io/cluster-api/util/secret"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// dialTimeout is the default of the controller's --etcd-dial-timeout-duration.
const dialTimeout = 10 * time.Second

// connect gives the controller the two things that it takes from its management cluster: etcd's CA, and the API server's address.
func connect(ctx context.Context, apiServer, authority string) (kcp.WorkloadCluster, error) {
	management := kcp.Management{
		SecretCachingClient: authoritySecret{dir: authority},
		ClusterCache:        workloadAddress{url: apiServer},
		ClientCertCache:     cache.New[kcp.ClientCertEntry](ctx, time.Hour),
		EtcdDialTimeout:     dialTimeout,
		EtcdCallTimeout:     etcd.DefaultCallTimeout,
		EtcdLogger:          zap.NewNop(),
	}
	return management.GetWorkloadCluster(ctx, &clusterv1.Cluster{}, bootstrapv1.EncryptionAlgorithmRSA2048)
}

// authoritySecret answers each Get with the Secret of etcd's CA.
type authoritySecret struct {
	client.Reader
	dir string
}

func (a authoritySecret) Get(_ context.Context, _ client.ObjectKey, into client.Object, _ ...client.GetOption) error {
	certificate, certificateErr := os.ReadFile(filepath.Join(a.dir, "ca.crt"))
	key, keyErr := os.ReadFile(filepath.Join(a.dir, "ca.key"))
	into.(*corev1.Secret).Data = map[string][]byte{secret.TLSCrtDataName: certificate, secret.TLSKeyDataName: key}
	return errors.Join(certificateErr, keyErr)
}

// workloadAddress knows where the API server is. It has no client for objects, which the code about etcd does not read.
type workloadAddress struct {
	clustercache.ClusterCache
	url string
}

func (w workloadAddress) GetRESTConfig(context.Context, client.ObjectKey) (*rest.Config, error) {
	return &rest.Config{Host: w.url}, nil
}

func (workloadAddress) GetClient(context.Context, client.ObjectKey) (client.Client, error) {
	return nil, nil
}
