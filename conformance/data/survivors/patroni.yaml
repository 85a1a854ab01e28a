# patroni.go fills in the variables.
scope: survivors
name: only

etcd3:
  hosts: ${STORE}
  # Patroni would otherwise turn to the addresses in the member list.
  use_proxies: true

restapi:
  listen: ${API}
  connect_address: ${API}

bootstrap:
  dcs:
    ttl: 30
    loop_wait: 1
    retry_timeout: 10
  initdb: [no-sync, {auth: trust}, {encoding: UTF8}, {locale: C}]

postgresql:
  listen: ${DATABASE}
  connect_address: ${DATABASE}
  bin_dir: ${PROGRAMS}
  data_dir: ${DIR}/data
  pgpass: ${DIR}/pgpass
  authentication:
    superuser: {username: postgres}
    replication: {username: replicator}
  parameters:
    unix_socket_directories: ${DIR}
    shared_buffers: 16MB
    dynamic_shared_memory_type: mmap

watchdog:
  mode: "off"
