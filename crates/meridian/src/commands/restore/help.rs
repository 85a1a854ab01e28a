//! The text of `meridian restore --help`.

/// The text.
#[must_use]
pub const fn help() -> &'static str {
    "Usage:

  meridian restore SOURCE --data-dir DIR [flags]
  meridian restore SOURCE --journal URL --initial-cluster-token TOKEN [flags]

SOURCE is one of
  the URL that a server has as --archive
  a file that `etcdctl snapshot save` has made, of etcd 3.4 to 3.7
  the data directory of a stopped etcd, its write-ahead log included
  an etcd's member/snap/db by itself, with --skip-hash-check
  a checkpoint of Meridian (checkpoints/*.checkpoint), or a data directory that is not in use
  one of these files compressed with gzip, zip or zstd, whatever its name is

Keys with their revisions and versions, the compacted revision, leases, alarms, users and roles
become those of a new data directory or shared journal. SOURCE is not changed. DIR must be empty or
absent; with --journal it only holds temporary files. After an interruption, run the same command
again: objects that were downloaded from an archive are kept.

Flags:
  --data-dir DIR                        the directory to make [NAME.etcd]
  --journal URL                         restore into this shared journal; the token must be unused there
  --replace                             with --journal: replace the keys and users of the cluster that
                                        has the token; its members may run
  --archive URL                         with --replace: the members' --archive, if it is a folder
  --at TIME                             from an archive: the state at this time, as in
                                        2026-03-01T14:30:00Z [the latest]
  --revision N                          from an archive: the state at this revision
  --timeline N                          from an archive: this timeline, if several have that state
  --wal-dir DIR                         where the stopped etcd has its log, if it ran with --wal-dir
  --encryption-config FILE              the keys that decrypt SOURCE; the first one encrypts DIR
  --listen-dashboard-urls URL           also show the progress at this loopback http:// URL
  --skip-hash-check                     take a file that has no checksum, as a copy of member/snap/db
  --new-timeline                        go on above every revision that clients can have seen, and
                                        compact there, so that they list again [from an archive]
  --bump-revision N                     go exactly N revisions forward instead; 0 keeps the revision
                                        [0, except from an archive]
  --mark-compacted                      compact at that revision; required with --bump-revision
  --name NAME                           } who the new member is; computed from these as by etcd.
  --initial-cluster NAME=URL            } Without any of them an archive or data directory keeps its
  --initial-cluster-token TOKEN         } member and cluster, and a snapshot or checkpoint becomes
  --initial-advertise-peer-urls URL     } default=http://localhost:2380, etcd-cluster
  --initial-memory-map-size N           accepted, without meaning here
"
}
