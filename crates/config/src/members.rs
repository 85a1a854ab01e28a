//! Parses the cluster bootstrap flags. A file journal has exactly one member. With a shared journal
//! the flags list the initial members; afterwards the journal is authoritative.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::time::Duration;

use basics::settings::Listing;

use super::flags::{FlagError, Flags};
use super::identity::{self, Identity};
use super::url::{self, Url};
use crate::error::ConfigError;

/// etcd's default for `--initial-cluster-token`.
const DEFAULT_TOKEN: &str = "etcd-cluster";

/// `--initial-cluster-state`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InitialClusterState {
    /// An empty journal begins a new cluster.
    New,
    /// There has to be a cluster already: an empty journal is refused.
    Existing,
}

/// A member listed in `--initial-cluster`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialMember {
    /// The id that etcd would derive.
    pub member_id: u64,
    /// The advertised peer URLs.
    pub peer_urls: Vec<Url>,
}

/// How a member of a shared journal joins, and when it retires others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Membership {
    /// What `--initial-cluster` means for a cluster that has none of its members.
    pub listing: Listing,
    /// A flag gives the peer URLs. The default must not replace those that the cluster lists.
    pub names_peer_urls: bool,
    /// `--retire-members-after`; `None` is never.
    pub retire_after: Option<Duration>,
}

impl Membership {
    fn resolve(flags: &Flags, state: InitialClusterState, listed: usize) -> Result<Self, String> {
        let retire_after = flags.positive("retire-members-after");
        let shortest = Duration::from_millis(flags.uint("election-timeout")).saturating_mul(3);
        let is_given = flags.is_set("retire-members-after");
        if is_given && retire_after.is_some_and(|after| after < shortest) {
            return Err(format!(
                "--retire-members-after must be at least three times --election-timeout, so that \
                 members can connect to a new leader: give {shortest:?} or more, or 0 for never"
            ));
        }

        Ok(Self {
            listing: listing(flags, state, listed),
            names_peer_urls: flags.is_set("initial-advertise-peer-urls")
                || flags.is_set("initial-cluster"),
            retire_after,
        })
    }
}

fn listing(flags: &Flags, state: InitialClusterState, listed: usize) -> Listing {
    if !flags.is_set("initial-cluster") {
        return Listing::Open;
    }
    if listed > 1 {
        return Listing::Binding;
    }

    // The member lists only itself. So does the first of each cluster that kubeadm makes, all with
    // the default token. Only a token that somebody chose shows that an existing cluster may be
    // meant.
    let has_own_token = flags.text("initial-cluster-token") != DEFAULT_TOKEN;
    match state {
        InitialClusterState::Existing => Listing::Open,
        InitialClusterState::New if has_own_token && !flags.is_set("initial-cluster-state") => {
            Listing::Advisory
        }
        InitialClusterState::New => Listing::Binding,
    }
}

/// The validated bootstrap flags.
#[derive(Debug)]
pub(crate) struct Bootstrap {
    pub(crate) peer_urls: Vec<Url>,
    pub(crate) identity: Identity,
    pub(crate) initial_members: Vec<InitialMember>,
    pub(crate) token: String,
    pub(crate) state: InitialClusterState,
    pub(crate) membership: Membership,
}

impl Bootstrap {
    pub(crate) fn resolve(flags: &Flags, name: &str, shared: bool) -> Result<Self, String> {
        let advertised = flags.urls("initial-advertise-peer-urls");
        for url in &advertised {
            url.check_host().map_err(|why| {
                let url = url.as_str();
                format!("--initial-advertise-peer-urls {url:?} must be \"host:port\" ({why})")
            })?;
        }
        let state = match flags.text("initial-cluster-state").as_str() {
            "existing" => InitialClusterState::Existing,
            _ => InitialClusterState::New,
        };
        check_discovery(flags)?;
        let token = flags.text("initial-cluster-token");
        let alone = |urls: Vec<Url>| BTreeMap::from([(name.to_owned(), urls)]);
        let members = match flags.text("initial-cluster") {
            _ if name.is_empty() => return Err("--name must not be empty".to_owned()),
            _ if !flags.is_set("initial-cluster") => alone(advertised),
            text if shared => shared_journal_members(&text, name, advertised, flags)?,
            text => alone(single_member_urls(&text, name, advertised, flags)?),
        };
        let initial_members = members.values().map(|urls| InitialMember {
            member_id: identity::member_id(urls, &token),
            peer_urls: urls.clone(),
        });
        let initial_members = initial_members.collect();
        let peer_urls = members.get(name).cloned().unwrap_or_default();
        let mut identity = Identity::of_single_member(&peer_urls, &token);
        if shared {
            identity.cluster_id = identity::shared_cluster_id(&token);
        }
        let membership = Membership::resolve(flags, state, members.len())?;
        Ok(Self { peer_urls, identity, initial_members, token, state, membership })
    }
}

/// Derives the ids of a restored member from its bootstrap flags.
pub fn restored_identity(arguments: &[OsString]) -> Result<Identity, ConfigError> {
    let mut flags = Flags::default();
    flags.read_arguments(arguments).map_err(|error| match error {
        FlagError::Help => "--help has no value".to_owned(),
        FlagError::Syntax(why) | FlagError::Positional(why) => why,
    })?;
    Ok(Bootstrap::resolve(&flags, &flags.text("name"), false)?.identity)
}

fn check_discovery(flags: &Flags) -> Result<(), String> {
    let given = |name: &str| !flags.text(name).is_empty();
    let endpoints = flags.list("discovery-endpoints");
    let members = flags.is_set("initial-cluster") && given("initial-cluster");
    let ways = [members, given("discovery-srv"), !endpoints.is_empty()];
    if ways.iter().filter(|way| **way).count() > 1 {
        return Err("multiple discovery or bootstrap flags are set. Choose one of \
                    \"initial-cluster\", \"discovery-endpoints\" or \"discovery-srv\""
            .to_owned());
    }
    if given("discovery-token") == endpoints.is_empty() {
        return Err("both --discovery-token and --discovery-endpoints must be set".to_owned());
    }
    if given("discovery-srv") || given("discovery-srv-name") || !endpoints.is_empty() {
        return Err(
            "discovery is not supported, because the journal records the members: remove the \
             --discovery flags"
                .to_owned(),
        );
    }
    Ok(())
}

/// Returns the local member's URLs from an `--initial-cluster` that must list no other member.
fn single_member_urls(
    text: &str,
    name: &str,
    advertised: Vec<Url>,
    flags: &Flags,
) -> Result<Vec<Url>, String> {
    let members = parse(text)?;
    if members.len() > 1 {
        return Err(format!(
            "--initial-cluster names {} members ({}), but a file journal supports only one; set \
             --initial-cluster={name}={} to run one member, or share a journal with \
             --journal=postgres://USER@HOST/DATABASE or cosmos://ACCOUNT/DATABASE/CONTAINER. \
             To take over from an etcd cluster, see `meridian import --help`",
            members.len(),
            members.keys().cloned().collect::<Vec<_>>().join(", "),
            join(&advertised),
        ));
    }
    let Some(urls) = members.get(name) else {
        return Err(format!(
            "couldn't find local name {name:?} in the initial cluster configuration: --name and \
             the name in --initial-cluster={text} must be the same"
        ));
    };
    if urls.windows(2).any(|pair| pair[0] == pair[1]) {
        return Err(format!("initial cluster {text} has duplicate url"));
    }
    if flags.is_set("initial-advertise-peer-urls") && *urls != advertised {
        return Err(format!(
            "--initial-cluster has {name}={} but --initial-advertise-peer-urls={}: set both to the \
             same URLs",
            join(urls),
            join(&advertised),
        ));
    }
    Ok(urls.clone())
}

/// Parses `--initial-cluster` and checks the local member's entry as etcd does.
fn shared_journal_members(
    text: &str,
    name: &str,
    advertised: Vec<Url>,
    flags: &Flags,
) -> Result<BTreeMap<String, Vec<Url>>, String> {
    let mut members = parse(text)?;
    let Some(own) = members.get_mut(name) else {
        return Err(format!(
            "couldn't find local name {name:?} in the initial cluster configuration: --name and \
             one of the names in --initial-cluster={text} must be the same"
        ));
    };
    // As in etcd, a joining member's URLs are not compared: MemberAdd has announced them.
    if flags.text("initial-cluster-state") == "existing" {
        // kubeadm lists every member of the cluster. If this one replaces a dead member that is
        // still listed under the same name, the URL of that member is not this one's.
        let is_advertised = flags.is_set("initial-advertise-peer-urls");
        if is_advertised && advertised.iter().all(|url| own.contains(url)) {
            own.retain(|url| advertised.contains(url));
        }
    } else {
        let absent = |from: &[Url], of: &[Url]| {
            let absent = from.iter().filter(|url| !of.contains(url));
            absent.map(|url| format!("{name}={url}")).collect::<Vec<_>>().join(",")
        };
        let missing = absent(own, &advertised);
        let surplus = absent(&advertised, own);
        if !missing.is_empty() {
            return Err(format!(
                "--initial-cluster has {missing} but missing from --initial-advertise-peer-urls={}",
                join(&advertised)
            ));
        }
        if !surplus.is_empty() {
            return Err(format!(
                "--initial-advertise-peer-urls has {surplus} but missing from \
                 --initial-cluster={name}={}",
                join(own)
            ));
        }
    }
    let mut all: Vec<&Url> = members.values().flatten().collect();
    all.sort();
    if all.windows(2).any(|pair| pair[0] == pair[1]) {
        return Err(format!("initial cluster {text} has duplicate url"));
    }
    Ok(members)
}

fn parse(text: &str) -> Result<BTreeMap<String, Vec<Url>>, String> {
    let mut members: BTreeMap<String, Vec<Url>> = BTreeMap::new();
    // A list that is folded over several lines of a file has spaces.
    for item in text.split(',').map(str::trim).filter(|item| !item.is_empty()) {
        let (name, url) = item.split_once('=').unwrap_or((item, ""));
        let urls = url::parse_list(url).map_err(|why| format!("--initial-cluster: {why}"))?;
        members.entry(name.to_owned()).or_default().extend(urls);
    }
    members.values_mut().for_each(|urls| urls.sort());
    Ok(members)
}

fn join(urls: &[Url]) -> String {
    urls.iter().map(Url::as_str).collect::<Vec<_>>().join(",")
}
