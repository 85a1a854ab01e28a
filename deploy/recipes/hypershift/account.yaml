# The account of a hosted cluster of HyperShift. docs/service/controller.md has the steps.
apiVersion: meridian.internal/v1alpha1
kind: Account
metadata:
  name: shop
spec:
  quota: 8GiB
  # The API servers' certificate comes from the tenant's CA.
  clientCASecret:
    namespace: shop
    name: store-client-ca
  # The steps take the hosts' CA from this Secret.
  secret:
    namespace: shop
    name: store
