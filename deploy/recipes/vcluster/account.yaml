# The account of a vCluster. docs/service/controller.md has the steps.
apiVersion: meridian.internal/v1alpha1
kind: Account
metadata:
  name: shop
spec:
  quota: 8GiB
  secret:
    namespace: shop
    name: store
    # vCluster reads the certificate only when it starts. Its pod must restart within the last third
    # of this time, which follows the renewal.
    validFor: 1095d
