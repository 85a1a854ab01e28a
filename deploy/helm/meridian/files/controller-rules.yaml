# The rules of the ClusterRole of meridian-controller. conformance/k8s/controller gives it exactly these.

# It patches an Account only for its finalizer and the annotation meridian.internal/record.
- apiGroups: [meridian.internal]
  resources: [accounts]
  verbs: [get, list, watch, patch]
- apiGroups: [meridian.internal]
  resources: [accounts/status]
  verbs: [patch]
# It reads the Secrets that Accounts name, and watches the metadata of those that it has written.
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, list, watch, create, update]
