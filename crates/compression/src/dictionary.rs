//! Text that every frame may refer to, as if it came before the content.
//!
//! A small cluster writes one object at a time, mostly a Lease of some 600 bytes, which has little
//! to repeat by itself. This has the pieces that such objects have in all Kubernetes clusters, and
//! nothing of any store.

/// Stored data depends on each of these bytes. Another dictionary needs another method.
pub(crate) const DICTIONARY: &[u8] = b"\
/registry/pods//registry/minions//registry/configmaps//registry/secrets//registry/events/\
/registry/masterleases//registry/endpointslices//registry/deployments//registry/replicasets/\
k8s\x00\n\t\n\x02v1\x12\x03Pod\x12k8s\x00\n\n\n\x02v1\x12\x04Node\x12\
k8s\x00\n\x0f\n\x02v1\x12\tEndpoints\x12k8s\x00\n\x0b\n\x02v1\x12\x05Event\x12\
apps/v1ReplicaSetDeploymentdefault-schedulerkubernetes.io/node.kubernetes.io/\
topology.kubernetes.io/app.kubernetes.io/containerd://@sha256:ContainersReadyPodScheduled\
{\"f:count\":{},\"f:firstTimestamp\":{},\"f:involvedObject\":{},\"f:lastTimestamp\":{},\
\"f:message\":{},\"f:reason\":{},\"f:reportingComponent\":{},\"f:reportingInstance\":{},\
\"f:source\":{\"f:component\":{},\"f:host\":{}},\"f:type\":{}}\
{\"f:metadata\":{\"f:annotations\":{\".\":{},\"f:generateName\":{},\"f:labels\":{\".\":{},\
\"f:containers\":{\"k:{\\\"name\\\":\\\"\\\"}\":{\".\":{},\"f:image\":{},\
\"f:imagePullPolicy\":{},\"f:name\":{},\"f:ports\":{},\"f:resources\":{\".\":{},\"f:limits\":{},\
\"f:requests\":{\".\":{},\"f:cpu\":{},\"f:memory\":{}}},\"f:terminationMessagePath\":{},\
\"f:terminationMessagePolicy\":{}}},\"f:dnsPolicy\":{},\"f:enableServiceLinks\":{},\
\"f:restartPolicy\":{},\"f:schedulerName\":{},\"f:securityContext\":{},\
\"f:terminationGracePeriodSeconds\":{}}}\
{\"f:status\":{\"f:conditions\":{\"k:{\\\"type\\\":\\\"Ready\\\"}\":{\".\":{},\
\"f:lastHeartbeatTime\":{},\"f:lastProbeTime\":{},\"f:lastTransitionTime\":{},\"f:status\":{},\
\"f:type\":{}}},\"f:containerStatuses\":{},\"f:hostIP\":{},\"f:phase\":{},\"f:podIP\":{},\
\"f:startTime\":{}}}\
/registry/leases/kube-system/kube-controller-managerkube-schedulerkube-apiserver\
apiserver.kubernetes.io/identitykubernetes.io/hostname\
{\"f:spec\":{\"f:acquireTime\":{},\"f:leaseTransitions\":{},\
/registry/leases/kube-node-lease/\
k8s\x00\n\x1f\n\x16coordination.k8s.io/v1\x12\x05Lease\x12\
\x12\x00\x1a\x0fkube-node-lease\"\x00*$2\x008\x00B\x08\x08\n\x04Node\x1a*\x02v1\x8a\x01\
\xfa\x01\n\x07kubelet\x12\x06Update\x1a\x16coordination.k8s.io/v1\"\x08\x08\
\x10\x002\x08FieldsV1:\xb8\x01\n\xb5\x01\
{\"f:metadata\":{\"f:ownerReferences\":{\".\":{},\"k:{\\\"uid\\\":\\\"\
\\\"}\":{}}},\"f:spec\":{\"f:holderIdentity\":{},\"f:leaseDurationSeconds\":{},\
\"f:renewTime\":{}}}B\x00\x12\x10(\"\x0c\x08\x1a\x00\"\x00";
