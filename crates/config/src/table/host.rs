//! The flags in which `meridian host` differs from the server. It takes all others as they are.

use super::{CONFIG_FILE, Flag, used};
use crate::value::ValueType::{Bool, Duration, List, OneOf, Path, Text, Urls};

/// Flags of the server that have another default or meaning on a host.
const CHANGED: &[Flag] = &[
    used("data-dir", Path, "", "Directory for all accounts (required)"),
    used("journal", Text, "file", "Database or bucket that hosts share"),
    used("name", Text, "", "This host's name; default: from its peer URL"),
    used("listen-client-urls", Urls, "https://127.0.0.1:2379", "For the clients of all accounts"),
    used("advertise-client-urls", Urls, "", "Where clients reach this host"),
    used("listen-peer-urls", Urls, "", "For other hosts; port 2380 by default"),
    used("initial-advertise-peer-urls", Urls, "", "Where other hosts reach this one"),
    used(
        "initial-cluster-state",
        OneOf(&["new", "existing"]),
        "new",
        "'existing' never creates a service",
    ),
    used("cert-file", Path, "", "Certificate that clients see, if not the service's own"),
    used("key-file", Path, "", "Key of --cert-file"),
    used("region", Text, "", "Region that accounts can ask for"),
    used("observer", Bool, "false", "Serve accounts, but never lead one"),
    used(
        "memory-limit",
        Text,
        "",
        "Memory for the host and all its accounts together, such as 4GiB. In a container, the \
         default is 4/5 of the container's limit. By default, one account's keys may use about a \
         quarter of it",
    ),
    used(
        "archive",
        Text,
        "",
        "Back up every account and the list of accounts continuously to file:///DIR, s3://, az:// \
         or gs://; the same on all hosts. An account's rollback and branch need it",
    ),
];

/// Flags that only a host has.
pub(crate) const OWN: &[Flag] = &[
    used(
        "service",
        Text,
        "meridian",
        "Name of the service, so that several can share one --journal",
    ),
    used("backends", Path, "", "File that names further backends"),
    used(
        "forget-archive",
        Bool,
        "false",
        "Stop using the previous --archive; give it once, in place of that flag",
    ),
    used("domain", Text, "", "Let clients select an account by the host name ACCOUNT.DOMAIN"),
    used("unload-after", Duration, "5m", "Unload an account after this long without connections"),
    used(
        "access-timeout",
        Duration,
        "15s",
        "How long a host keeps serving while it cannot learn of revoked access",
    ),
    used(
        "warm-followers",
        Bool,
        "true",
        "Keep a replica of an account on the hosts that its clients connect to",
    ),
    used("listen-admin-urls", Urls, "http://127.0.0.1:2383", "For the admin API"),
    used("admin-cert-file", Path, "", "Certificate of an https admin URL"),
    used("admin-key-file", Path, "", "Key of --admin-cert-file"),
    used("admin-trusted-ca-file", Path, "", "CAs of administrators"),
    used("admin-allowed-cn", List, "", "Admit only these common names"),
    used(
        "admin-grants",
        List,
        "",
        "Rights by common name, each as NAME=read|manage|write[:ACCOUNT]",
    ),
    used("admin-crl-file", Path, "", "Revocation list for administrators"),
];

pub(crate) fn all() -> impl Iterator<Item = &'static Flag> {
    CHANGED.iter().chain(OWN)
}

/// Why a host refuses this flag of the server, and what to do instead.
pub(crate) fn refusal(name: &str) -> Option<&'static str> {
    Some(match name {
        "quota-backend-bytes" => {
            "each account has its own quota, in its document; see 'meridian account apply --help'"
        }
        "auto-compaction-mode" | "auto-compaction-retention" => {
            "each account has its own retention, in its document; see 'meridian account apply \
             --help'"
        }
        "client-cert-auth"
        | "trusted-ca-file"
        | "client-crl-file"
        | "client-cert-allowed-hostname" => {
            "every client needs a certificate, and an account's document says which ones it \
             trusts; see 'meridian account apply --help'"
        }
        "auto-tls" | "self-signed-cert-validity" => {
            "without --cert-file, the service's CA issues the host's certificate; remove the flag"
        }
        name if name.starts_with("peer-") => {
            "hosts always use mutual TLS with the service's CA; remove the flag"
        }
        "initial-cluster" | "initial-cluster-token" => {
            "all hosts with the same --journal and --service are one service; use those flags"
        }
        "max-learners" | "retire-members-after" => {
            "the service adds and removes the members of accounts; remove the flag"
        }
        "listen-client-http-urls" => "--listen-client-urls serves gRPC and HTTP; remove the flag",
        "take-over-client-urls" => "an account has its own address; remove the flag",
        "listen-dashboard-urls" => "remove the flag, and run 'meridian dashboard'",
        "auth-token" => {
            "all accounts would share the key that signs tokens; remove the flag, which gives each \
             account its own simple tokens"
        }
        "enable-pprof" => "it would show the whole process to every account; remove the flag",
        name if name.contains("distributed-tracing") => "a host exports no spans; remove the flag",
        CONFIG_FILE => "give the settings as flags or environment variables",
        _ => return None,
    })
}
