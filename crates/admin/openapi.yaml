# Served as /openapi.json. Generated from src/routes.rs and the types that it names, by
# `UPDATE=1 cargo test -p admin openapi_yaml`.
components:
  responses:
    Error:
      content:
        "application/json":
          schema:
            $ref: "#/components/schemas/Error"
      description: "A refusal or a failure."
  schemas:
    Account:
      description: "An account with its state and use. It has no secret."
      properties:
        backend:
          default: null
          description: "The backend that has its journal."
          type: ["string","null"]
        created:
          description: "When it was created."
          format: "date-time"
          type: "string"
        document:
          $ref: "#/components/schemas/Document"
          description: "What is declared."
        endpoints:
          $ref: "#/components/schemas/Texts"
          description: "Where its clients connect."
        erase_at:
          description: "If it is deleted, until when it can be brought back, at least."
          format: "date-time"
          type: ["string","null"]
        followers:
          additionalProperties:
            $ref: "#/components/schemas/Resident"
          default: {}
          description: "Its warm followers on further hosts, by the host's name."
          type: "object"
        id:
          description: "Names its journal, archive and folders."
          type: "string"
        is_encrypted:
          description: "It has an encryption key."
          type: "boolean"
        is_rotating:
          description: "The certificates that were issued before the last rotation are still trusted."
          type: "boolean"
        jobs:
          default: []
          description: "Its jobs that run or are overdue."
          items:
            $ref: "#/components/schemas/JobView"
          type: "array"
        last_size:
          default: null
          description: "As a host has last published it, which is all that is known while it is not loaded."
          properties:
            keys:
              description: "The number of keys."
              format: "int64"
              minimum: 0
              type: "integer"
            size_bytes:
              description: "What counts against the quota."
              format: "int64"
              minimum: 0
              type: "integer"
          required: ["size_bytes","keys"]
          type: ["object","null"]
        members:
          additionalProperties:
            $ref: "#/components/schemas/Resident"
          description: "Its member on each host that has one."
          type: "object"
        moving_to:
          default: null
          description: "The backend to which it is moving."
          type: ["string","null"]
        name:
          $ref: "#/components/schemas/Name"
          description: "Its name."
        placement:
          $ref: "#/components/schemas/Texts"
          description: "The hosts that are meant to run it, the first choice first."
        preferred_endpoints:
          $ref: "#/components/schemas/Texts"
          default: []
          description: "The URLs of the hosts that keep it in memory for the clients that enter there."
        regions:
          $ref: "#/components/schemas/Regions"
          default: []
          description: "The regions that it declares, and then any others in which it runs."
        signer:
          default: null
          description: "Stands for the CA that signs now. It changes when a rotation begins, when all certificates are revoked, and with the CAs of the hosts, so whoever holds credentials should then get new ones."
          type: ["string","null"]
        state:
          $ref: "#/components/schemas/AccountState"
          description: "Its state in one word."
        warnings:
          $ref: "#/components/schemas/Texts"
          description: "Why this may be incomplete or out of date, and what holds up its erasure or its move. After a change that takes access away, also each host that has not confirmed it."
      required: ["name","id","state","document","created","erase_at","endpoints","is_encrypted","is_rotating","placement","members","warnings"]
      type: "object"
    AccountList:
      description: "All accounts of the service."
      properties:
        accounts:
          description: "In the order of their names."
          items:
            $ref: "#/components/schemas/Account"
          type: "array"
        silent_hosts:
          additionalProperties:
            type: "string"
          description: "The hosts that have not said what they have loaded, each with the reason."
          type: "object"
        warnings:
          $ref: "#/components/schemas/Texts"
          description: "Why the list may be incomplete or out of date."
      required: ["accounts","silent_hosts","warnings"]
      type: "object"
    AccountRow:
      description: "An account at a glance."
      properties:
        hosts:
          $ref: "#/components/schemas/Texts"
          description: "The hosts on which it is placed."
        name:
          $ref: "#/components/schemas/Name"
          description: "Its name."
        quota_bytes:
          description: "As declared."
          format: "int64"
          minimum: 0
          type: "integer"
        regions:
          $ref: "#/components/schemas/Regions"
          default: []
          description: "The regions that it declares, and then any others in which it runs."
        state:
          $ref: "#/components/schemas/AccountState"
          description: "Its state in one word."
        use:
          description: "`null` unless a host serves it now."
          properties:
            archive_lag_seconds:
              description: "The age of the oldest write that the archive lacks; `null` unless this member archives."
              format: "double"
              type: ["number","null"]
            connections:
              description: "The open connections of clients."
              format: "int64"
              minimum: 0
              type: "integer"
            delay_seconds:
              description: "The sum of those waits."
              format: "double"
              type: "number"
            delayed_requests:
              description: "The requests that have waited for their share."
              format: "int64"
              minimum: 0
              type: "integer"
            errors:
              description: "The calls that could not be served."
              format: "int64"
              minimum: 0
              type: "integer"
            keys:
              description: "The number of keys."
              format: "int64"
              minimum: 0
              type: "integer"
            requests:
              description: "The calls that have begun."
              format: "int64"
              minimum: 0
              type: "integer"
            revision:
              description: "The present revision."
              format: "int64"
              type: "integer"
            size_bytes:
              description: "What counts against the quota."
              format: "int64"
              minimum: 0
              type: "integer"
            watchers:
              description: "The open watchers."
              format: "int64"
              minimum: 0
              type: "integer"
          required: ["size_bytes","keys","revision","connections","watchers","requests","errors","delayed_requests","delay_seconds","archive_lag_seconds"]
          type: ["object","null"]
        verdict:
          $ref: "#/components/schemas/Verdict"
          description: "That of its own findings, and of the critical ones of its hosts and the database."
      required: ["name","state","verdict","hosts","quota_bytes","use"]
      type: "object"
    AccountState:
      description: "The state of an account, from its record and from what the hosts report.\n\n- `new`: No client has connected yet, so it has no store.\n- `unloaded`: No host has it in memory. The next client makes one load it.\n- `loading`: A host is starting its member.\n- `waiting`: No host admits it yet: none has the room, or it is suspected of having ended hosts.\n- `serving`: A host serves it.\n- `leaderless`: Only observers are known to serve it, so it takes no writes.\n- `failed`: Its member has stopped or could not start, or its store is missing.\n- `unplaced`: No host of its regions runs.\n- `suspended`: The operator has closed it to all clients.\n- `filling`: Its store is being filled from an archive or a snapshot.\n- `deleted`: It can be brought back.\n- `erasing`: Its data is being removed.\n- `unknown`: Its host has not answered, or a later release has named a state."
      enum: ["new","unloaded","loading","waiting","serving","leaderless","failed","unplaced","suspended","filling","deleted","erasing","unknown"]
      type: "string"
    ArchivedState:
      description: "A state of the account."
      properties:
        revision:
          description: "Its revision."
          format: "int64"
          type: "integer"
        time:
          description: "When the account got it."
          format: "date-time"
          type: "string"
      required: ["time","revision"]
      type: "object"
    "ArchivedState2":
      description: "A state that was found in an archive."
      properties:
        revision:
          description: "Its revision."
          format: "int64"
          type: "integer"
        time:
          description: "The time of its last entry, in RFC 3339."
          format: "date-time"
          type: "string"
        timeline:
          description: "Its timeline in the archive."
          format: "int64"
          minimum: 0
          type: "integer"
      required: ["revision","time","timeline"]
      type: "object"
    Authority:
      description: "The CAs of the service, which sign the certificates of its hosts."
      properties:
        ca:
          description: "What clients must trust, in PEM. During a rotation these are two CAs."
          type: "string"
        is_internal:
          description: "The hosts show clients the operator's `--cert-file`, so only the hosts use these CAs."
          type: "boolean"
        rotation:
          anyOf:
            - description: "The steps of a rotation.\n\n- `begin`: Make a new CA, and trust both.\n- `switch`: Sign with the new one. Every client must trust it by now.\n- `finish`: Forget the old one.\n- `cancel`: Go back to the old one, and forget the new."
              enum: ["begin","switch","finish","cancel"]
              type: "string"
            - type: "null"
          description: "The last step of the rotation that is under way; `null` if there is none."
      required: ["ca","rotation","is_internal"]
      type: "object"
    BackendList:
      description: "The backends of the service, and what is moving between them."
      properties:
        backends:
          description: "In the order of their names."
          items:
            description: "One backend."
            properties:
              accounts:
                description: "The number of accounts whose journals it has."
                format: "int64"
                minimum: 0
                type: "integer"
              capacity_bytes:
                description: "Up to this it takes accounts that name no backend."
                format: "int64"
                minimum: 0
                type: ["integer","null"]
              hosts:
                additionalProperties:
                  type: "string"
                default: {}
                description: "The address that each host has last recorded for it, also one that is down. Releases before 0.2.0 do not tell it."
                type: "object"
              journal:
                description: "Its address without parameters; `null` if the host that was asked lacks it."
                type: ["string","null"]
              leftovers:
                description: "The accounts that are elsewhere, and have left a journal or an unfinished copy in it."
                items:
                  type: "string"
                type: "array"
              name:
                description: "Its name; `default` has the catalogue."
                type: "string"
              outages:
                additionalProperties:
                  type: "string"
                description: "The hosts for which it does not answer, each with the reason."
                type: "object"
              used_bytes:
                description: "What they count as against its capacity."
                format: "int64"
                minimum: 0
                type: "integer"
            required: ["name","journal","accounts","used_bytes","leftovers","capacity_bytes","outages"]
            type: "object"
          type: "array"
        moves:
          description: "The stores that hosts are copying now, or have failed to move."
          items:
            description: "The move of one store."
            properties:
              account:
                description: "The account; `null` for the catalogue."
                type: ["string","null"]
              done_bytes:
                description: "The bytes that are copied."
                format: "int64"
                minimum: 0
                type: "integer"
              obstacle:
                description: "What holds it up. The hosts go on trying."
                type: ["string","null"]
              total_bytes:
                description: "Their total; 0 if it is not known."
                format: "int64"
                minimum: 0
                type: "integer"
            required: ["account","done_bytes","total_bytes","obstacle"]
            type: "object"
          type: "array"
        relocation:
          description: "The move of the default backend, while it is under way."
          properties:
            moved:
              description: "The accounts that are there."
              format: "int64"
              minimum: 0
              type: "integer"
            remaining:
              description: "Those that have yet to go. The catalogue follows the last."
              format: "int64"
              minimum: 0
              type: "integer"
            to:
              description: "The target, without parameters."
              type: "string"
          required: ["to","moved","remaining"]
          type: ["object","null"]
        warnings:
          $ref: "#/components/schemas/Texts"
          description: "Why this may be incomplete or out of date."
      required: ["backends","relocation","moves","warnings"]
      type: "object"
    Backups:
      description: "What the archive has of an account."
      properties:
        has_archive:
          description: "False if the service has no archive. The lists are then empty."
          type: "boolean"
        rollbacks:
          description: "The rollbacks and restores that the archive can still undo, the newest first."
          items:
            description: "A rollback or a restore."
            properties:
              finish:
                description: "For such a caller, the command that writes the keys that are not back yet."
                type: ["string","null"]
              from_revision:
                description: "The revision that the account has left."
                format: "int64"
                type: "integer"
              is_partial:
                description: "Only some keys went back."
                type: "boolean"
              time:
                description: "When it happened."
                format: "date-time"
                type: "string"
              to:
                anyOf:
                  - $ref: "#/components/schemas/ArchivedState"
                  - type: "null"
                description: "The state that it went to. Only the host that did the rollback knows it, until it stops."
              undo:
                description: "The command that undoes the newest one, for a caller who may roll the account back."
                type: ["string","null"]
            required: ["time","from_revision","to","is_partial","undo","finish"]
            type: "object"
          type: "array"
        timelines:
          description: "The periods that can be restored, the newest first."
          items:
            description: "The part of a timeline that can be restored."
            properties:
              checkpoints:
                description: "The number of its checkpoints."
                format: "int64"
                minimum: 0
                type: "integer"
              end:
                $ref: "#/components/schemas/ArchivedState"
                description: "The newest state."
              id:
                description: "The number of the timeline."
                format: "int64"
                minimum: 0
                type: "integer"
              start:
                $ref: "#/components/schemas/ArchivedState"
                description: "The oldest state."
            required: ["id","start","end","checkpoints"]
            type: "object"
          type: "array"
      required: ["has_archive","timelines","rollbacks"]
      type: "object"
    Changes:
      description: "All that differs between two states: the numbers of keys, in all and by prefix, and those of leases, users and roles. Its JSON is the field `changes` of commands and answers."
      properties:
        added:
          description: "Those that only the new state has."
          format: "int64"
          minimum: 0
          type: "integer"
        authentication_after:
          description: "It is on in the new one."
          type: "boolean"
        authentication_before:
          description: "Authentication is on in the old state."
          type: "boolean"
        changed:
          description: "Those that it has with another content. For a key, that is its value and its lease."
          format: "int64"
          minimum: 0
          type: "integer"
        leases:
          $ref: "#/components/schemas/Counts"
          description: "A lease that both states have is changed if its time to live differs."
        prefixes:
          description: "Of the keys below each of the first thousand prefixes, in their order."
          items:
            description: "The changes of the keys below one prefix, such as `/registry/pods/`."
            properties:
              added:
                description: "Those that only the new state has."
                format: "int64"
                minimum: 0
                type: "integer"
              changed:
                description: "Those that it has with another content. For a key, that is its value and its lease."
                format: "int64"
                minimum: 0
                type: "integer"
              prefix:
                description: "Bytes that are not UTF-8 are replaced."
                type: "string"
              removed:
                description: "Those that it lacks."
                format: "int64"
                minimum: 0
                type: "integer"
            required: ["prefix","added","changed","removed"]
            type: "object"
          type: "array"
        removed:
          description: "Those that it lacks."
          format: "int64"
          minimum: 0
          type: "integer"
        roles:
          $ref: "#/components/schemas/Counts"
          description: "A role is changed if its permissions differ."
        users:
          $ref: "#/components/schemas/Counts"
          description: "A user is changed if its password or its roles differ."
      required: ["added","changed","removed","prefixes"]
      type: "object"
    Counts:
      description: "Numbers of keys, leases, users or roles."
      properties:
        added:
          description: "Those that only the new state has."
          format: "int64"
          minimum: 0
          type: "integer"
        changed:
          description: "Those that it has with another content. For a key, that is its value and its lease."
          format: "int64"
          minimum: 0
          type: "integer"
        removed:
          description: "Those that it lacks."
          format: "int64"
          minimum: 0
          type: "integer"
      required: ["added","changed","removed"]
      type: "object"
    Credentials:
      description: "What a client needs to connect to an account."
      properties:
        ca:
          description: "The CA of the hosts, in PEM; `null` if they have the operator's `--cert-file`."
          type: ["string","null"]
        certificate:
          description: "The client's certificate, in PEM."
          type: "string"
        endpoints:
          $ref: "#/components/schemas/Texts"
          description: "Where to connect."
        expires:
          description: "When the certificate expires."
          format: "date-time"
          type: "string"
        key:
          description: "Its private key, in PEM. The service keeps no copy."
          type: "string"
        serial:
          default: ""
          description: "Its serial number, by which it can be revoked."
          type: "string"
        user:
          description: "The certificate's common name."
          type: "string"
      required: ["user","expires","endpoints","ca","certificate","key"]
      type: "object"
    Diagnosis:
      description: "What is wrong with a service, and its hosts and accounts at a glance."
      properties:
        accounts:
          description: "In the order of their names."
          items:
            $ref: "#/components/schemas/AccountRow"
          type: "array"
        backend:
          description: "`null` while that host has not opened the catalogue."
          properties:
            archive:
              description: "The URL of `--archive`."
              type: ["string","null"]
            is_encrypted:
              description: "The host has an `--encryption-config`."
              type: "boolean"
            journal:
              description: "\"file\", \"PostgreSQL\", \"Cosmos DB\" or \"bucket\"."
              enum: ["file","PostgreSQL","Cosmos DB","bucket"]
              type: "string"
            place:
              description: "A directory, or a URL without credentials."
              type: "string"
          required: ["journal","place","archive","is_encrypted"]
          type: ["object","null"]
        encryption:
          default: []
          description: "The state of the service's keys, as that host has found it. Empty without encryption."
          items:
            description: "One line about encryption, as the status of a single server has it."
            properties:
              name:
                description: "`encryption`, `rotation`, `key` or `warning`."
                enum: ["encryption","rotation","key","warning"]
                type: "string"
              text:
                description: "For people."
                type: "string"
            required: ["name","text"]
            type: "object"
          type: "array"
        examined_by:
          description: "The host that was asked, and has asked the others."
          type: "string"
        findings:
          description: "The most urgent comes first."
          items:
            $ref: "#/components/schemas/Finding"
          type: "array"
        hosts:
          description: "In the order of their names."
          items:
            $ref: "#/components/schemas/HostRow"
          type: "array"
        is_limited:
          default: false
          description: "The caller may look only at some accounts, so all that concerns the hosts is left empty."
          type: "boolean"
        jobs:
          default: []
          description: "The jobs that run, and then those that are overdue."
          items:
            $ref: "#/components/schemas/JobView"
          type: "array"
        ready:
          description: "True if that host's `/readyz` would answer 200."
          type: "boolean"
        verdict:
          $ref: "#/components/schemas/Verdict"
          description: "That of the worst finding."
      required: ["verdict","examined_by","ready","findings","backend","hosts","accounts"]
      type: "object"
    Distance:
      description: "The round trip to the journal. Null if it is not known, as with a single host."
      format: "double"
      type: ["number","null"]
    Document:
      additionalProperties: false
      description: "What an operator declares. In an answer, every field is filled in, except clients.of, clients.passwords, memory, backend, gather_writes, archive_lag, protected and limited_ca if they are not set, and clients.unrestricted."
      properties:
        archive_lag:
          description: "From 1s to 30s. By default the hosts' --archive-lag."
          type: ["string","null"]
        backend:
          description: "The backend in which it is to be. Without one, it stays where it is, and a new account goes where there is room."
          type: ["string","null"]
        clients:
          additionalProperties: false
          description: "The clients that are trusted beside those with issued credentials."
          properties:
            ca:
              description: "One or more CAs in PEM."
              type: ["string","null"]
            certificates:
              description: "Single client certificates in PEM."
              items:
                type: "string"
              maxItems: 2
              type: "array"
            names:
              description: "The common names that certificates from the CA may have. Without the field, any. An empty list, or the removal of the field, is refused if it would newly admit any."
              items:
                type: "string"
              maxItems: 64
              type: "array"
            of:
              description: "Another account, which must exist, whose clients may use this one too."
              type: ["string","null"]
            passwords:
              description: "A client needs no certificate if it connects to the account's host name and logs in as one of its users."
              type: "boolean"
            unrestricted:
              description: "Confirms that every certificate of the CA is admitted. It is not stored."
              type: "boolean"
          type: "object"
        copies:
          default: 1
          description: "In each region."
          maximum: 9
          minimum: 1
          type: "integer"
        gather_writes:
          description: "From 0 to 1s. By default the hosts' --gather-writes."
          type: ["string","null"]
        limited_ca:
          description: "A CA that this document adds counts as declared by a limited administrator."
          type: "boolean"
        memory:
          description: "From 1MiB. By default a quarter of a host."
          type: ["string","null"]
        name:
          $ref: "#/components/schemas/Name"
        protected:
          default: false
          description: "The account cannot be deleted."
          type: "boolean"
        quota:
          default: "2GiB"
          description: "A size from 64KiB to 100TiB."
          type: "string"
        regions:
          description: "It runs in each of these. With none, on any hosts near the journal."
          items:
            type: "string"
          maxItems: 16
          type: "array"
        retention:
          additionalProperties: false
          description: "Durations with the units s, m, h and d."
          properties:
            backup:
              description: "Null is the hosts' --archive-retention."
              type: ["string","null"]
            deleted:
              default: "7d"
              type: "string"
            history:
              default: "1h"
              description: "With 0 only clients compact."
              type: "string"
          type: "object"
        throughput:
          additionalProperties: false
          description: "In small requests a second."
          properties:
            ceiling:
              maximum: 100000000
              minimum: 1
              type: ["integer","null"]
            floor:
              default: 100
              maximum: 100000000
              minimum: 0
              type: "integer"
          type: "object"
      required: ["name"]
      type: "object"
    Error:
      description: "A refusal or a failure. Its JSON is the body of every answer that is no success."
      properties:
        account:
          description: "The account whose document is refused, if the request had documents."
          type: "string"
        code:
          description: "For programs.\n\n- `invalid`: The request is wrong in itself.\n- `forbidden`: The caller lacks the right, or the request may have come from a web page.\n- `not_found`: There is no such route, account or host.\n- `wrong_method`: The path has no such method.\n- `conflict`: The request does not fit the present state of the service.\n- `too_large`: The body is above the limit.\n- `wrong_content_type`: The body is not declared as JSON.\n- `unavailable`: The catalogue or a host does not answer. A change may have been made all the same.\n- `internal`: A fault of the host, or a code of a later release."
          enum: ["invalid","forbidden","not_found","wrong_method","conflict","too_large","wrong_content_type","unavailable","internal"]
          type: "string"
        error:
          description: "For people: what failed, the cause and the remedy."
          type: "string"
      required: ["code","error"]
      type: "object"
    Finding:
      description: "One problem of a server or of a service, where several hosts or accounts may share it."
      properties:
        accounts:
          description: "All accounts that have it."
          items:
            type: "string"
          type: "array"
        caused_by_tenant:
          default: false
          description: "The account's own data or clients cause it. It is then a notice, except in the diagnosis of that account."
          type: "boolean"
        check:
          description: "The code of the rule that has found it. It is stable, while the sentences may change."
          type: "string"
        hosts:
          description: "All hosts that have it."
          items:
            type: "string"
          type: "array"
        problem:
          description: "What is wrong."
          type: "string"
        remedy:
          description: "What to do. It is empty if `problem` says that too."
          type: "string"
        severity:
          description: "`notice`, `warning` or `critical`."
          enum: ["notice","warning","critical"]
          type: "string"
        subject:
          description: "What it is about, for people. In a service it names the first few hosts and accounts."
          type: "string"
        subject_kind:
          default: "unstated"
          description: "`cluster`, `database`, `member`, `file`, `client`, or `other`, as for a whole host or account."
          type: "string"
        subject_name:
          default: ""
          description: "The name of the member, the flag of the file, or the subject of the client's certificate."
          type: "string"
      required: ["severity","check","subject","problem","remedy","hosts","accounts"]
      type: "object"
    HostList:
      description: "All hosts that the catalogue knows."
      properties:
        hosts:
          description: "In the order of their names."
          items:
            description: "A host with its load."
            properties:
              client_urls:
                $ref: "#/components/schemas/Texts"
                description: "Where clients reach it."
              commit:
                default: null
                description: "The commit that its program is built from. Releases before 0.2.0 do not tell it."
                type: ["string","null"]
              connections:
                description: "The connections of those members' clients."
                format: "int64"
                minimum: 0
                type: ["integer","null"]
              is_drained:
                description: "It is to have no accounts."
                type: "boolean"
              is_observer:
                default: false
                description: "Its members never lead."
                type: "boolean"
              journal_distance_seconds:
                $ref: "#/components/schemas/Distance"
                default: null
                description: "Its round trip to the journal; `null` if it has not answered, or is the only host."
              level:
                default: null
                description: "The highest level that it can apply. A host on files has none, and one that is down may not."
                format: "int64"
                minimum: 0
                type: ["integer","null"]
              loaded:
                description: "The number of members that run on it; `null` if it is down or silent."
                format: "int64"
                minimum: 0
                type: ["integer","null"]
              name:
                description: "Its name."
                type: "string"
              peer_url:
                description: "Where other hosts reach it."
                type: "string"
              placed:
                description: "The number of accounts that it is meant to run, loaded or not."
                format: "int64"
                minimum: 0
                type: "integer"
              presence:
                description: "Whether it runs."
                enum: ["up","suspected","leaving","down"]
                type: "string"
              region:
                description: "Empty if it has none."
                type: "string"
              silence:
                description: "Why it has not said what it has loaded, although it is not down."
                type: ["string","null"]
              version:
                description: "The version of its program."
                type: "string"
            required: ["name","presence","is_drained","region","version","client_urls","peer_url","placed","loaded","connections","silence"]
            type: "object"
          type: "array"
        warnings:
          $ref: "#/components/schemas/Texts"
          description: "Why the list may be out of date."
      required: ["hosts","warnings"]
      type: "object"
    HostRow:
      description: "A host at a glance."
      properties:
        client_urls:
          $ref: "#/components/schemas/Texts"
          description: "Where clients reach it."
        connections:
          description: "The connections of their clients; `null` unless it has answered."
          format: "int64"
          minimum: 0
          type: ["integer","null"]
        is_observer:
          default: false
          description: "Its members never lead."
          type: "boolean"
        journal_distance_seconds:
          $ref: "#/components/schemas/Distance"
          default: null
          description: "Its round trip to the journal; `null` if it has not answered, or is the only host."
        loaded:
          description: "The accounts that it has in memory; `null` unless it has answered."
          format: "int64"
          minimum: 0
          type: ["integer","null"]
        memory:
          default: null
          description: "The memory of its accounts; `null` unless it has answered."
          properties:
            claimed_bytes:
              description: "What they have claimed or reserved, within 2 % of the room; `null` without a limit."
              format: "int64"
              minimum: 0
              type: ["integer","null"]
            is_crowded:
              description: "So much is claimed that the host has the finding `host-memory`."
              type: "boolean"
            room_bytes:
              description: "The most that they may claim; `null` without a limit."
              format: "int64"
              minimum: 0
              type: ["integer","null"]
            used_bytes:
              description: "What the data and the clients of its accounts take now."
              format: "int64"
              minimum: 0
              type: "integer"
          required: ["used_bytes","room_bytes","claimed_bytes","is_crowded"]
          type: ["object","null"]
        name:
          description: "Its `--name`."
          type: "string"
        placed:
          description: "The active accounts that are placed on it."
          format: "int64"
          minimum: 0
          type: "integer"
        region:
          description: "Empty if it has none."
          type: "string"
        state:
          description: "`up`, `drained`, `suspected`, `leaving`, `down`, or `silent` if it should answer and does not."
          enum: ["up","drained","suspected","leaving","down","silent"]
          type: "string"
        version:
          description: "Its release."
          type: "string"
      required: ["name","state","region","version","client_urls","placed","loaded","connections"]
      type: "object"
    Import:
      description: "What a new account has got from a snapshot."
      properties:
        name:
          description: "The account's name."
          type: "string"
        revision:
          description: "The revision at which the account goes on. Everything before it is compacted."
          format: "int64"
          type: "integer"
        snapshot_revision:
          description: "The revision of the snapshot."
          format: "int64"
          type: "integer"
        warnings:
          $ref: "#/components/schemas/Texts"
          description: "Reasons to check the result."
      required: ["name","snapshot_revision","revision","warnings"]
      type: "object"
    JobView:
      description: "Work that a host is doing, or is late with."
      properties:
        account:
          description: "The account; `null` for the catalogue."
          type: ["string","null"]
        done_bytes:
          description: "The bytes of that step that are done."
          format: "int64"
          minimum: 0
          type: "integer"
        host:
          description: "The host that owes it."
          type: "string"
        obstacle:
          description: "Why its last attempt has failed, or what it waits for."
          type: ["string","null"]
        overdue:
          description: "It has failed, or has been due for longer than a host in good order needs."
          type: "boolean"
        seconds:
          description: "For how long it has been due."
          format: "int64"
          minimum: 0
          type: "integer"
        step:
          description: "What it does now; `null` while it waits."
          type: ["string","null"]
        task:
          description: "Such as `backup`, `restore_test`, `expiry`, `erasure`, `move` or `restore`. Later releases may add more."
          type: "string"
        total_bytes:
          description: "Their total; 0 if it is not known."
          format: "int64"
          minimum: 0
          type: "integer"
      required: ["account","host","task","seconds","overdue","step","done_bytes","total_bytes","obstacle"]
      type: "object"
    Lag:
      description: "How much later than the leader a write is there. Null if it is not known."
      format: "double"
      type: ["number","null"]
    Moment:
      additionalProperties: false
      description: "Chooses a state in an account's archive. With neither a time nor a revision it is the latest."
      properties:
        revision:
          default: null
          description: "A revision of the account."
          format: "int64"
          minimum: 1
          type: ["integer","null"]
        time:
          default: null
          description: "In RFC 3339, or an age such as `5m ago`."
          type: ["string","null"]
        timeline:
          default: null
          description: "Needed only if several timelines have that state."
          format: "int64"
          minimum: 1
          type: ["integer","null"]
      type: "object"
    MoveRequest:
      additionalProperties: false
      description: "Asks for a move of the default backend."
      properties:
        target_lost:
          description: "Gives up the target of the move that is under way. The accounts that had arrived there are stopped until they are restored. Refused if that target answers and still has the move."
          type: "boolean"
        to:
          description: "The new backend, as `--journal` names it. Its files and variables are those of the hosts."
          type: "string"
      required: ["to"]
      type: "object"
    Name:
      description: "The name of an account, which is a DNS label in lower case."
      pattern: "^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$"
      type: "string"
    PeriodRecord:
      description: "One day or month."
      properties:
        availability:
          description: "The share of the recorded time in which it could, from 0 to 1."
          format: "double"
          type: "number"
        backup_age_seconds:
          description: "The longest that a write waited for the archive. Null without an archive, or without use."
          format: "double"
          type: ["number","null"]
        errors:
          description: "The calls that failed through no fault of the request."
          format: "int64"
          minimum: 0
          type: "integer"
        period:
          description: "As 2026-03-01 or 2026-03."
          type: "string"
        "read_p99_seconds":
          description: "99 % of its successful reads took at most this. Null without reads."
          format: "double"
          type: ["number","null"]
        reads:
          description: "The successful reads among them."
          format: "int64"
          minimum: 0
          type: "integer"
        received_bytes:
          description: "The size of the messages from its clients."
          format: "int64"
          minimum: 0
          type: "integer"
        recorded_seconds:
          description: "The part of it in which the account existed, and a record was kept."
          format: "double"
          type: "number"
        requests:
          description: "All calls. A stream counts once."
          format: "int64"
          minimum: 0
          type: "integer"
        sent_bytes:
          description: "The size of the messages to them."
          format: "int64"
          minimum: 0
          type: "integer"
        unavailable_seconds:
          description: "The part of that in which it could not be served."
          format: "double"
          type: "number"
        "write_p99_seconds":
          description: "The same for writes."
          format: "double"
          type: ["number","null"]
        writes:
          description: "The successful writes."
          format: "int64"
          minimum: 0
          type: "integer"
      required: ["period","recorded_seconds","unavailable_seconds","availability","read_p99_seconds","write_p99_seconds","backup_age_seconds","requests","reads","writes","errors","received_bytes","sent_bytes"]
      type: "object"
    Plan:
      description: "What documents change, or would change."
      properties:
        accounts:
          description: "One for each document, in their order."
          items:
            description: "What one document changes."
            properties:
              action:
                description: "What happens to it.\n\n- `create`: The account is new.\n- `change`: It gets other settings.\n- `keep`: It is as the document says."
                enum: ["create","change","keep"]
                type: "string"
              changes:
                description: "For a new account, where it differs from the defaults."
                items:
                  description: "One field that gets another value. The values are for people to read."
                  properties:
                    field:
                      description: "Such as `retention.history`."
                      type: "string"
                    from:
                      description: "The value before."
                      type: "string"
                    to:
                      description: "The value afterwards."
                      type: "string"
                  required: ["field","from","to"]
                  type: "object"
                type: "array"
              name:
                $ref: "#/components/schemas/Name"
                description: "The account's name."
            required: ["name","action","changes"]
            type: "object"
          type: "array"
        dry_run:
          description: "Nothing was changed."
          type: "boolean"
        warnings:
          $ref: "#/components/schemas/Texts"
          description: "What is accepted, but has no effect in this service as it is now, and each host that has not confirmed a change of clients."
      required: ["dry_run","accounts","warnings"]
      type: "object"
    Regions:
      description: "The regions that an account declares, and then any others in which it runs."
      items:
        description: "An account in one region."
        properties:
          has_leader:
            description: "The member that leads is there."
            type: "boolean"
          hosts:
            $ref: "#/components/schemas/Texts"
            description: "The hosts there that are meant to run the account, or still do."
          journal_distance_seconds:
            $ref: "#/components/schemas/Distance"
            description: "The round trip from the nearest of those hosts to the journal."
          lag_seconds:
            $ref: "#/components/schemas/Lag"
            description: "How much later than the leader the slowest member there has a write."
          name:
            description: "The `--region` of its hosts."
            type: "string"
          state:
            description: "Its state in one word.\n\n- `serving`: A copy serves.\n- `copying`: A copy is loading. Another region serves the clients meanwhile, if one can.\n- `draining`: The account no longer belongs there, and its copies are handing over their clients.\n- `unloaded`: No host there has it in memory, because it has no clients.\n- `no_host`: No host there runs and takes accounts.\n- `failed`: Its copy has stopped or could not start.\n- `unknown`: Its host has not answered, or a later release has named a state."
            enum: ["serving","copying","draining","unloaded","no_host","failed","unknown"]
            type: "string"
        required: ["name","state","hosts","has_leader","journal_distance_seconds","lag_seconds"]
        type: "object"
      type: "array"
    Resident:
      description: "The member of one account on one host."
      properties:
        connections:
          description: "The open connections of clients."
          format: "int64"
          minimum: 0
          type: "integer"
        failure:
          description: "Why it has failed."
          type: ["string","null"]
        id:
          description: "The account's id."
          type: "string"
        is_spare:
          default: false
          description: "It is a warm follower, which its host keeps only while it has memory to spare."
          type: "boolean"
        memory:
          default: null
          description: "Known only while it serves."
          properties:
            client_bytes:
              description: "That of its connections, calls and watchers."
              format: "int64"
              minimum: 0
              type: "integer"
            client_limit_bytes:
              description: "The most that these may take; `null` without a limit."
              format: "int64"
              minimum: 0
              type: ["integer","null"]
            data_bytes:
              description: "That of its keys, leases, users and roles."
              format: "int64"
              minimum: 0
              type: "integer"
            data_limit_bytes:
              description: "The most that these may take; `null` without a limit."
              format: "int64"
              minimum: 0
              type: ["integer","null"]
            refusals:
              description: "How often one of those has been refused."
              format: "int64"
              minimum: 0
              type: "integer"
          required: ["data_bytes","data_limit_bytes","client_bytes","client_limit_bytes","refusals"]
          type: ["object","null"]
        name:
          description: "The account's name; empty if its record has gone."
          type: "string"
        obstacle:
          default: null
          description: "Why it is not admitted yet, in the state `loading`, or lacks its backend, in `serving`."
          type: ["string","null"]
        state:
          description: "What the member does.\n\n- `loading`: It is starting.\n- `serving`: It serves.\n- `leaving`: It is stopping in order.\n- `failed`: It has stopped by itself, or could not start."
          enum: ["loading","serving","leaving","failed"]
          type: "string"
        store:
          description: "Known only while it serves."
          properties:
            alarms:
              description: "`NOSPACE` and `CORRUPT`, as etcd calls them."
              items:
                enum: ["NOSPACE","CORRUPT"]
                type: "string"
              type: "array"
            backup:
              description: "Known only to the leader, and only if the service has an archive."
              properties:
                failure:
                  description: "The last failure, unless something was uploaded after it."
                  type: ["string","null"]
                lag_seconds:
                  description: "The age of the oldest write that the archive lacks."
                  format: "double"
                  type: "number"
                revision:
                  description: "The newest revision that can be restored."
                  format: "int64"
                  type: "integer"
              required: ["revision","lag_seconds","failure"]
              type: ["object","null"]
            is_leader:
              description: "This member leads."
              type: "boolean"
            keys:
              description: "The number of keys."
              format: "int64"
              minimum: 0
              type: "integer"
            lag_seconds:
              $ref: "#/components/schemas/Lag"
              default: null
              description: "How much later than the leader it has a write; `null` if it is the only member."
            revision:
              description: "The newest revision."
              format: "int64"
              type: "integer"
            size_bytes:
              description: "The size that counts against the quota."
              format: "int64"
              minimum: 0
              type: "integer"
            spending:
              default: null
              description: "Known only in Azure Cosmos DB."
              properties:
                request_units:
                  description: "What the backend has charged for them."
                  format: "double"
                  type: "number"
                request_units_per_second:
                  description: "The mean of the last nine seconds."
                  format: "double"
                  type: "number"
                requests:
                  description: "The requests for the account's journal and checkpoints."
                  format: "int64"
                  minimum: 0
                  type: "integer"
              required: ["requests","request_units","request_units_per_second"]
              type: ["object","null"]
          required: ["is_leader","revision","keys","size_bytes","alarms","backup"]
          type: ["object","null"]
        throttling:
          description: "The delays since it was loaded."
          properties:
            delay_seconds:
              description: "The sum of those waits."
              format: "double"
              type: "number"
            delayed:
              description: "The number of waits that have ended."
              format: "int64"
              minimum: 0
              type: "integer"
            refused:
              description: "The requests that were refused because too many waited."
              format: "int64"
              minimum: 0
              type: "integer"
            waiting:
              description: "The requests and responses that wait now."
              format: "int64"
              minimum: 0
              type: "integer"
          required: ["delayed","delay_seconds","waiting","refused"]
          type: "object"
      required: ["id","name","state","failure","connections","store","throttling"]
      type: "object"
    Rollback:
      description: "The answer to a rollback or its preview. It has the fields of `meridian rollback -w json`."
      properties:
        changes:
          $ref: "#/components/schemas/Changes"
          description: "What going back does."
        from_revision:
          description: "The revision of the account that the earlier state was compared with."
          format: "int64"
          type: "integer"
        revision:
          description: "The revision at which the account goes on."
          format: "int64"
          type: "integer"
        rolled_back:
          description: "False for a dry run."
          type: "boolean"
        serves:
          description: "The account has been loaded again, and serves the new timeline."
          type: "boolean"
        to:
          $ref: "#/components/schemas/ArchivedState2"
          description: "The earlier state."
        undo_revision:
          description: "Its last revision before. A rollback to that undoes this one."
          format: "int64"
          type: "integer"
        warnings:
          $ref: "#/components/schemas/Texts"
          description: "Reasons to check the result."
      required: ["rolled_back","from_revision","to","changes","warnings"]
      type: "object"
    ServiceRecord:
      description: "The service that an account has had. Each list has the latest first."
      properties:
        days:
          description: "The last 35 days, in UTC."
          items:
            $ref: "#/components/schemas/PeriodRecord"
          type: "array"
        months:
          description: "The last 13 months."
          items:
            $ref: "#/components/schemas/PeriodRecord"
          type: "array"
        outages:
          description: "The last 50 outages."
          items:
            description: "A time in which the account could not be served."
            properties:
              seconds:
                description: "How long it lasted, or has so far."
                format: "double"
                type: "number"
              start:
                description: "When it began."
                format: "date-time"
                type: "string"
            required: ["start","seconds"]
            type: "object"
          type: "array"
      required: ["days","months","outages"]
      type: "object"
    Texts:
      items:
        type: "string"
      type: "array"
    Verdict:
      description: "The condition of a store or a service. Its number is the value of `meridian_verdict`.\n\n- `healthy`: There are notices at most.\n- `warning`: There is a warning.\n- `critical`: There is a critical finding."
      enum: ["healthy","warning","critical"]
      type: "string"
  securitySchemes:
    clientCertificate:
      description: "A certificate from a CA of the host's --admin-trusted-ca-file."
      type: "mutualTLS"
info:
  description: "Manages the accounts and hosts of a service. Every host serves the same API. POST and PUT need the header \"Content-Type: application/json\", also without a body, unless they take a file. Requests from browsers are refused. Later releases may add fields to answers."
  license:
    identifier: "Apache-2.0"
    name: "Apache-2.0"
  title: "Meridian admin API"
  version: "that of the program"
openapi: "3.1.0"
paths:
  "/openapi.json":
    get:
      operationId: "describeApi"
      responses:
        "200":
          content:
            "application/json":
              schema:
                description: "An object whose fields are not described here."
                type: "object"
          description: "An OpenAPI document."
        default:
          $ref: "#/components/responses/Error"
      summary: "This description"
  "/v1/accounts":
    get:
      description: "It loads no account."
      operationId: "listAccounts"
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/AccountList"
          description: "The accounts."
        default:
          $ref: "#/components/responses/Error"
      summary: "All accounts, with their state and use"
    post:
      operationId: "createAccount"
      parameters:
        - description: "Check and plan, but change nothing."
          in: "query"
          name: "dry_run"
          schema:
            default: false
            type: "boolean"
        - description: "The account takes no client until it is given a snapshot."
          in: "query"
          name: "filling"
          schema:
            default: false
            type: "boolean"
      requestBody:
        content:
          "application/json":
            schema:
              $ref: "#/components/schemas/Document"
        required: true
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Plan"
          description: "What was changed, or would be. The status 201 says that the account is new."
        "201":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Plan"
          description: "What was changed, or would be. The status 201 says that the account is new."
        default:
          $ref: "#/components/responses/Error"
      summary: "Create an account, unless its name is taken"
  "/v1/accounts/{name}":
    delete:
      description: "Idempotent. The account is gone once GET answers 404. A protected one gets 409."
      operationId: "deleteAccount"
      parameters:
        - description: "Begin to erase it now. That cannot be undone."
          in: "query"
          name: "erase"
          schema:
            default: false
            type: "boolean"
        - description: "Change nothing and answer 404, unless the account exists and has this id."
          in: "query"
          name: "id"
          schema:
            pattern: "^[0-9a-f]{16}$"
            type: "string"
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Account"
          description: "The account as it is now."
        default:
          $ref: "#/components/responses/Error"
      summary: "Stop serving an account, and erase it after its retention"
    get:
      description: "It does not load the account."
      operationId: "showAccount"
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Account"
          description: "The account as it is now."
        default:
          $ref: "#/components/responses/Error"
      summary: "One account, with its state and use"
    parameters:
      - in: "path"
        name: "name"
        required: true
        schema:
          $ref: "#/components/schemas/Name"
    patch:
      description: "The body is merged into the document as in RFC 7386: a list is replaced whole, and null stands for the default."
      operationId: "patchAccount"
      parameters:
        - description: "Check and plan, but change nothing."
          in: "query"
          name: "dry_run"
          schema:
            default: false
            type: "boolean"
      requestBody:
        content:
          "application/json":
            schema:
              description: "An object whose fields are not described here."
              type: "object"
        required: true
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Plan"
          description: "What was changed, or would be."
        default:
          $ref: "#/components/responses/Error"
      summary: "Change some fields of an account's document"
    put:
      description: "Idempotent. A field that the document leaves out gets its default."
      operationId: "putAccount"
      parameters:
        - description: "Check and plan, but change nothing."
          in: "query"
          name: "dry_run"
          schema:
            default: false
            type: "boolean"
        - description: "Change nothing and answer 404, unless the account exists and has this id."
          in: "query"
          name: "id"
          schema:
            pattern: "^[0-9a-f]{16}$"
            type: "string"
      requestBody:
        content:
          "application/json":
            schema:
              $ref: "#/components/schemas/Document"
        required: true
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Plan"
          description: "What was changed, or would be. The status 201 says that the account is new."
        "201":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Plan"
          description: "What was changed, or would be. The status 201 says that the account is new."
        default:
          $ref: "#/components/responses/Error"
      summary: "Create an account, or replace its document"
  "/v1/accounts/{name}/backups":
    get:
      description: "It does not load the account, but each request lists its archive."
      operationId: "showBackups"
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Backups"
          description: "What the archive has."
        default:
          $ref: "#/components/responses/Error"
      summary: "The periods to which an account can go back, and its rollbacks"
    parameters:
      - in: "path"
        name: "name"
        required: true
        schema:
          $ref: "#/components/schemas/Name"
  "/v1/accounts/{name}/branch":
    parameters:
      - in: "path"
        name: "name"
        required: true
        schema:
          $ref: "#/components/schemas/Name"
    post:
      description: "Answers when the work is done, which goes on even if the client leaves. The same request finishes a branch that a host's stop has interrupted."
      operationId: "branchAccount"
      parameters:
        - description: "Check and plan, but change nothing."
          in: "query"
          name: "dry_run"
          schema:
            default: false
            type: "boolean"
      requestBody:
        content:
          "application/json":
            schema:
              additionalProperties: false
              description: "The body of a branch."
              properties:
                at:
                  $ref: "#/components/schemas/Moment"
                  default:
                    revision: null
                    time: null
                    timeline: null
                  description: "The state to copy. By default, everything that was acknowledged before the request."
                name:
                  $ref: "#/components/schemas/Name"
                  description: "The name of the new account."
              required: ["name"]
              type: "object"
        required: true
      responses:
        "200":
          content:
            "application/json":
              schema:
                description: "The answer to a branch."
                properties:
                  at:
                    $ref: "#/components/schemas/ArchivedState2"
                    description: "The state that it begins with."
                  changes:
                    $ref: "#/components/schemas/Changes"
                    description: "In the answer to a dry run, what the new account would have."
                  name:
                    description: "The new account."
                    type: "string"
                  source:
                    description: "The account that it is a copy of."
                    type: "string"
                  warnings:
                    $ref: "#/components/schemas/Texts"
                    description: "Reasons to check the result."
                required: ["name","source","at","warnings"]
                type: "object"
          description: "The new account serves."
        default:
          $ref: "#/components/responses/Error"
      summary: "Make a new account from a present or earlier state of this one"
  "/v1/accounts/{name}/credentials":
    parameters:
      - in: "path"
        name: "name"
        required: true
        schema:
          $ref: "#/components/schemas/Name"
    post:
      operationId: "issueCredentials"
      parameters:
        - description: "Change nothing and answer 404, unless the account exists and has this id."
          in: "query"
          name: "id"
          schema:
            pattern: "^[0-9a-f]{16}$"
            type: "string"
      requestBody:
        content:
          "application/json":
            schema:
              additionalProperties: false
              description: "Asks for a client certificate."
              properties:
                rotate:
                  default: false
                  description: "Sign with a new CA, and go on trusting the old one until it is revoked."
                  type: "boolean"
                user:
                  default: "root"
                  description: "The certificate's common name; by default `root`. If it is empty, the client has to log in."
                  type: ["string","null"]
                valid_for:
                  default: "365d"
                  description: "A duration with a unit; by default a year."
                  type: ["string","null"]
              type: "object"
        required: false
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Credentials"
          description: "The credentials. The service keeps no copy of the key."
        default:
          $ref: "#/components/responses/Error"
      summary: "Issue a client certificate with a new key"
  "/v1/accounts/{name}/progress":
    get:
      description: "For a branch, the name is that of the new account, which need not exist yet."
      operationId: "showProgress"
      responses:
        "200":
          content:
            "application/json":
              schema:
                description: "The answer to a question for progress."
                properties:
                  job:
                    description: "`null` if no rollback, branch or restore writes to the account."
                    properties:
                      done_bytes:
                        description: "The bytes of that step that are done."
                        format: "int64"
                        minimum: 0
                        type: "integer"
                      host:
                        description: "The host that does it."
                        type: "string"
                      step:
                        description: "What it does now.\n\n- `waiting`: It waits for the account to be loaded or stopped, or for its archive to catch up.\n- `reading`: It reads the archive.\n- `writing`: It stores the state.\n- `loading`: It loads the account."
                        enum: ["waiting","reading","writing","loading"]
                        type: "string"
                      total_bytes:
                        description: "Their total; 0 if it is not known."
                        format: "int64"
                        minimum: 0
                        type: "integer"
                    required: ["host","step","done_bytes","total_bytes"]
                    type: ["object","null"]
                  keeps_lost_entries:
                    default: false
                    description: "The host that answers may have entries of the account that the database has lost."
                    type: "boolean"
                required: ["job"]
                type: "object"
          description: "The job is null if there is none."
        default:
          $ref: "#/components/responses/Error"
      summary: "The rollback, branch or restore that writes to an account"
    parameters:
      - in: "path"
        name: "name"
        required: true
        schema:
          $ref: "#/components/schemas/Name"
  "/v1/accounts/{name}/record":
    get:
      description: "It does not load the account. What other hosts have seen of it in the last five minutes may be missing."
      operationId: "showServiceRecord"
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/ServiceRecord"
          description: "The record."
        default:
          $ref: "#/components/responses/Error"
      summary: "An account's availability, latency and use by day and month"
    parameters:
      - in: "path"
        name: "name"
        required: true
        schema:
          $ref: "#/components/schemas/Name"
  "/v1/accounts/{name}/restore":
    parameters:
      - in: "path"
        name: "name"
        required: true
        schema:
          $ref: "#/components/schemas/Name"
    post:
      description: "Answers when the work is done, which goes on even if the client leaves. An account that serves is left as it is."
      operationId: "restoreAccount"
      parameters:
        - description: "Check and plan, but change nothing."
          in: "query"
          name: "dry_run"
          schema:
            default: false
            type: "boolean"
      requestBody:
        content:
          "application/json":
            schema:
              additionalProperties: false
              description: "The body of a restore."
              properties:
                at:
                  $ref: "#/components/schemas/Moment"
                  default:
                    revision: null
                    time: null
                    timeline: null
                  description: "A state of the archive to go on with. By default, the newest state of the journal, the host or the archive."
                discard_journal:
                  default: false
                  description: "Gives up the journal without reading it."
                  type: "boolean"
              type: "object"
        required: false
      responses:
        "200":
          content:
            "application/json":
              schema:
                description: "The answer to a restore."
                oneOf:
                  - description: "Nothing, because it serves."
                    properties:
                      outcome:
                        const: "serves"
                        type: "string"
                    required: ["outcome"]
                    type: "object"
                  - description: "Nothing, because it has never been used."
                    properties:
                      outcome:
                        const: "unused"
                        type: "string"
                    required: ["outcome"]
                    type: "object"
                  - description: "Nothing, because its file journal has all that its archive has."
                    properties:
                      outcome:
                        const: "whole"
                        type: "string"
                    required: ["outcome"]
                    type: "object"
                  - description: "Nothing, because of a dry run. It would begin a new timeline."
                    properties:
                      from:
                        description: "The place whose state it would go on with.\n\n- `journal`: What the journal still has.\n- `host`: The state that the account's host has saved.\n- `archive`: The archive."
                        enum: ["journal","host","archive"]
                        type: "string"
                      kept_revision:
                        description: "The revision of that state."
                        format: "int64"
                        type: "integer"
                      outcome:
                        const: "planned"
                        type: "string"
                    required: ["outcome","from","kept_revision"]
                    type: "object"
                  - description: "It has begun a new timeline."
                    properties:
                      from:
                        description: "The place whose state it goes on with.\n\n- `journal`: What the journal still has.\n- `host`: The state that the account's host has saved.\n- `archive`: The archive."
                        enum: ["journal","host","archive"]
                        type: "string"
                      kept_revision:
                        description: "The revision of that state."
                        format: "int64"
                        type: "integer"
                      outcome:
                        const: "restored"
                        type: "string"
                      revision:
                        description: "The revision at which it goes on."
                        format: "int64"
                        type: "integer"
                    required: ["outcome","from","kept_revision","revision"]
                    type: "object"
                properties:
                  changes:
                    $ref: "#/components/schemas/Changes"
                    description: "What a restore does or would do to the state in the journal."
                  name:
                    description: "The account."
                    type: "string"
                  warnings:
                    $ref: "#/components/schemas/Texts"
                    description: "Reasons to check the result."
                required: ["name","warnings"]
                type: "object"
          description: "What was done."
        default:
          $ref: "#/components/responses/Error"
      summary: "Bring back an account whose journal is lost, is damaged or has lost entries"
  "/v1/accounts/{name}/resume":
    parameters:
      - in: "path"
        name: "name"
        required: true
        schema:
          $ref: "#/components/schemas/Name"
    post:
      operationId: "resumeAccount"
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Account"
          description: "The account as it is now."
        default:
          $ref: "#/components/responses/Error"
      summary: "Let a suspended account take clients again"
  "/v1/accounts/{name}/revoke":
    parameters:
      - in: "path"
        name: "name"
        required: true
        schema:
          $ref: "#/components/schemas/Name"
    post:
      operationId: "revokeCredentials"
      requestBody:
        content:
          "application/json":
            schema:
              additionalProperties: false
              description: "Asks that certificates be no longer trusted. It has exactly one of its fields."
              properties:
                certificate:
                  description: "This one, in PEM and with any intermediate CAs, whoever has issued it."
                  type: ["string","null"]
                issued:
                  anyOf:
                    - description: "A choice among the certificates that the service has issued for an account.\n\n- `old`: Those from before the last rotation.\n- `all`: Every one so far."
                      enum: ["old","all"]
                      type: "string"
                    - type: "null"
                  description: "Many of those that the service has issued."
                serial:
                  description: "The one that the service has issued with this serial number, in hexadecimal digits."
                  type: ["string","null"]
              type: "object"
        required: true
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Account"
          description: "The account as it is now."
        default:
          $ref: "#/components/responses/Error"
      summary: "Stop trusting one certificate, or many that were issued"
  "/v1/accounts/{name}/rollback":
    parameters:
      - in: "path"
        name: "name"
        required: true
        schema:
          $ref: "#/components/schemas/Name"
    post:
      description: "Answers when the work is done, which goes on even if the client leaves. After the status 503 it may be unknown whether the rollback took effect; a dry run then shows whether the revision has jumped."
      operationId: "rollBackAccount"
      parameters:
        - description: "Check and plan, but change nothing."
          in: "query"
          name: "dry_run"
          schema:
            default: false
            type: "boolean"
      requestBody:
        content:
          "application/json":
            schema:
              additionalProperties: false
              description: "The body of a rollback."
              properties:
                namespace:
                  description: "Only this namespace of Kubernetes, with all objects in it."
                  type: ["string","null"]
                prefix:
                  description: "Only the keys that begin with this go back, by ordinary writes. With a namespace, it is the `--etcd-prefix` of its cluster."
                  minLength: 1
                  type: ["string","null"]
                to:
                  $ref: "#/components/schemas/Moment"
                  description: "The state to go back to. It needs a time or a revision."
                unchanged_since:
                  description: "With a prefix or a namespace, keys that have changed after this revision are left alone. Give the `from_revision` of a dry run."
                  format: "int64"
                  type: ["integer","null"]
              required: ["to"]
              type: "object"
        required: true
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Rollback"
          description: "What has changed, or would."
        default:
          $ref: "#/components/responses/Error"
      summary: "Take an account back to an earlier state from its archive"
  "/v1/accounts/{name}/snapshot":
    parameters:
      - in: "path"
        name: "name"
        required: true
        schema:
          $ref: "#/components/schemas/Name"
    post:
      description: "An earlier state, and that of a deleted account, comes from the archive."
      operationId: "exportSnapshot"
      requestBody:
        content:
          "application/json":
            schema:
              $ref: "#/components/schemas/Moment"
        required: false
      responses:
        "200":
          content:
            "application/octet-stream":
              schema:
                format: "binary"
                type: "string"
          description: "An etcd snapshot, which is not encrypted. The header Meridian-Revision has its revision."
        default:
          $ref: "#/components/responses/Error"
      summary: "Get a present or earlier state of an account as a snapshot"
    put:
      description: "The account must have been created with filling=true. The request needs a Content-Length, and answers when the account serves."
      operationId: "importSnapshot"
      requestBody:
        content:
          "application/octet-stream":
            schema:
              format: "binary"
              type: "string"
        required: true
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Import"
          description: "The account serves."
        default:
          $ref: "#/components/responses/Error"
      summary: "Give a new account the state of an etcd snapshot"
  "/v1/accounts/{name}/suspend":
    parameters:
      - in: "path"
        name: "name"
        required: true
        schema:
          $ref: "#/components/schemas/Name"
    post:
      description: "Idempotent. It is no part of the document, so applying that does not end it."
      operationId: "suspendAccount"
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Account"
          description: "The account as it is now."
        default:
          $ref: "#/components/responses/Error"
      summary: "Close an account to all clients, and keep it as it is"
  "/v1/accounts/{name}/undelete":
    parameters:
      - in: "path"
        name: "name"
        required: true
        schema:
          $ref: "#/components/schemas/Name"
    post:
      operationId: "undeleteAccount"
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Account"
          description: "The account as it is now."
        default:
          $ref: "#/components/responses/Error"
      summary: "Bring a deleted account back"
  "/v1/apply":
    post:
      description: "All documents are checked before any is written. Accounts that are not in the list stay as they are. After a failure, the same request does the rest."
      operationId: "apply"
      parameters:
        - description: "Check and plan, but change nothing."
          in: "query"
          name: "dry_run"
          schema:
            default: false
            type: "boolean"
      requestBody:
        content:
          "application/json":
            schema:
              items:
                $ref: "#/components/schemas/Document"
              type: "array"
        required: true
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Plan"
          description: "What was changed, or would be. The status 201 says that the account is new."
        default:
          $ref: "#/components/responses/Error"
      summary: "Create or change many accounts"
  "/v1/authority":
    get:
      operationId: "showAuthority"
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Authority"
          description: "The CAs as they are now."
        default:
          $ref: "#/components/responses/Error"
      summary: "The CAs by which clients verify the hosts"
    post:
      description: "Each step can be repeated. All hosts that are not down must answer."
      operationId: "rotateAuthority"
      requestBody:
        content:
          "application/json":
            schema:
              additionalProperties: false
              description: "Asks for a step in the rotation of the service's CA."
              properties:
                step:
                  description: "The step.\n\n- `begin`: Make a new CA, and trust both.\n- `switch`: Sign with the new one. Every client must trust it by now.\n- `finish`: Forget the old one.\n- `cancel`: Go back to the old one, and forget the new."
                  enum: ["begin","switch","finish","cancel"]
                  type: "string"
              required: ["step"]
              type: "object"
        required: true
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Authority"
          description: "The CAs as they are now."
        default:
          $ref: "#/components/responses/Error"
      summary: "Take one step in the rotation of the service's CA"
  "/v1/backends":
    get:
      operationId: "listBackends"
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/BackendList"
          description: "All backends as they are now."
        default:
          $ref: "#/components/responses/Error"
      summary: "All backends, with their accounts and the moves between them"
  "/v1/backends/host":
    get:
      operationId: "observeBackends"
      responses:
        "200":
          content:
            "application/json":
              schema:
                description: "An object whose fields are not described here."
                type: "object"
          description: "Its fields are private to the hosts."
        default:
          $ref: "#/components/responses/Error"
      summary: "The part of that list which one host gives to another"
  "/v1/backends/{name}/adopt":
    parameters:
      - in: "path"
        name: "name"
        required: true
        schema:
          type: "string"
    post:
      description: "Idempotent. The accounts that were in the former one need a restore."
      operationId: "adoptDatabase"
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/BackendList"
          description: "All backends as they are now."
        default:
          $ref: "#/components/responses/Error"
      summary: "Accept the database that the hosts now have under this name"
  "/v1/diagnosis":
    get:
      description: "It loads no account, and answers also while the database or another host is unavailable."
      operationId: "diagnose"
      parameters:
        - description: "Only this account, and what concerns it."
          in: "query"
          name: "account"
          schema:
            $ref: "#/components/schemas/Name"
        - description: "Only the accounts that the caller may read, and what they depend on."
          in: "query"
          name: "own"
          schema:
            default: false
            type: "boolean"
        - description: "The caller asks every few seconds, so what is known of the database may be older."
          in: "query"
          name: "repeated"
          schema:
            default: false
            type: "boolean"
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/Diagnosis"
          description: "The diagnosis."
        default:
          $ref: "#/components/responses/Error"
      summary: "What is wrong with the service, and its hosts and accounts at a glance"
  "/v1/diagnosis/host":
    get:
      operationId: "observeHost"
      parameters:
        - description: "The caller asks every few seconds, so what is known of the database may be older."
          in: "query"
          name: "repeated"
          schema:
            default: false
            type: "boolean"
      responses:
        "200":
          content:
            "application/json":
              schema:
                description: "An object whose fields are not described here."
                type: "object"
          description: "Its fields are private to the hosts."
        default:
          $ref: "#/components/responses/Error"
      summary: "The part of a diagnosis that one host gives to another"
  "/v1/hosts":
    get:
      operationId: "listHosts"
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/HostList"
          description: "All hosts as they are now."
        default:
          $ref: "#/components/responses/Error"
      summary: "All hosts, with their load"
  "/v1/hosts/{name}":
    delete:
      operationId: "forgetHost"
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/HostList"
          description: "All hosts as they are now."
        default:
          $ref: "#/components/responses/Error"
      summary: "Remove the record of a host that is down"
    parameters:
      - in: "path"
        name: "name"
        required: true
        schema:
          type: "string"
  "/v1/hosts/{name}/drain":
    parameters:
      - in: "path"
        name: "name"
        required: true
        schema:
          type: "string"
    post:
      description: "Idempotent. The host is empty once its \"loaded\" is 0."
      operationId: "drainHost"
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/HostList"
          description: "All hosts as they are now."
        default:
          $ref: "#/components/responses/Error"
      summary: "Begin to move all accounts off a host"
  "/v1/hosts/{name}/undrain":
    parameters:
      - in: "path"
        name: "name"
        required: true
        schema:
          type: "string"
    post:
      operationId: "undrainHost"
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/HostList"
          description: "All hosts as they are now."
        default:
          $ref: "#/components/responses/Error"
      summary: "Let a host take accounts again"
  "/v1/move":
    post:
      description: "Idempotent. The hosts go on by themselves, also after a restart. The move has ended when the list of backends has no relocation."
      operationId: "moveService"
      requestBody:
        content:
          "application/json":
            schema:
              $ref: "#/components/schemas/MoveRequest"
        required: true
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/BackendList"
          description: "All backends as they are now."
        default:
          $ref: "#/components/responses/Error"
      summary: "Begin to move the default backend, with its accounts"
  "/v1/move/prepare":
    post:
      operationId: "prepareMove"
      requestBody:
        content:
          "application/json":
            schema:
              $ref: "#/components/schemas/MoveRequest"
        required: true
      responses:
        "200":
          content:
            "application/json":
              schema:
                description: "An object whose fields are not described here."
                type: "object"
          description: "The host reaches the target."
        default:
          $ref: "#/components/responses/Error"
      summary: "The check that one host asks of another before a move"
  "/v1/record":
    get:
      description: "The seconds are sums over the accounts, so the availability is their mean. An outage is a time in which at least one account could not be served."
      operationId: "showTotalRecord"
      responses:
        "200":
          content:
            "application/json":
              schema:
                $ref: "#/components/schemas/ServiceRecord"
          description: "The record."
        default:
          $ref: "#/components/responses/Error"
      summary: "The service records of all accounts, added up"
  "/v1/residents":
    get:
      operationId: "listResidents"
      parameters:
        - description: "Only this account, and what concerns it."
          in: "query"
          name: "account"
          schema:
            $ref: "#/components/schemas/Name"
      responses:
        "200":
          content:
            "application/json":
              schema:
                description: "What one host has loaded."
                properties:
                  erasures:
                    additionalProperties:
                      type: "string"
                    default: {}
                    description: "By account id, what holds up each of its erasures that has failed or is slow."
                    type: "object"
                  host:
                    description: "The host's name."
                    type: "string"
                  jobs:
                    default: []
                    description: "Its jobs for accounts that run or are overdue."
                    items:
                      $ref: "#/components/schemas/JobView"
                    type: "array"
                  journal_distance_seconds:
                    $ref: "#/components/schemas/Distance"
                    default: null
                    description: "Its round trip to the journal."
                  moves:
                    additionalProperties:
                      type: "string"
                    default: {}
                    description: "By account id, why each of its moves to another backend has failed."
                    type: "object"
                  residents:
                    description: "Its members of accounts. An account whose store is missing counts as one that has failed."
                    items:
                      $ref: "#/components/schemas/Resident"
                    type: "array"
                required: ["host","residents"]
                type: "object"
          description: "What this host has loaded."
        default:
          $ref: "#/components/responses/Error"
      summary: "The members of accounts on the host that is asked"
security:
  - {}
  - clientCertificate: []
servers:
  - url: "http://127.0.0.1:2383"
