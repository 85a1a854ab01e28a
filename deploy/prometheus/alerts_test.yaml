# For `promtool test rules`: every alert fires for the member or account "bad", and none for "good".
rule_files: [alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'up{job="meridian",instance="good"}', values: 1x130}
      - {series: 'up{job="meridian",instance="bad"}', values: 0+0x130}
      - {series: 'meridian_findings{job="meridian",instance="good",check="backup",severity="notice"}', values: 1x130}
      - {series: 'meridian_findings{job="meridian",instance="good",check="starting",severity="critical"}', values: 1x130}
      - {series: 'meridian_findings{job="meridian",instance="bad",check="database",severity="critical"}', values: 1x130}
      - {series: 'meridian_findings{job="meridian",instance="bad",check="certificate",severity="warning"}', values: 1x130}
      - {series: 'etcd_server_has_leader{job="meridian",instance="good"}', values: 1x130}
      - {series: 'etcd_server_has_leader{job="meridian",instance="bad"}', values: 0+0x130}
      - {series: 'etcd_debugging_server_alarms{job="meridian",instance="good"}', values: 0+0x130}
      - {series: 'etcd_debugging_server_alarms{job="meridian",instance="bad"}', values: 1x130}
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="meridian",instance="good"}', values: 70x130}
      - {series: 'etcd_mvcc_db_total_size_in_use_in_bytes{job="meridian",instance="bad"}', values: 90x130}
      - {series: 'etcd_server_quota_backend_bytes{job="meridian",instance="good"}', values: 100x130}
      - {series: 'etcd_server_quota_backend_bytes{job="meridian",instance="bad"}', values: 100x130}
      - {series: 'meridian_journal_append_duration_seconds_bucket{job="meridian",instance="good",le="0.25"}', values: 0+9x130}
      - {series: 'meridian_journal_append_duration_seconds_bucket{job="meridian",instance="bad",le="0.25"}', values: 0+0x130}
      - {series: 'meridian_journal_append_duration_seconds_bucket{job="meridian",instance="good",le="1"}', values: 0+9x130}
      - {series: 'meridian_journal_append_duration_seconds_bucket{job="meridian",instance="bad",le="1"}', values: 0+9x130}
      - {series: 'meridian_journal_append_duration_seconds_bucket{job="meridian",instance="good",le="+Inf"}', values: 0+9x130}
      - {series: 'meridian_journal_append_duration_seconds_bucket{job="meridian",instance="bad",le="+Inf"}', values: 0+9x130}
      - {series: 'etcd_server_proposals_failed_total{job="meridian",instance="good"}', values: 9x130}
      - {series: 'etcd_server_proposals_failed_total{job="meridian",instance="bad"}', values: 0+1x130}
      - {series: 'meridian_journal_body_bytes_total{job="meridian",instance="good"}', values: 0+9000000x130}
      - {series: 'meridian_journal_body_bytes_total{job="meridian",instance="bad"}', values: 0+9000000x130}
      - {series: 'meridian_checkpoint_bytes{job="meridian",instance="good"}', values: 1000x130}
      - {series: 'meridian_checkpoint_bytes{job="meridian",instance="bad"}', values: 1000x130}
      - {series: 'meridian_checkpoint_time_seconds{job="meridian",instance="good"}', values: 0+60x130}
      - {series: 'meridian_checkpoint_time_seconds{job="meridian",instance="bad"}', values: 0+0x130}
      - {series: 'process_open_fds{job="meridian",instance="good"}', values: 70x130}
      - {series: 'process_open_fds{job="meridian",instance="bad"}', values: 90x130}
      - {series: 'process_max_fds{job="meridian",instance="good"}', values: 100x130}
      - {series: 'process_max_fds{job="meridian",instance="bad"}', values: 100x130}
      - {series: 'etcd_debugging_mvcc_slow_watcher_total{job="meridian",instance="good"}', values: 0+0x130}
      - {series: 'etcd_debugging_mvcc_slow_watcher_total{job="meridian",instance="bad"}', values: 1x130}
      - {series: 'etcd_network_active_peers{job="meridian",instance="good"}', values: 2x130}
      - {series: 'etcd_network_active_peers{job="meridian",instance="bad"}', values: 1x130}
      - {series: 'meridian_members{job="meridian",instance="good"}', values: 3x130}
      - {series: 'meridian_members{job="meridian",instance="bad"}', values: 3x130}
      - {series: 'meridian_member_role{job="meridian",instance="good",role="leader"}', values: 1x130}
      - {series: 'meridian_member_role{job="meridian",instance="bad",role="leader"}', values: 1x130}
      - {series: 'meridian_member_lag_seconds{job="meridian",instance="good"}', values: 0.1x130}
      - {series: 'meridian_member_lag_seconds{job="meridian",instance="bad"}', values: 9x130}
      - {series: 'etcd_server_leader_changes_seen_total{job="meridian",instance="good"}', values: 9x130}
      - {series: 'etcd_server_leader_changes_seen_total{job="meridian",instance="bad"}', values: 0+1x130}
      - {series: 'meridian_postgres_weakened_total{job="meridian",instance="good"}', values: 1x130}
      - {series: 'meridian_postgres_weakened_total{job="meridian",instance="bad"}', values: 0+1x130}
      - {series: 'meridian_postgres_doubts_total{job="meridian",instance="good"}', values: 0+0x130}
      - {series: 'meridian_postgres_doubts_total{job="meridian",instance="bad"}', values: 0+0x130}
      - {series: 'meridian_cosmos_throttled_seconds_total{job="meridian",instance="good"}', values: 0+1x130}
      - {series: 'meridian_cosmos_throttled_seconds_total{job="meridian",instance="bad"}', values: 0+30x130}
      - {series: 'meridian_archive_lag_seconds{job="meridian",instance="good"}', values: 1x130}
      - {series: 'meridian_archive_lag_seconds{job="meridian",instance="bad"}', values: 90x130}
      - {series: 'meridian_archive_failures_total{job="meridian",instance="good"}', values: 1x130}
      - {series: 'meridian_archive_failures_total{job="meridian",instance="bad"}', values: 0+1x130}
      - {series: 'meridian_archive_proof_time_seconds{job="meridian",instance="good"}', values: 0+60x130}
      - {series: 'meridian_archive_proof_time_seconds{job="meridian",instance="bad"}', values: 0+0x130}
      - {series: 'meridian_archive_proof_interval_seconds{job="meridian",instance="good"}', values: 600x130}
      - {series: 'meridian_archive_proof_interval_seconds{job="meridian",instance="bad"}', values: 600x130}
      - {series: 'meridian_archive_proof_failures_total{job="meridian",instance="good"}', values: 1x130}
      - {series: 'meridian_archive_proof_failures_total{job="meridian",instance="bad"}', values: 0+1x130}
      - {series: 'etcd_server_is_leader{job="meridian",instance="good"}', values: 1x130}
      - {series: 'etcd_server_is_leader{job="meridian",instance="bad"}', values: 1x130}
    promql_expr_test:
      - expr: count by (instance) (ALERTS{alertstate="firing"})
        eval_time: 2h
        exp_samples: [{labels: '{instance="bad"}', value: 20}]
  # The host "away" has lost its database, which is one alert and not one for each account.
  - interval: 1m
    input_series:
      - {series: 'meridian_host_ready{job="meridian",instance="host"}', values: 1x30}
      - {series: 'meridian_host_ready{job="meridian",instance="away"}', values: 0+0x30}
      - {series: 'meridian_account_state{job="meridian",instance="away",account="other",state="failed"}', values: 1x30}
      - {series: 'meridian_account_state{job="meridian",instance="host",account="good",state="serving"}', values: 1x30}
      - {series: 'meridian_account_state{job="meridian",instance="host",account="good",state="failed"}', values: _x28 1 stale}
      - {series: 'meridian_account_state{job="meridian",instance="host",account="bad",state="failed"}', values: 1x27 stale 1 1}
      - {series: 'meridian_account_findings{job="meridian",instance="host",account="good",check="history",severity="warning"}', values: 1x30}
      - {series: 'meridian_account_findings{job="meridian",instance="host",account="bad",check="quota",severity="critical"}', values: 1x30}
      - {series: 'meridian_account_size_bytes{job="meridian",instance="host",account="good"}', values: 70x30}
      - {series: 'meridian_account_size_bytes{job="meridian",instance="host",account="bad"}', values: 90x30}
      - {series: 'meridian_account_quota_bytes{job="meridian",instance="host",account="good"}', values: 100x30}
      - {series: 'meridian_account_quota_bytes{job="meridian",instance="host",account="bad"}', values: 100x30}
      - {series: 'meridian_account_delay_seconds_total{job="meridian",instance="host",account="good"}', values: 0+6x30}
      - {series: 'meridian_account_delay_seconds_total{job="meridian",instance="host",account="bad"}', values: 0+600x30}
    promql_expr_test:
      - expr: count by (instance, account) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{instance="away"}', value: 1}
          - {labels: '{instance="host",account="bad"}', value: 4}
      # Of these, only the failure is the operator's.
      - expr: count by (alertname) (ALERTS{alertstate="firing", account="bad", severity!="info"})
        eval_time: 30m
        exp_samples: [{labels: '{alertname="MeridianAccountFailed"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'meridian_account_findings{job="meridian",instance="host",account="rotating",check="trusted-certificate",severity="notice"}', values: 1x30}
      - {series: 'meridian_account_findings{job="meridian",instance="host",account="soon",check="client-certificate",severity="warning"}', values: 1x30}
      - {series: 'meridian_account_refused_connections_total{job="meridian",instance="host",account="good",reason="revoked"}', values: 0+1x30}
      - {series: 'meridian_account_refused_connections_total{job="meridian",instance="host",account="late",reason="expired"}', values: 0+1x30}
    promql_expr_test:
      - expr: count by (alertname, account) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="MeridianAccountCertificateExpires",account="soon"}', value: 1}
          - {labels: '{alertname="MeridianAccountCertificateExpired",account="late"}', value: 1}
          - {labels: '{alertname="MeridianTrustedCertificateExpires",account="rotating"}', value: 1}
