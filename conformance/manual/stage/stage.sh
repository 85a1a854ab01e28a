# shellcheck shell=bash
# What the hidden steps of the pages share: a supervisor for members, a database, and faults.
#
# A member named mN has the data directory mN and the log mN.log. m1 listens on the default ports,
# m2 on 22379 and 22380, and m3 on 32379 and 32380.

# The flags that every member gets.
common=()
declare -A pids

# The supervisor.

port() { # port NAME: all but the last two digits
    if [ "$1" = m1 ]; then echo 23; else echo "${1#m}23"; fi
}

launch() { # launch NAME [FLAG...]: does not wait
    local name=$1 base
    base=http://127.0.0.1:$(port "$1")
    shift
    # The job empties the log only once it runs. Until then, `logged` would read the last start's.
    : >"$name.log"
    meridian --name "$name" --data-dir "$name" \
        --listen-client-urls "${base}79" --advertise-client-urls "${base}79" \
        --listen-peer-urls "${base}80" --initial-advertise-peer-urls "${base}80" \
        "${common[@]}" "$@" >"$name.log" 2>&1 &
    pids[$name]=$!
}

ready() { # ready NAME: waits until it is, and fails with its log if it ends instead
    until curl -sf "http://127.0.0.1:$(port "$1")79/readyz"; do
        if ! kill -0 "${pids[$1]}"; then
            cat "$1.log"
            return 1
        fi
        sleep 0.1
    done
}

start() { # start NAME [FLAG...]
    launch "$@" && ready "$1"
}

ends_with() { # ends_with NAME EXIT_CODE
    wait "${pids[$1]}"
    [ $? = "$2" ]
}

stop() { # stop NAME...
    local name
    for name; do
        kill "${pids[$name]}" && ends_with "$name" 0 || return
    done
}

crash() { # crash NAME
    kill -9 "${pids[$1]}" && ends_with "$1" 137
}

# A service, whose one host listens on the default ports.

start_host() { # start_host NAME
    : >"$1.log"
    meridian host --name "$1" --data-dir "$1" "${common[@]}" >"$1.log" 2>&1 &
    pids[$1]=$!
    eventually logged "$1" "ready to serve client requests"
}

add_account() { # add_account NAME: leaves its credentials in the folder NAME
    meridian account create "$1" && meridian account credentials "$1" --out "$1"
}

as() { # as ACCOUNT ARGUMENT...: runs etcdctl
    etcdctl --endpoints https://127.0.0.1:2379 \
        --cacert "$1/ca.crt" --cert "$1/client.crt" --key "$1/client.key" "${@:2}"
}

# Conditions, for `eventually`.

fails() { # fails COMMAND...: by itself, and not because it is misspelt or has crashed
    "$@"
    (($? > 0 && $? < 126))
}

says() { # says TEXT COMMAND...: whatever its exit code is
    "${@:2}" 2>&1 | grep -F -- "$1"
}

logged() { # logged NAME TEXT
    grep -F -- "$2" "$1.log"
}

metric() { # metric NAME: its value on m1
    curl -s http://127.0.0.1:2379/metrics | awk -v name="$1" '$1 == name { print $2 }'
}

leads() { # leads ENDPOINT: if not, asks for that. On a busy machine any member may have taken over.
    local id url
    curl -s "$1/metrics" | grep -x 'etcd_server_is_leader 1' && return
    id=$(etcdctl member list | awk -F ', ' -v url="http://$1" '$5 == url { print $1 }')
    for url in $(etcdctl member list | awk -F ', ' '{ print $5 }'); do
        ETCDCTL_ENDPOINTS=$url etcdctl move-leader "$id" && break
    done
    return 1
}

revision() {
    etcdctl endpoint status -w json | jq '.[0].Status.header.revision'
}

archived() { # m1 leads, and its archive has the present revision
    awk -v has="$(metric meridian_archive_revision)" -v needs="$(revision)" \
        'BEGIN { exit !(needs > 0 && has >= needs) }'
}

# PostgreSQL. Each server has a folder, and a port from 5432 on.

database_start() { # database_start FOLDER PORT
    pg_ctl --pgdata "$1" --log "$1.log" --options "-k /tmp -p $2" start
}

database_crash() { # database_crash FOLDER
    pg_ctl --pgdata "$1" --mode immediate stop
}

database_create() { # database_create FOLDER: sets JOURNAL
    initdb --pgdata "$1" --username postgres --auth trust --no-sync &&
        database_start "$1" 5432 &&
        psql --host 127.0.0.1 --username postgres --set ON_ERROR_STOP=1 \
            --command "CREATE ROLE meridian LOGIN" \
            --command "ALTER ROLE meridian SET log_parameter_max_length = 0" \
            --command "GRANT pg_read_all_stats TO meridian" \
            --command "CREATE DATABASE meridian OWNER meridian" || return
    JOURNAL=postgres://meridian@127.0.0.1:5432/meridian
}

cluster() { # cluster NAME...: starts the members of a new cluster in $JOURNAL
    local name
    common+=(--journal "$JOURNAL" --initial-cluster-token prod)
    start "$1" || return
    common+=(--initial-cluster-state existing)
    for name in "${@:2}"; do
        start "$name" || return
    done
}

# Data and faults.

put_all() { # put_all VALUE KEY...
    local key
    for key in "${@:2}"; do
        etcdctl put "$key" "$1" || return
    done
}

put_megabyte() { # put_megabyte KEY
    head -c 1000000 /dev/zero | tr '\0' v | etcdctl --command-timeout 60s put "$1"
}

put_megabytes() { # put_megabytes PREFIX COUNT
    local number
    for number in $(seq "$2"); do
        put_megabyte "$1$number" || return
    done
}

# Makes a data directory in which /config/colour has the value "ultramarine" in a value file and
# nowhere else. A restore leaves the journal behind, which would otherwise be a copy.
with_value_file() { # with_value_file FOLDER
    start m1 --data-dir /tmp/source &&
        etcdctl put /config/colour ultramarine &&
        put_megabytes /files/ 12 &&
        etcdctl snapshot save /tmp/source.db &&
        stop m1 &&
        meridian restore /tmp/source.db --data-dir "$1" &&
        start m1 --data-dir "$1" --memory-limit 64MiB &&
        eventually logged m1 "checkpoint is durable" &&
        stop m1
}

damage() { # damage TEXT FILE...: changes a byte where the first of the files has the text
    local file offset
    IFS=: read -r file offset _ < <(grep -aboHF -- "$@") &&
        printf '\377' | dd of="$file" bs=1 seek="$offset" conv=notrunc status=none
}
