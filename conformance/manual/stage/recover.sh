# shellcheck shell=bash
# The hidden steps of the pages on recovery, rollbacks and other incidents that are longer than a
# line or two. A `stage_` function causes the trouble that a section begins with, and a `check_`
# function tests what the page says without showing it.

# shellcheck source-path=SCRIPTDIR source=stage.sh
source "$REPOSITORY/conformance/manual/stage/stage.sh"

next_case() { # leaves no process, no file and no flags of the case before
    local job lock
    for job in $(jobs -p); do kill -9 "$job" || :; done
    wait
    while read -r lock; do
        database_crash "$(dirname "$lock")" || :
    done < <(find . -name postmaster.pid)
    unset "${!ETCDCTL_@}"
    common=()
    find . -mindepth 1 -delete
}

with_archive() { # sets ARCHIVE
    mkdir backup && ARCHIVE=file://$PWD/backup && common=(--archive "$ARCHIVE")
}

with_standby() { # on port 5433; it gets nothing that is written from now on
    pg_basebackup --host 127.0.0.1 --username postgres --pgdata standby \
        --checkpoint fast --no-sync &&
        touch standby/standby.signal && database_start standby 5433
}

keys() { # keys PROVIDER: writes keys.yaml
    printf '%s\n' 'apiVersion: apiserver.config.k8s.io/v1' 'kind: EncryptionConfiguration' \
        resources: "- resources: ['*.*']" '  providers:' "  - $1" >keys.yaml
}

new_key() { # new_key NAME
    keys "aesgcm: {keys: [{name: $1, secret: $(openssl rand -base64 32)}]}"
}

# The database is unavailable, or a machine is lost.

stage_database_outage() {
    database_create pg && cluster m1 m2 && etcdctl put /config/colour blue &&
        database_crash pg &&
        eventually says "no leader" meridian probe http://127.0.0.1:2379/readyz &&
        eventually logged m1 "cannot connect to the journal"
}

check_member_is_replaced_at_new_addresses() {
    local clients=http://127.0.0.1:12379 peers=http://127.0.0.1:12380
    meridian --name m3 --data-dir m3 "${common[@]}" \
        --listen-peer-urls $peers --initial-advertise-peer-urls $peers \
        --listen-client-urls $clients --advertise-client-urls $clients >m3.log 2>&1 &
    eventually curl -sf $clients/readyz &&
        says green etcdctl --endpoints $clients get /config/colour &&
        says "m3, $peers" etcdctl member list &&
        test "$(etcdctl member list | wc -l)" = 3
}

# The database lost entries.

stage_lossy_failover() {
    next_case && database_create pg &&
        JOURNAL=postgres://meridian@127.0.0.1:5432,127.0.0.1:5433/meridian &&
        cluster m1 m2 && put_all paid /orders/anna /orders/ben && with_standby &&
        put_all paid /orders/clara /orders/david && etcdctl put /orders/anna shipped &&
        etcdctl --endpoints 127.0.0.1:22379 get /orders/anna &&
        database_crash pg && pg_ctl --pgdata standby promote &&
        ends_with m1 3 && ends_with m2 3 && logged m1 "has lost entries"
}

check_old_primary_has_the_writes() { # and fails over again
    database_crash standby && database_start pg 5432 && start m1 && start m2 &&
        says shipped etcdctl get /orders/anna &&
        etcdctl --endpoints 127.0.0.1:22379 get /orders/anna &&
        database_crash pg && database_start standby 5433 && ends_with m1 3 && ends_with m2 3
}

stage_empty_database() {
    next_case && database_create pg && cluster m1 m2 && put_all paid /orders/anna /orders/ben &&
        etcdctl --endpoints 127.0.0.1:22379 get /orders/anna &&
        database_crash pg && rm -r pg && database_create pg
}

stage_lost_service() {
    next_case && with_archive && database_create pg && common+=(--journal "$JOURNAL") &&
        start_host h1 && add_account shop && as shop put /orders/anna paid &&
        meridian account rollback shop --revision 2 --dry-run &&
        stop h1 && database_crash pg && rm -r pg h1 && database_create pg
}

# The store is behind its archive.

stage_old_copy_put_back() {
    next_case && with_archive && start m1 && eventually archived &&
        etcdctl put /orders/anna paid && stop m1 && cp -a m1 m1.copy &&
        start m1 && etcdctl put /orders/ben paid && eventually archived && stop m1 &&
        rm -r m1 && mv m1.copy m1 && launch m1 && ends_with m1 3
}

# The store is full.

has_reserve() {
    [ "$(metric meridian_disk_reserve_bytes)" -ge $((4 << 20)) ]
}

refuses_for_disk() { # refuses_for_disk 0|1
    says "reason=\"disk\"} $1" curl -s http://127.0.0.1:2379/metrics
}

fill_disk() {
    fails dd if=/dev/zero of="$SMALL_DISK/other" bs=64k && eventually refuses_for_disk 1
}

check_writes_return_with_room() { # under the quota, and on a disk that is freed in both ways
    eventually fails says NOSPACE etcdctl alarm list &&
        eventually etcdctl put /config/colour green &&
        stop m1 && start m1 --data-dir "$SMALL_DISK/m1" && eventually has_reserve &&
        fill_disk && rm "$SMALL_DISK/other" && eventually etcdctl put /config/colour green &&
        put_megabytes /logs/ 4 && fill_disk &&
        etcdctl del --prefix /logs/ && etcdctl compact "$(revision)" &&
        eventually refuses_for_disk 0 && eventually etcdctl put /config/colour green
}

# Someone deleted or overwrote data.

stage_mistaken_delete() { # sets BEFORE
    next_case && with_archive && start m1 && eventually archived &&
        etcdctl put /config/colour blue && put_all paid /orders/anna /orders/ben /orders/clara &&
        sleep 0.1 && BEFORE=$(date -u +%FT%T.%3NZ) && export BEFORE && sleep 0.1 &&
        etcdctl del --prefix /orders/ && etcdctl put /config/colour oops &&
        etcdctl put /visits/emma today && eventually archived
}

# Only the backup is left.

stage_lost_disk() {
    next_case && with_archive && start m1 && eventually archived &&
        put_all paid /orders/anna /orders/ben && eventually archived &&
        crash m1 && rm -r m1 &&
        launch m1 && ends_with m1 1 && logged m1 "in use by another cluster"
}

stage_lost_cluster() {
    next_case && with_archive && database_create pg && cluster m1 m2 && eventually archived &&
        put_all paid /orders/anna /orders/ben && eventually archived &&
        crash m1 && crash m2 && database_crash pg && rm -r m1 m2 pg && database_create pg
}

# A file is damaged.

stage_damaged_value() { # with the archive unavailable, so that the value cannot be healed yet
    next_case && with_value_file m1 && with_archive && start m1 && eventually archived &&
        mv backup backup.away && damage ultramarine m1/member/meridian/checkpoints/*.values &&
        eventually fails etcdctl get /config/colour &&
        eventually says "Healing has failed" meridian doctor
}

stage_corrupt_alarm() { # for m2
    local id
    next_case && database_create pg && cluster m1 m2 && etcdctl put /config/colour ultramarine &&
        id=$(curl -s -d '{}' http://127.0.0.1:22379/v3/maintenance/status | jq .header.member_id) &&
        curl -sf -d "{\"action\": \"ACTIVATE\", \"alarm\": \"CORRUPT\", \"memberID\": $id}" \
            http://127.0.0.1:2379/v3/maintenance/alarm &&
        says CORRUPT etcdctl alarm list && crash m2
}

# The archive is failing, or has forked.

stage_lost_backup_volume() {
    next_case && with_archive && common+=(--archive-proof-interval 0) &&
        start m1 && eventually archived && etcdctl put /orders/anna paid && eventually archived &&
        mv backup lost && mkdir backup && etcdctl put /orders/ben paid &&
        eventually says archive-lag meridian doctor && eventually logged m1 "archiving failed"
}

check_member_joins_without_the_archive() { # also after a rollback, whose state came from there
    next_case && with_archive && database_create pg && cluster m1 &&
        etcdctl put /orders/anna paid && etcdctl put /orders/anna lost && eventually archived &&
        meridian rollback --revision 2 --yes && eventually archived &&
        mv backup gone && mkdir backup &&
        eventually etcdctl put /orders/ben paid && eventually logged m1 "mkdir -p" &&
        eventually start m2 && says paid etcdctl --endpoints 127.0.0.1:22379 get /orders/anna
}

stage_forked_archive() {
    next_case && with_archive && start m1 && eventually archived &&
        etcdctl put /orders/anna paid && eventually archived &&
        meridian restore "$ARCHIVE" --data-dir m2 && start m2 &&
        eventually says archive-forked meridian doctor && stop m2
}

# A certificate has expired.

stage_expired_certificate() {
    local key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes) url=https://127.0.0.1:2379
    next_case &&
        printf '%s\n' '[ca]' default_ca=own '[own]' database=index serial=serial \
            new_certs_dir=/tmp default_md=sha256 policy=any copy_extensions=copy \
            '[any]' commonName=supplied >ca.conf &&
        touch index && echo 01 >serial &&
        openssl req -x509 "${key[@]}" -days 3650 -subj /CN=store-ca -keyout ca.key -out ca.crt &&
        openssl req -new "${key[@]}" -subj /CN=m1 -addext subjectAltName=IP:127.0.0.1 \
            -addext extendedKeyUsage=serverAuth,clientAuth -keyout server.key -out server.csr &&
        openssl ca -batch -notext -config ca.conf -cert ca.crt -keyfile ca.key \
            -in server.csr -out server.crt \
            -startdate "$(date -d '-366 days' +%y%m%d%H%M%SZ)" \
            -enddate "$(date -d '-3 hours' +%y%m%d%H%M%SZ)" &&
        launch m1 --listen-client-urls $url --advertise-client-urls $url \
            --cert-file server.crt --key-file server.key &&
        eventually logged m1 "ready to serve" &&
        export ETCDCTL_ENDPOINTS=$url ETCDCTL_CACERT=ca.crt &&
        eventually says "it expired at" meridian doctor
}

# An encryption key is missing.

start_plugin() {
    python3 "$REPOSITORY/conformance/manual/stage/kms.py" /tmp/kms.sock &
    pids["plugin"]=$!
    eventually test -S /tmp/kms.sock
}

stage_lost_kms_plugin() {
    next_case && keys 'kms: {apiVersion: v2, name: vault, endpoint: "unix:///tmp/kms.sock"}' &&
        start_plugin && common=(--encryption-config keys.yaml) &&
        start m1 && etcdctl put /config/colour blue &&
        kill "${pids["plugin"]}" && rm /tmp/kms.sock &&
        eventually says "is not available" meridian status
}

stage_replaced_key() { # first checks that a start needs the plugin, and succeeds once it is back
    stop m1 && launch m1 && ends_with m1 1 && logged m1 "KMS plugin" &&
        start_plugin && start m1 && says blue etcdctl get /config/colour && stop m1 &&
        rm -r m1 && new_key spring && start m1 && etcdctl put /config/colour blue && stop m1 &&
        cp keys.yaml keys.yaml.old && new_key autumn && launch m1 && ends_with m1 1
}
