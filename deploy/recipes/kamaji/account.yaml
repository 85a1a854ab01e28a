# The account of a tenant of Kamaji. docs/service/controller.md has the steps.
apiVersion: meridian.internal/v1alpha1
kind: Account
metadata:
  name: shop
spec:
  quota: 8GiB
  retention:
    # Kamaji turns the API servers' compaction off, so only the account compacts.
    history: 10m
  # Kamaji signs the API servers' certificate itself, with the tenant's CA.
  clientCASecret:
    namespace: shop
    name: store-client-ca
  # This certificate is for Kamaji's own connection.
  secret:
    namespace: shop
    name: store
