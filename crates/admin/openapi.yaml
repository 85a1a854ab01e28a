# Served as /openapi.json. A unit test holds the paths to src/routes.rs, and the end-to-end tests
# hold every answer that they get to its schema.
openapi: 3.1.0
info:
  title: Meridian admin API
  version: that of the program
  description: >-
    Manages the accounts and hosts of a service. Every host serves the same API. POST and PUT need
    the header "Content-Type: application/json", also without a body. Requests from browsers are
    refused. Later releases may add fields to answers.
  license: {name: Apache-2.0, identifier: Apache-2.0}
servers:
  - url: http://127.0.0.1:2383
# Without TLS the API is served only on loopback and on unix sockets.
security: [{}, {clientCertificate: []}]

paths:
  /openapi.json:
    get:
      operationId: describeApi
      summary: This description
      responses:
        "200":
          description: An OpenAPI document.
          content: {application/json: {schema: {type: object}}}
        default: {$ref: "#/components/responses/Error"}

  /v1/apply:
    post:
      operationId: apply
      summary: Create or change many accounts
      description: >-
        All documents are checked before any is written. Accounts that are not in the list stay as
        they are. After a failure, the same request does the rest.
      parameters: [{$ref: "#/components/parameters/DryRun"}]
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: array, items: {$ref: "#/components/schemas/Document"}}
      responses:
        "200": {$ref: "#/components/responses/Plan"}
        default: {$ref: "#/components/responses/Error"}

  /v1/accounts:
    get:
      operationId: listAccounts
      summary: All accounts, with their state and use
      description: It loads no account.
      responses:
        "200":
          description: The accounts.
          content: {application/json: {schema: {$ref: "#/components/schemas/AccountList"}}}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: createAccount
      summary: Create an account, unless its name is taken
      parameters: [{$ref: "#/components/parameters/DryRun"}]
      requestBody: {$ref: "#/components/requestBodies/Document"}
      responses:
        "200": {$ref: "#/components/responses/Plan"}
        "201": {$ref: "#/components/responses/Plan"}
        default: {$ref: "#/components/responses/Error"}

  /v1/accounts/{name}:
    parameters: [{$ref: "#/components/parameters/Account"}]
    get:
      operationId: showAccount
      summary: One account, with its state and use
      description: It does not load the account.
      responses:
        "200": {$ref: "#/components/responses/Account"}
        default: {$ref: "#/components/responses/Error"}
    put:
      operationId: putAccount
      summary: Create an account, or replace its document
      description: Idempotent. A field that the document leaves out gets its default.
      parameters: [{$ref: "#/components/parameters/DryRun"}, {$ref: "#/components/parameters/Id"}]
      requestBody: {$ref: "#/components/requestBodies/Document"}
      responses:
        "200": {$ref: "#/components/responses/Plan"}
        "201": {$ref: "#/components/responses/Plan"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteAccount
      summary: Stop serving an account, and erase it after its retention
      description: >-
        Idempotent. The account is gone once GET answers 404. A protected one gets 409.
      parameters:
        - name: erase
          in: query
          description: Begin to erase it now. That cannot be undone.
          schema: {type: boolean, default: false}
        - {$ref: "#/components/parameters/Id"}
      responses:
        "200": {$ref: "#/components/responses/Account"}
        default: {$ref: "#/components/responses/Error"}

  /v1/accounts/{name}/undelete:
    parameters: [{$ref: "#/components/parameters/Account"}]
    post:
      operationId: undeleteAccount
      summary: Bring a deleted account back
      responses:
        "200": {$ref: "#/components/responses/Account"}
        default: {$ref: "#/components/responses/Error"}

  /v1/accounts/{name}/credentials:
    parameters: [{$ref: "#/components/parameters/Account"}]
    post:
      operationId: issueCredentials
      summary: Issue a client certificate with a new key
      parameters: [{$ref: "#/components/parameters/Id"}]
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                user: {type: [string, "null"], default: root, description: The common name.}
                valid_for: {type: [string, "null"], default: 365d}
                rotate:
                  type: boolean
                  default: false
                  description: Sign with a new CA. The old one is trusted until it is revoked.
      responses:
        "200":
          description: The credentials. The service keeps no copy of the key.
          content: {application/json: {schema: {$ref: "#/components/schemas/Credentials"}}}
        default: {$ref: "#/components/responses/Error"}

  /v1/accounts/{name}/revoke:
    parameters: [{$ref: "#/components/parameters/Account"}]
    post:
      operationId: revokeCredentials
      summary: Stop trusting certificates that the service has issued
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [issued]
              properties:
                issued:
                  type: string
                  enum: [old, all]
                  description: Those from before the last rotation, or every one so far.
      responses:
        "200": {$ref: "#/components/responses/Account"}
        default: {$ref: "#/components/responses/Error"}

  /v1/accounts/{name}/rollback:
    parameters: [{$ref: "#/components/parameters/Account"}]
    post:
      operationId: rollBackAccount
      summary: Take an account back to an earlier state from its archive
      description: >-
        Answers when the work is done, which goes on even if the client leaves. After the status
        503 it may be unknown whether the rollback took effect; a dry run then shows whether the
        revision has jumped.
      parameters: [{$ref: "#/components/parameters/DryRun"}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [to]
              properties:
                to: {$ref: "#/components/schemas/Moment", description: With a time or a revision.}
                prefix:
                  type: string
                  minLength: 1
                  description: >-
                    Only the keys that begin with this go back, by ordinary writes. With a
                    namespace, it is the --etcd-prefix of the cluster.
                namespace:
                  type: string
                  description: Only this namespace of Kubernetes goes back, with its objects.
                unchanged_since:
                  type: integer
                  description: >-
                    With a prefix or a namespace, keys that have changed after this revision are
                    left alone. Give the from_revision of a dry run.
      responses:
        "200":
          description: What has changed, or would.
          content: {application/json: {schema: {$ref: "#/components/schemas/Rollback"}}}
        default: {$ref: "#/components/responses/Error"}

  /v1/accounts/{name}/branch:
    parameters: [{$ref: "#/components/parameters/Account"}]
    post:
      operationId: branchAccount
      summary: Make a new account from a present or earlier state of this one
      description: >-
        Answers when the work is done, which goes on even if the client leaves. The same request
        finishes a branch that a host's stop has interrupted.
      parameters: [{$ref: "#/components/parameters/DryRun"}]
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [name]
              properties:
                name: {$ref: "#/components/schemas/Name", description: The new account.}
                at:
                  $ref: "#/components/schemas/Moment"
                  description: By default, everything that was acknowledged before the request.
      responses:
        "200":
          description: The new account serves.
          content:
            application/json:
              schema:
                type: object
                required: [name, source, at, warnings]
                properties:
                  name: {type: string}
                  source: {type: string}
                  at: {$ref: "#/components/schemas/ArchivedState"}
                  changes: {$ref: "#/components/schemas/Changes", description: For a dry run.}
                  warnings: {$ref: "#/components/schemas/Texts"}
        default: {$ref: "#/components/responses/Error"}

  /v1/accounts/{name}/restore:
    parameters: [{$ref: "#/components/parameters/Account"}]
    post:
      operationId: restoreAccount
      summary: Bring back an account whose journal is lost, is damaged or has lost entries
      description: >-
        Answers when the work is done, which goes on even if the client leaves. An account that
        serves is left as it is.
      parameters: [{$ref: "#/components/parameters/DryRun"}]
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                at:
                  $ref: "#/components/schemas/Moment"
                  description: By default, the newest state of the journal, the host or the archive.
                discard_journal:
                  type: boolean
                  default: false
                  description: Give up the journal without reading it.
      responses:
        "200":
          description: What was done.
          content:
            application/json:
              schema:
                type: object
                required: [name, outcome, warnings]
                properties:
                  name: {type: string}
                  outcome:
                    type: string
                    enum: [restored, planned, serves, unused, whole]
                    description: Only with "restored" has anything changed.
                  from: {type: string, enum: [journal, host, archive]}
                  kept_revision: {type: integer, description: The revision of the state from there.}
                  revision: {type: integer, description: The revision at which it goes on.}
                  changes: {$ref: "#/components/schemas/Changes"}
                  warnings: {$ref: "#/components/schemas/Texts"}
        default: {$ref: "#/components/responses/Error"}

  /v1/accounts/{name}/progress:
    parameters: [{$ref: "#/components/parameters/Account"}]
    get:
      operationId: showProgress
      summary: The rollback, branch or restore that writes to an account
      description: For a branch, the name is that of the new account, which need not exist yet.
      responses:
        "200":
          description: The job is null if there is none.
          content:
            application/json:
              schema:
                type: object
                required: [job]
                properties:
                  keeps_lost_entries:
                    type: boolean
                    description: This host may have entries of it that the database has lost.
                  job:
                    type: [object, "null"]
                    required: [host, step, done_bytes, total_bytes]
                    properties:
                      host: {type: string}
                      step: {type: string, enum: [waiting, reading, writing, loading]}
                      done_bytes: {type: integer}
                      total_bytes: {type: integer, description: 0 if it is not known.}
        default: {$ref: "#/components/responses/Error"}

  /v1/hosts:
    get:
      operationId: listHosts
      summary: All hosts, with their load
      responses:
        "200": {$ref: "#/components/responses/Hosts"}
        default: {$ref: "#/components/responses/Error"}

  /v1/hosts/{name}:
    parameters: [{$ref: "#/components/parameters/Host"}]
    delete:
      operationId: forgetHost
      summary: Remove the record of a host that is down
      responses:
        "200": {$ref: "#/components/responses/Hosts"}
        default: {$ref: "#/components/responses/Error"}

  /v1/hosts/{name}/drain:
    parameters: [{$ref: "#/components/parameters/Host"}]
    post:
      operationId: drainHost
      summary: Begin to move all accounts off a host
      description: Idempotent. The host is empty once its "loaded" is 0.
      responses:
        "200": {$ref: "#/components/responses/Hosts"}
        default: {$ref: "#/components/responses/Error"}

  /v1/hosts/{name}/undrain:
    parameters: [{$ref: "#/components/parameters/Host"}]
    post:
      operationId: undrainHost
      summary: Let a host take accounts again
      responses:
        "200": {$ref: "#/components/responses/Hosts"}
        default: {$ref: "#/components/responses/Error"}

  /v1/residents:
    get:
      operationId: listResidents
      summary: The members of accounts on the host that is asked
      parameters:
        - {name: account, in: query, description: Only this account., schema: {type: string}}
      responses:
        "200":
          description: What this host has loaded.
          content:
            application/json:
              schema:
                type: object
                required: [host, residents]
                properties:
                  host: {type: string}
                  residents: {type: array, items: {$ref: "#/components/schemas/Resident"}}
                  journal_distance_seconds: {$ref: "#/components/schemas/Distance"}
                  erasures:
                    description: By account id, what holds up an erasure that fails or is slow.
                    type: object
                    additionalProperties: {type: string}
        default: {$ref: "#/components/responses/Error"}

  /v1/diagnosis:
    get:
      operationId: diagnose
      summary: What is wrong with the service, and its hosts and accounts at a glance
      description: >-
        It loads no account, and answers also while the database or another host is unavailable.
      parameters:
        - name: account
          in: query
          description: Only this account, and the findings that concern it.
          schema: {$ref: "#/components/schemas/Name"}
        - {$ref: "#/components/parameters/Repeated"}
      responses:
        "200":
          description: The diagnosis.
          content: {application/json: {schema: {$ref: "#/components/schemas/Diagnosis"}}}
        default: {$ref: "#/components/responses/Error"}

  /v1/diagnosis/host:
    get:
      operationId: observeHost
      summary: The part of a diagnosis that one host gives to another
      parameters: [{$ref: "#/components/parameters/Repeated"}]
      responses:
        "200":
          description: Its fields are private to the hosts.
          content: {application/json: {schema: {type: object}}}
        default: {$ref: "#/components/responses/Error"}

components:
  securitySchemes:
    clientCertificate:
      type: mutualTLS
      description: A certificate from a CA of the host's --admin-trusted-ca-file.

  parameters:
    Account: {name: name, in: path, required: true, schema: {$ref: "#/components/schemas/Name"}}
    Host: {name: name, in: path, required: true, schema: {type: string}}
    DryRun:
      name: dry_run
      in: query
      description: Check and plan, but change nothing.
      schema: {type: boolean, default: false}
    Id:
      name: id
      in: query
      description: Change nothing and answer 404, unless the account exists and has this id.
      schema: {type: string, pattern: "^[0-9a-f]{16}$"}
    Repeated:
      name: repeated
      in: query
      description: The caller asks every few seconds, so what is known of the database may be older.
      schema: {type: boolean, default: false}

  requestBodies:
    Document:
      required: true
      content: {application/json: {schema: {$ref: "#/components/schemas/Document"}}}

  responses:
    Error:
      description: A refusal or a failure.
      content: {application/json: {schema: {$ref: "#/components/schemas/Error"}}}
    Plan:
      description: What was changed, or would be. The status 201 says that the account is new.
      content: {application/json: {schema: {$ref: "#/components/schemas/Plan"}}}
    Account:
      description: The account as it is now.
      content: {application/json: {schema: {$ref: "#/components/schemas/Account"}}}
    Hosts:
      description: All hosts as they are now.
      content: {application/json: {schema: {$ref: "#/components/schemas/HostList"}}}

  schemas:
    Name: {type: string, pattern: "^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$"}
    Texts: {type: array, items: {type: string}}
    Verdict: {type: string, enum: [healthy, warning, critical]}
    AccountState:
      type: string
      enum: [new, unloaded, loading, waiting, serving, leaderless, failed, unplaced, filling,
             deleted, erasing, unknown]

    Distance:
      description: The round trip to the journal. Null if it is not known, as with a single host.
      type: [number, "null"]
    Lag:
      description: How much later than the leader a write is there. Null if it is not known.
      type: [number, "null"]

    Error:
      type: object
      required: [code, error]
      properties:
        code:
          type: string
          enum: [invalid, forbidden, not_found, wrong_method, conflict, too_large,
                 wrong_content_type, unavailable, internal]
        error: {type: string, description: "What failed, the cause and the remedy."}
        account: {type: string, description: The account whose document is refused.}

    Document:
      description: >-
        What an operator declares. In an answer, every field is filled in, except clients.of,
        memory and protected if they are not set, and clients.unrestricted.
      type: object
      additionalProperties: false
      required: [name]
      properties:
        name: {$ref: "#/components/schemas/Name"}
        clients:
          description: The clients that are trusted beside those with issued credentials.
          type: object
          additionalProperties: false
          properties:
            certificates:
              description: Single client certificates in PEM.
              type: array
              maxItems: 2
              items: {type: string}
            ca: {type: [string, "null"], description: One or more CAs in PEM.}
            names:
              description: >-
                The common names that certificates from the CA may have. Without the field, any. An
                empty list, or the removal of the field, is refused if it would newly admit any.
              type: array
              maxItems: 64
              items: {type: string}
            unrestricted:
              description: Confirms that every certificate of the CA is admitted. It is not stored.
              type: boolean
            of:
              description: Another account, which must exist, whose clients may use this one too.
              type: [string, "null"]
        quota: {type: string, default: 2GiB, description: A size from 64KiB to 100TiB.}
        memory: {type: [string, "null"], description: From 1MiB. By default a quarter of a host.}
        throughput:
          description: In small requests a second.
          type: object
          additionalProperties: false
          properties:
            floor: {type: integer, minimum: 0, maximum: 100000000, default: 100}
            ceiling: {type: [integer, "null"], minimum: 1, maximum: 100000000}
        copies: {type: integer, minimum: 1, maximum: 9, default: 1, description: In each region.}
        regions:
          description: It runs in each of these. With none, on any hosts near the journal.
          type: array
          maxItems: 16
          items: {type: string}
        retention:
          description: Durations with the units s, m, h and d.
          type: object
          additionalProperties: false
          properties:
            history: {type: string, default: 1h, description: With 0 only clients compact.}
            backup: {type: [string, "null"], description: Null is the hosts' --archive-retention.}
            deleted: {type: string, default: 7d}
        protected: {type: boolean, default: false, description: The account cannot be deleted.}

    Plan:
      type: object
      required: [dry_run, accounts, warnings]
      properties:
        dry_run: {type: boolean}
        warnings: {$ref: "#/components/schemas/Texts"}
        accounts:
          type: array
          items:
            type: object
            required: [name, action, changes]
            properties:
              name: {$ref: "#/components/schemas/Name"}
              action: {type: string, enum: [create, change, keep]}
              changes:
                description: For people to read. A new account is compared with the defaults.
                type: array
                items:
                  type: object
                  required: [field, from, to]
                  properties: {field: {type: string}, from: {type: string}, to: {type: string}}

    AccountList:
      type: object
      required: [accounts, silent_hosts, warnings]
      properties:
        accounts: {type: array, items: {$ref: "#/components/schemas/Account"}}
        silent_hosts:
          description: The hosts that have not answered, each with the reason.
          type: object
          additionalProperties: {type: string}
        warnings: {$ref: "#/components/schemas/Texts"}

    Account:
      type: object
      required: [name, id, state, document, created, erase_at, endpoints, is_encrypted,
                 is_rotating, placement, regions, members, warnings]
      properties:
        name: {$ref: "#/components/schemas/Name"}
        id: {type: string}
        state: {$ref: "#/components/schemas/AccountState"}
        document: {$ref: "#/components/schemas/Document"}
        created: {type: string, format: date-time}
        erase_at:
          description: Until when a deleted account can be brought back, at least.
          type: [string, "null"]
          format: date-time
        endpoints: {$ref: "#/components/schemas/Texts"}
        is_encrypted: {type: boolean}
        is_rotating: {type: boolean, description: Old credentials are still trusted.}
        signer:
          description: >-
            Stands for the CA that signs now. It changes when a rotation begins and when all
            certificates are revoked, so whoever holds a certificate should then get a new one.
          type: [string, "null"]
        last_size:
          description: As a host has last published it, which is all that is known while unloaded.
          type: [object, "null"]
          required: [size_bytes, keys]
          properties:
            size_bytes: {type: integer, format: int64}
            keys: {type: integer, format: int64}
        placement: {$ref: "#/components/schemas/Texts"}
        regions: {$ref: "#/components/schemas/Regions"}
        members:
          description: Its member on each host that has one.
          type: object
          additionalProperties: {$ref: "#/components/schemas/Resident"}
        warnings: {$ref: "#/components/schemas/Texts"}

    Regions:
      description: Those that an account declares, and then any others in which it runs.
      type: array
      items:
        type: object
        required: [name, state, hosts, has_leader, journal_distance_seconds, lag_seconds]
        properties:
          name: {type: string}
          state:
            type: string
            enum: [serving, copying, draining, unloaded, no_host, failed, unknown]
          hosts: {$ref: "#/components/schemas/Texts"}
          has_leader: {type: boolean}
          journal_distance_seconds: {$ref: "#/components/schemas/Distance"}
          lag_seconds: {$ref: "#/components/schemas/Lag"}

    Resident:
      description: The member of one account on one host.
      type: object
      required: [id, name, state, failure, connections, store, throttling]
      properties:
        id: {type: string}
        name: {type: string}
        state: {type: string, enum: [loading, serving, leaving, failed]}
        failure: {type: [string, "null"]}
        obstacle: {type: [string, "null"], description: Why a loading one is not admitted yet.}
        memory:
          description: Null unless it serves. The limits are null on a host without one.
          type: [object, "null"]
          required: [data_bytes, data_limit_bytes, client_bytes, client_limit_bytes, refusals]
          properties:
            data_bytes: {type: integer, format: int64}
            data_limit_bytes: {type: [integer, "null"], format: int64}
            client_bytes: {type: integer, format: int64}
            client_limit_bytes: {type: [integer, "null"], format: int64}
            refusals: {type: integer, format: int64}
        connections: {type: integer}
        store:
          description: Null unless it serves.
          type: [object, "null"]
          required: [is_leader, revision, keys, size_bytes, alarms, backup]
          properties:
            is_leader: {type: boolean}
            lag_seconds: {$ref: "#/components/schemas/Lag"}
            revision: {type: integer, format: int64}
            keys: {type: integer, format: int64}
            size_bytes: {type: integer, format: int64}
            alarms: {type: array, items: {type: string, enum: [NOSPACE, CORRUPT]}}
            backup:
              description: Null unless it leads and the service has an archive.
              type: [object, "null"]
              required: [revision, lag_seconds, failure]
              properties:
                revision: {type: integer, format: int64}
                lag_seconds: {type: number}
                failure: {type: [string, "null"]}
        throttling:
          description: Since the member was loaded.
          type: object
          required: [delayed, delay_seconds, waiting, refused]
          properties:
            delayed: {type: integer, format: int64}
            delay_seconds: {type: number}
            waiting: {type: integer}
            refused: {type: integer, format: int64}

    Credentials:
      type: object
      required: [user, expires, endpoints, ca, certificate, key]
      properties:
        user: {type: string}
        expires: {type: string, format: date-time}
        endpoints: {$ref: "#/components/schemas/Texts"}
        ca:
          description: The CA of the hosts in PEM. Null if they have the operator's --cert-file.
          type: [string, "null"]
        certificate: {type: string}
        key: {type: string}

    Moment:
      type: object
      description: Chooses a state in an account's archive, by a time or by a revision.
      additionalProperties: false
      properties:
        time: {type: [string, "null"], description: In RFC 3339 or as an age such as "5m ago".}
        revision: {type: [integer, "null"], minimum: 1}
        timeline: {type: [integer, "null"], minimum: 1, description: If several have that state.}

    ArchivedState:
      type: object
      required: [revision, time, timeline]
      properties:
        revision: {type: integer}
        time: {type: string, format: date-time, description: That of its last entry.}
        timeline: {type: integer}

    Counts:
      type: object
      required: [added, changed, removed]
      properties:
        added: {type: integer}
        changed: {type: integer}
        removed: {type: integer}

    Changes:
      type: object
      description: The numbers of keys, in all and by prefix, and those of leases, users and roles.
      required: [added, changed, removed, prefixes]
      properties:
        added: {type: integer}
        changed: {type: integer}
        removed: {type: integer}
        prefixes:
          type: array
          items:
            type: object
            required: [prefix, added, changed, removed]
            properties:
              prefix: {type: string}
              added: {type: integer}
              changed: {type: integer}
              removed: {type: integer}
        leases: {$ref: "#/components/schemas/Counts"}
        users: {$ref: "#/components/schemas/Counts"}
        roles: {$ref: "#/components/schemas/Counts"}
        authentication_before: {type: boolean}
        authentication_after: {type: boolean}

    Rollback:
      type: object
      required: [rolled_back, from_revision, to, changes, warnings]
      properties:
        rolled_back: {type: boolean, description: False for a dry run.}
        from_revision: {type: integer}
        to: {$ref: "#/components/schemas/ArchivedState"}
        changes: {$ref: "#/components/schemas/Changes"}
        warnings: {$ref: "#/components/schemas/Texts"}
        revision: {type: integer, description: The revision at which the account goes on.}
        undo_revision: {type: integer, description: A rollback to this one undoes it.}
        serves: {type: boolean, description: The account has been loaded again.}

    HostList:
      type: object
      required: [hosts, warnings]
      properties:
        warnings: {$ref: "#/components/schemas/Texts"}
        hosts:
          type: array
          items:
            type: object
            required: [name, presence, is_drained, region, version, client_urls, peer_url, placed,
                       loaded, connections, silence]
            properties:
              name: {type: string}
              presence: {type: string, enum: [up, suspected, leaving, down]}
              is_drained: {type: boolean}
              region: {type: string}
              is_observer: {type: boolean}
              journal_distance_seconds: {$ref: "#/components/schemas/Distance"}
              version: {type: string}
              client_urls: {$ref: "#/components/schemas/Texts"}
              peer_url: {type: string}
              placed: {type: integer, description: The accounts that it is meant to run.}
              loaded: {type: [integer, "null"], description: Null if it is down or silent.}
              connections: {type: [integer, "null"]}
              silence: {type: [string, "null"], description: Why it has not answered.}

    Diagnosis:
      type: object
      required: [verdict, examined_by, ready, findings, backend, hosts, accounts]
      properties:
        verdict: {$ref: "#/components/schemas/Verdict"}
        examined_by: {type: string, description: The host that was asked.}
        ready: {type: boolean, description: That host passes /readyz.}
        findings:
          description: The most urgent comes first.
          type: array
          items: {$ref: "#/components/schemas/Finding"}
        backend:
          description: Null while that host has not opened the catalogue.
          type: [object, "null"]
          required: [journal, place, archive, is_encrypted]
          properties:
            journal: {type: string, enum: [file, PostgreSQL, Cosmos DB, bucket]}
            place: {type: string, description: "A directory, or a URL without credentials."}
            archive: {type: [string, "null"]}
            is_encrypted: {type: boolean}
        encryption:
          description: The service's keys, and what still needs each old one. Empty without keys.
          type: array
          items:
            type: object
            required: [name, text]
            properties:
              name: {type: string, enum: [encryption, rotation, key, warning]}
              text: {type: string}
        hosts: {type: array, items: {$ref: "#/components/schemas/HostRow"}}
        accounts: {type: array, items: {$ref: "#/components/schemas/AccountRow"}}

    Finding:
      type: object
      required: [severity, check, subject, problem, remedy, hosts, accounts]
      properties:
        severity: {type: string, enum: [notice, warning, critical]}
        check: {type: string, description: The stable name of its kind. The sentences may change.}
        subject: {type: string}
        problem: {type: string}
        remedy: {type: string}
        hosts: {$ref: "#/components/schemas/Texts"}
        accounts: {$ref: "#/components/schemas/Texts"}
        caused_by_tenant:
          description: >-
            The account's own data or clients cause it. It is then a notice, except in the
            diagnosis of that account.
          type: boolean

    HostRow:
      type: object
      required: [name, state, region, version, client_urls, placed, loaded, connections]
      properties:
        name: {type: string}
        state: {type: string, enum: [up, drained, suspected, leaving, down, silent]}
        region: {type: string}
        is_observer: {type: boolean}
        journal_distance_seconds: {$ref: "#/components/schemas/Distance"}
        version: {type: string}
        client_urls: {$ref: "#/components/schemas/Texts"}
        placed: {type: integer, description: The active accounts that belong on it.}
        loaded: {type: [integer, "null"], description: Null unless it has answered.}
        connections: {type: [integer, "null"]}

    AccountRow:
      type: object
      required: [name, state, verdict, hosts, quota_bytes, use]
      properties:
        name: {$ref: "#/components/schemas/Name"}
        state: {$ref: "#/components/schemas/AccountState"}
        verdict: {$ref: "#/components/schemas/Verdict"}
        hosts: {$ref: "#/components/schemas/Texts"}
        regions: {$ref: "#/components/schemas/Regions"}
        quota_bytes: {type: integer}
        use:
          description: Null unless a host serves it. The counts begin when a host loads it.
          type: [object, "null"]
          required: [size_bytes, keys, revision, connections, watchers, requests, errors,
                     delayed_requests, delay_seconds, archive_lag_seconds]
          properties:
            size_bytes: {type: integer}
            keys: {type: integer}
            revision: {type: integer}
            connections: {type: integer}
            watchers: {type: integer}
            requests: {type: integer}
            errors: {type: integer}
            delayed_requests: {type: integer}
            delay_seconds: {type: number}
            archive_lag_seconds: {type: [number, "null"]}
