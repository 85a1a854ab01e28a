# Shortens the wait for a pod whose process has frozen. Add it with --values to a release of several
# pods. Kubernetes probes at most once a second, and not at all on a node that is frozen itself.

# Takes the pod out of the Service, which affects only new connections.
readinessProbe:
  periodSeconds: 1
  timeoutSeconds: 1
  failureThreshold: 2

# Only the end of the process closes its open connections. The kubelet judges each pod alone, so if
# all stall for this long, it restarts them all. Request enough CPU to rule that out.
livenessProbe:
  periodSeconds: 1
  timeoutSeconds: 1
  failureThreshold: 5
  # A frozen process does not act on SIGTERM. A deleted pod still gets its whole grace period.
  terminationGracePeriodSeconds: 1
