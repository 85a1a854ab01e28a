# The account of a cluster of k0smotron. docs/service/controller.md has the steps.
apiVersion: meridian.internal/v1alpha1
kind: Account
metadata:
  name: shop
spec:
  quota: 8GiB
  secret:
    namespace: shop
    name: store
