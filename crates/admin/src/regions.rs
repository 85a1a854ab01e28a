//! Tells the state of each region of an account from what its hosts have reported. No I/O.

use std::collections::BTreeMap;

use account::{Account, Contents, Phase, placement};

use crate::model::{RegionState, RegionView, ResidentState};

/// The hosts that have answered, each with its round trip to the journal in seconds.
pub(crate) type Answered = BTreeMap<String, Option<f64>>;

/// The member of an account on one host.
pub(crate) struct Member<'a> {
    pub(crate) host: &'a str,
    pub(crate) state: ResidentState,
    /// It is loading only in name, because it is not admitted.
    pub(crate) is_waiting: bool,
    pub(crate) is_leader: bool,
    pub(crate) lag_seconds: Option<f64>,
}

/// The declared regions in their order, and then any others in which the account is placed or still
/// has a member. Hosts without a region are in none.
pub(crate) fn describe(
    contents: &Contents,
    account: &Account,
    members: &[Member<'_>],
    answered: &Answered,
) -> Vec<RegionView> {
    if account.phase != Phase::Active {
        return Vec::new();
    }
    let region_of = |host: &str| contents.hosts.get(host).map_or("", |host| host.region.as_str());
    let placed = placement::hosts(contents, account);

    let mut names: Vec<&str> = account.document.regions.iter().map(String::as_str).collect();
    let hosts = placed.iter().map(|host| host.name.as_str());
    for name in hosts.chain(members.iter().map(|member| member.host)).map(region_of) {
        if !name.is_empty() && !names.contains(&name) {
            names.push(name);
        }
    }

    let describe = |name: &str| {
        let placed = placed.iter().filter(|host| host.region == name);
        let placed: Vec<&str> = placed.map(|host| host.name.as_str()).collect();
        let members: Vec<_> = members.iter().filter(|it| region_of(it.host) == name).collect();
        describe_one(name, &placed, &members, answered)
    };
    names.into_iter().map(describe).collect()
}

fn describe_one(
    name: &str,
    placed: &[&str],
    members: &[&Member<'_>],
    answered: &Answered,
) -> RegionView {
    let has = |state| members.iter().any(|member| member.state == state);
    let state = if placed.is_empty() {
        if members.is_empty() { RegionState::NoHost } else { RegionState::Draining }
    } else if has(ResidentState::Serving) {
        RegionState::Serving
    } else if has(ResidentState::Failed) {
        RegionState::Failed
    } else if has(ResidentState::Loading) {
        RegionState::Copying
    } else if placed.iter().all(|host| answered.contains_key(*host)) {
        RegionState::Unloaded
    } else {
        RegionState::Unknown
    };

    let mut hosts: Vec<String> = placed.iter().map(ToString::to_string).collect();
    let leaving = members.iter().filter(|member| !placed.contains(&member.host));
    hosts.extend(leaving.map(|member| member.host.to_owned()));
    let distances = hosts.iter().filter_map(|host| *answered.get(host)?);

    RegionView {
        name: name.to_owned(),
        state,
        has_leader: members.iter().any(|member| member.is_leader),
        journal_distance_seconds: distances.reduce(f64::min),
        lag_seconds: members.iter().filter_map(|member| member.lag_seconds).reduce(f64::max),
        hosts,
    }
}

#[cfg(test)]
mod tests {
    use account::{Change, Document, Host};

    use super::*;

    #[test]
    fn each_region_has_the_state_of_its_copies() {
        let mut contents = Contents::default();
        let mut answered = Answered::new();
        for name in ["home", "new", "idle", "silent", "old"] {
            contents.apply(&Change::Host(Host { region: name.to_owned(), ..Host::named(name) }));
            answered.insert(name.to_owned(), Some(0.07));
        }
        answered.remove("silent");

        let mut document = Document::new("shop".parse().unwrap());
        document.regions = ["home", "new", "idle", "silent", "empty"].map(String::from).to_vec();
        let member = |host, state| Member {
            host,
            state,
            is_waiting: false,
            is_leader: host == "home",
            lag_seconds: None,
        };
        let members = [
            member("old", ResidentState::Serving),
            member("home", ResidentState::Serving),
            member("new", ResidentState::Loading),
        ];

        let regions = describe(&contents, &Account::new(document, 0), &members, &answered);
        let states: Vec<_> = regions.iter().map(|it| it.state.as_str()).collect();
        assert_eq!(states, ["serving", "copying", "unloaded", "unknown", "no_host", "draining"]);
        assert!(regions[0].has_leader && !regions[5].has_leader);
        assert_eq!(regions[5].journal_distance_seconds, Some(0.07));
    }
}
