# The resource that meridian-controller carries out; docs/reference/account.md describes it.
#
# The fields of the account's document have only their types here. Their defaults and limits are the
# service's, which reports a mistake in its own words. A test in controller/ compares the fields.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: accounts.meridian.internal
spec:
  group: meridian.internal
  scope: Cluster
  names:
    kind: Account
    listKind: AccountList
    plural: accounts
    singular: account
  versions:
    - name: v1alpha1
      served: true
      storage: true
      subresources:
        status: {}
      additionalPrinterColumns:
        - name: Ready
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].status
        - name: Reason
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].reason
        - name: State
          type: string
          jsonPath: .status.state
        - name: Age
          type: date
          jsonPath: .metadata.creationTimestamp
        - name: ID
          type: string
          priority: 1
          jsonPath: .status.id
        - name: Deletion
          type: string
          priority: 1
          jsonPath: .spec.deletionPolicy
        - name: Expires
          type: string
          priority: 1
          jsonPath: .status.certificateExpires
        - name: Message
          type: string
          jsonPath: .status.conditions[?(@.type=="Ready")].message
      schema:
        openAPIV3Schema:
          description: An account of a Meridian service, which its clients use as an etcd.
          type: object
          x-kubernetes-validations:
            - rule: self.metadata.name.size() <= 63 && !self.metadata.name.contains('.')
              message: the name of an account has 1 to 63 lower-case letters, digits and hyphens
          properties:
            apiVersion:
              type: string
            kind:
              type: string
            metadata:
              type: object
            spec:
              description: The account's document, and what the controller does beside applying it.
              type: object
              default: {}
              x-kubernetes-validations:
                - rule: "!(has(self.clientCASecret) && has(self.clients) && has(self.clients.ca))"
                  message: clientCASecret takes the place of clients.ca, so remove one of the two
              properties:
                quota:
                  description: The size of keys and history at which writes are refused, as in 8GiB.
                  x-kubernetes-int-or-string: true
                memory:
                  description: The memory for its keys, leases and roles on a host, as in 1GiB.
                  x-kubernetes-int-or-string: true
                gather_writes:
                  description: For how long its writes gather under load, from 0s to 1s.
                  type: string
                archive_lag:
                  description: How long a write may wait for its upload, from 1s to 30s.
                  type: string
                throughput:
                  description: Rates in small requests a second.
                  type: object
                  properties:
                    floor:
                      description: Up to this rate the account is served first.
                      type: integer
                    ceiling:
                      description: Above this rate its requests wait, even on an idle host.
                      type: integer
                copies:
                  description: How many hosts keep it in memory, in each of its regions.
                  type: integer
                regions:
                  description: It runs in each of these regions, and in no other.
                  type: array
                  items:
                    type: string
                retention:
                  description: How long the past is kept, as in 90s, 1h30m or 7d.
                  type: object
                  properties:
                    history:
                      description: Old revisions are compacted after this time; with 0, by clients.
                      x-kubernetes-int-or-string: true
                    backup:
                      description: How far back the account can be rolled back.
                      x-kubernetes-int-or-string: true
                    deleted:
                      description: How long it can be brought back after a deletion.
                      x-kubernetes-int-or-string: true
                backend:
                  description: >-
                    The backend in which the account is to be, by its name in the hosts' file of
                    backends. Changing it moves the account while it serves.
                  type: string
                limited_ca:
                  description: A CA that is added counts as declared by a limited administrator.
                  type: boolean
                protected:
                  description: >-
                    The account cannot be deleted. Unless the deletionPolicy is Retain, a deleted
                    resource waits until this is set to false.
                  type: boolean
                clients:
                  description: Certificates of your own, which are trusted beside the issued ones.
                  type: object
                  properties:
                    certificates:
                      description: Single client certificates, in PEM.
                      type: array
                      items:
                        type: string
                    ca:
                      description: CAs whose client certificates are trusted, in one PEM text.
                      type: string
                    names:
                      description: Common names, one of which a certificate of those CAs must have.
                      type: array
                      items:
                        type: string
                    unrestricted:
                      description: >-
                        Confirms that every certificate of those CAs is admitted. Without it, the
                        service refuses a list of names that has become empty or has been dropped.
                      type: boolean
                    of:
                      description: Another account, whose clients may use this one too.
                      type: string
                    passwords:
                      description: >-
                        A client needs no certificate if it connects to the account's host name
                        and logs in as one of its users.
                      type: boolean
                clientCASecret:
                  description: Gives clients.ca from a Secret. Only its certificates are sent.
                  type: object
                  required: [namespace, name]
                  properties:
                    namespace:
                      type: string
                      maxLength: 63
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    name:
                      type: string
                      maxLength: 253
                      pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    key:
                      type: string
                      default: ca.crt
                deletionPolicy:
                  description: >-
                    What happens to the account when this resource is deleted. Retain leaves it as
                    it is. After Delete it can be brought back for the time of retention.deleted.
                    Erase removes its data and its backup at once, and cannot be undone.
                  type: string
                  enum: [Retain, Delete, Erase]
                  default: Retain
                expectedID:
                  description: >-
                    The id that the account must have. With it the controller never creates an
                    account, also if this resource is applied anew in another cluster.
                  type: string
                  pattern: ^[0-9a-f]{16}$
                secret:
                  description: The Secret to write, with endpoints and a client certificate.
                  type: object
                  required: [namespace, name]
                  properties:
                    namespace:
                      type: string
                      maxLength: 63
                      pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    name:
                      type: string
                      maxLength: 253
                      pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                    user:
                      description: The certificate's common name.
                      type: string
                      default: root
                    validFor:
                      description: The certificate's lifetime. It is renewed after two thirds.
                      type: string
                      default: 90d
                    keys:
                      description: The names of the Secret's entries.
                      type: object
                      # The API server checks this default by the rule, without the defaults below.
                      default: {certificate: tls.crt, key: tls.key, ca: ca.crt, endpoints: endpoints}
                      x-kubernetes-validations:
                        - rule: >-
                            !(self.certificate in [self.key, self.ca, self.endpoints]) &&
                            !(self.key in [self.ca, self.endpoints]) && self.ca != self.endpoints
                          message: each of the four entries needs a name of its own
                      properties:
                        certificate:
                          type: string
                          default: tls.crt
                          maxLength: 253
                          pattern: ^[-._a-zA-Z0-9]+$
                        key:
                          type: string
                          default: tls.key
                          maxLength: 253
                          pattern: ^[-._a-zA-Z0-9]+$
                        ca:
                          description: For the CA by which the client verifies the hosts.
                          type: string
                          default: ca.crt
                          maxLength: 253
                          pattern: ^[-._a-zA-Z0-9]+$
                        endpoints:
                          description: For the URLs, which are joined by commas.
                          type: string
                          default: endpoints
                          maxLength: 253
                          pattern: ^[-._a-zA-Z0-9]+$
            status:
              type: object
              properties:
                observedGeneration:
                  type: integer
                  format: int64
                id:
                  description: The account's id. The controller touches no account with another.
                  type: string
                adopted:
                  description: Whether the account existed already, and was taken over.
                  type: boolean
                secretClaim:
                  description: Which Account has written the Secret that this one names.
                  type: object
                  required: [secret, holder]
                  properties:
                    secret:
                      type: string
                    holder:
                      type: string
                state:
                  description: The account's state, as `meridian account list` shows it.
                  type: string
                endpoints:
                  description: Where its clients connect.
                  type: array
                  items:
                    type: string
                certificateExpires:
                  description: When the certificate in the Secret expires.
                  type: string
                  format: date-time
                conditions:
                  description: Ready, Synced, and with a Secret also SecretReady.
                  type: array
                  x-kubernetes-list-type: map
                  x-kubernetes-list-map-keys: [type]
                  items:
                    type: object
                    required: [type, status, reason, message, lastTransitionTime]
                    properties:
                      type:
                        type: string
                      status:
                        type: string
                        enum: ["True", "False", Unknown]
                      reason:
                        type: string
                      message:
                        type: string
                      observedGeneration:
                        type: integer
                        format: int64
                      lastTransitionTime:
                        type: string
                        format: date-time
