# Prometheus alerts for Meridian. Replace job="meridian" by the name of your scrape job.
groups:
  - name: meridian
    rules:
      - alert: MeridianDown
        expr: up{job="meridian"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "The last line of its log says why the process ended."
      # The member's own diagnosis, which `meridian status`, doctor and the dashboard show too.
      - alert: MeridianCritical
        expr: meridian_findings{job="meridian", severity="critical", check!="starting"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has the critical finding {{ $labels.check }}"
          description: "`meridian doctor` on that member, or with --admin on that host, gives the cause and the remedy."
      - alert: MeridianWarning
        expr: meridian_findings{job="meridian", severity="warning"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has the warning {{ $labels.check }}"
          description: "`meridian doctor` on that member, or with --admin on that host, gives the cause and the remedy."
      # Nothing tells whether a client still depends on such a certificate, so this pages nobody.
      - alert: MeridianTrustedCertificateExpires
        expr: >-
          meridian_findings{job="meridian", check="certificate", severity="notice"} > 0
          or meridian_account_findings{job="meridian", check="trusted-certificate", severity="notice"} > 0
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "one of several certificates that {{ or $labels.account $labels.instance }} trusts expires soon"
          description: "`meridian doctor` names it. Replace the certificates that depend on it, and then remove it."
      # Single series.
      - alert: MeridianNoLeader
        expr: etcd_server_has_leader{job="meridian"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no leader: no writes, no linearizable reads"
          description: "Check that this member reaches the journal's database; its log has the error. If it is still starting, /readyz says what it waits for."
      - alert: MeridianAlarm
        expr: etcd_debugging_server_alarms{job="meridian"} > 0
        labels: {severity: critical}
        annotations:
          summary: "alarm {{ $labels.alarm_type }} is raised on {{ $labels.instance }}"
          description: "NOSPACE: raise --quota-backend-bytes, delete keys, or free the journal's disk; it ends by itself. CORRUPT: the member's log says what to do."
      - alert: MeridianWritesRefused
        expr: meridian_writes_refused{job="meridian", reason!="quota"} > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses writes that add data; reason: {{ $labels.reason }}"
          description: "/readyz?verbose has the remedy. Writes return by themselves once there is room."
      - alert: MeridianQuotaNearlyUsed
        expr: etcd_mvcc_db_total_size_in_use_in_bytes{job="meridian"} / (etcd_server_quota_backend_bytes{job="meridian"} > 0) > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota"
          description: "Compact history (--auto-compaction-retention), delete keys, or raise the quota and the machine's memory."
      - alert: MeridianSlowAppends
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(meridian_journal_append_duration_seconds_bucket{job="meridian"}[5m]))) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "appends of {{ $labels.instance }} take {{ $value | humanizeDuration }} at p99"
          description: "The disk or the database is slow."
      - alert: MeridianRequestsFail
        expr: increase(etcd_server_proposals_failed_total{job="meridian"}[15m]) > 5
        labels: {severity: warning}
        annotations:
          summary: "writes through {{ $labels.instance }} get no answer from the journal"
          description: "Check the disk, or the database and the network to it."
      - alert: MeridianNoCheckpoint
        expr: >-
          increase(meridian_journal_body_bytes_total{job="meridian"}[1h]) > 4 * clamp_min(meridian_checkpoint_bytes{job="meridian"}, 67108864)
          and time() - meridian_checkpoint_time_seconds{job="meridian"} > 3600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} writes no checkpoints: its journal grows"
          description: "Look for 'checkpoint failed' in its log; mostly a full disk."
      - alert: MeridianFileDescriptors
        expr: process_open_fds{job="meridian"} / process_max_fds{job="meridian"} > 0.8
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors"
          description: "Raise LimitNOFILE."
      - alert: MeridianWatchersBehind
        expr: etcd_debugging_mvcc_slow_watcher_total{job="meridian"} > 0
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "{{ $value }} watchers of {{ $labels.instance }} do not keep up"
          description: "A client reads more slowly than others write."
      # Several members.
      - alert: MeridianMemberMissing
        expr: >-
          sum by (instance) (etcd_network_active_peers{job="meridian"}) < on (instance) meridian_members{job="meridian"} - 1
          and on (instance) meridian_member_role{job="meridian", role="leader"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "only {{ $value }} other members are connected to the leader {{ $labels.instance }}"
          description: "Start the missing member, or remove it from the cluster."
      - alert: MeridianMemberLag
        expr: meridian_member_lag_seconds{job="meridian"} > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has entries {{ $value | humanizeDuration }} after the leader"
          description: "Its watches and linearizable reads are that late. Check its processor load, and its network to the leader."
      - alert: MeridianLeaderChanges
        expr: increase(etcd_server_leader_changes_seen_total{job="meridian"}[15m]) >= 4
        labels: {severity: warning}
        annotations:
          summary: "the leader changed {{ $value }} times within 15 minutes"
          description: "Overloaded machines or lost packets; raise --election-timeout."
      - alert: MeridianDatabaseNotSynchronous
        expr: increase(meridian_postgres_weakened_total{job="meridian"}[15m]) + increase(meridian_postgres_doubts_total{job="meridian"}[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "PostgreSQL did not wait for its standbys"
          description: "Check the standbys and synchronous_standby_names."
      - alert: MeridianThrottled
        expr: rate(meridian_cosmos_throttled_seconds_total{job="meridian"}[5m]) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} waits for request units"
          description: "Buy more throughput for the container in Azure Cosmos DB."
      - alert: MeridianArchiveLag
        expr: meridian_archive_lag_seconds{job="meridian"} > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the backup is {{ $value }} seconds behind"
          description: "The log of {{ $labels.instance }} has the cause. The journal grows until the archive works again."
      - alert: MeridianArchiveFailing
        expr: increase(meridian_archive_failures_total{job="meridian"}[15m]) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps failing to write or expire backups"
          description: "Check its log, its permissions and the room in the archive."
      - alert: MeridianArchiveUnproven
        expr: >-
          time() - meridian_archive_proof_time_seconds{job="meridian"} > 2 * (meridian_archive_proof_interval_seconds > 0)
          and on (job, instance) etcd_server_is_leader == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "no backup has been restored and compared for two intervals"
          description: "The log of {{ $labels.instance }} has the cause. Test the archive with `meridian backup verify`."
      - alert: MeridianArchiveProofFailed
        expr: increase(meridian_archive_proof_failures_total{job="meridian"}[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "a restore test of the newest backup has failed"
          description: "The log of {{ $labels.instance }} has the cause. `meridian backup verify` names damaged objects."
      # The hosts of a service. The two rules for findings above apply to them too.
      - alert: MeridianHostNotReady
        expr: meridian_host_ready{job="meridian"} == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "the host {{ $labels.instance }} is not ready"
          description: "`meridian doctor --admin URL` at that host gives the cause and the remedy."
      # An account is loading during each new attempt, and all of them fail on a host that is not ready.
      - alert: MeridianAccountFailed
        expr: >-
          max_over_time(meridian_account_state{job="meridian", state="failed"}[2m]) > 0
          unless on (instance) meridian_host_ready{job="meridian"} == 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "the account {{ $labels.account }} has failed on {{ $labels.instance }}"
          description: "`meridian doctor --admin URL --account {{ $labels.account }}` gives the reason."
      # The operator usually issues these certificates, and nothing renews them.
      - alert: MeridianAccountCertificateExpires
        expr: meridian_account_findings{job="meridian", check=~"client-certificate|trusted-certificate", severity=~"warning|critical"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "a certificate of the account {{ $labels.account }} expires soon"
          description: "`meridian account show {{ $labels.account }}` names it. `meridian account credentials` issues a new one."
      - alert: MeridianAccountCertificateExpired
        expr: meridian_account_refused_connections_total{job="meridian", reason="expired"} > 0
        labels: {severity: warning}
        annotations:
          summary: "clients of the account {{ $labels.account }} are refused, because their certificate has expired"
          description: "`meridian account show {{ $labels.account }}` names it. `meridian account credentials` issues a new one."
      # What a tenant can cause by itself pages no operator. Route these by `account` to the tenant.
      - alert: MeridianAccountCritical
        expr: meridian_account_findings{job="meridian", severity="critical"} > 0
        for: 1m
        labels: {severity: info}
        annotations:
          summary: "the account {{ $labels.account }} has the critical finding {{ $labels.check }}"
          description: "`meridian account show {{ $labels.account }}` gives the cause and the remedy."
      - alert: MeridianAccountQuotaNearlyUsed
        expr: meridian_account_size_bytes{job="meridian"} / meridian_account_quota_bytes{job="meridian"} > 0.8
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "the account {{ $labels.account }} uses {{ $value | humanizePercentage }} of its quota"
          description: "Raise `quota` or shorten `retention.history` in its document, or delete keys."
      - alert: MeridianAccountThrottled
        expr: rate(meridian_account_delay_seconds_total{job="meridian"}[5m]) > 1
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "on average, {{ $value | humanize }} requests of the account {{ $labels.account }} wait for its share"
          description: "Raise `throughput` in its document, add a host, or slow its clients."
