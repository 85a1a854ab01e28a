# node.go fills in the variables.
scope: ${SCOPE}
name: ${NAME}

etcd3:
  hosts: ${STORE}

restapi:
  listen: ${API}
  connect_address: ${API}

bootstrap:
  dcs:
    # Only loop_wait decides how long a switchover takes.
    loop_wait: 1
    ttl: ${TTL}
    retry_timeout: ${RETRY_TIMEOUT}
    # A standby that lacks writes must be promoted too.
    maximum_lag_on_failover: 1073741824
  initdb: [no-sync, {auth: trust}, {encoding: UTF8}, {locale: C}]

postgresql:
  listen: ${DATABASE}
  connect_address: ${REPLICATION}
  bin_dir: ${PROGRAMS}
  data_dir: ${DIR}/data
  pgpass: ${DIR}/pgpass
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator}
  basebackup: [no-sync, {checkpoint: fast}]
  parameters:
    unix_socket_directories: ${DIR}
    shared_buffers: 32MB
    # A server that is killed leaves nothing in /dev/shm.
    dynamic_shared_memory_type: mmap
    # A standby otherwise waits five seconds before it turns to the new primary.
    wal_retrieve_retry_interval: 200ms

watchdog:
  mode: "off"
