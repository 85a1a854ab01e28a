//! Rules for the memory of hosts and accounts: what is full, and what would not fit after a loss.

use account::{Account, Contents, Phase, capacity};
use basics::human_size;
use diagnosis::{Check, Findings, Owner};
use wire::doctor::Finding;
use wire::doctor::Severity::{Critical, Notice, Warning};

use super::hosts::{Answers, some_of};
use super::observation::Loaded;

const MORE_ROOM: &str = "Add a host, or raise --memory-limit.";

pub(super) fn check_hosts(contents: &Contents, answers: &Answers, out: &mut Findings) {
    for host in contents.hosts.values().filter(|host| host.is_running()) {
        let out = out.of(Owner::Host(&host.name));
        if let Some(load) = contents.load_of(host).filter(|load| capacity::is_crowded(load)) {
            let problem = format!(
                "Its accounts have claimed {} of the {} that it has for them. Only clients and \
                 deleted keys may go beyond that. Accounts that grow are refused writes before it \
                 is all used, the largest first, and further ones may not be loaded.",
                human_size(load.claimed),
                human_size(load.room.unwrap_or_default())
            );
            let remedy = "Add a host, or raise --memory-limit. Deleting keys and compacting in any \
                          account on this host also makes room.";
            out.add(Warning, Check::HostMemory, problem, remedy);
        }

        let Some(Ok(observation)) = answers.get(&host.name) else { continue };
        let serving = observation.accounts.iter().filter(|member| member.usage.is_some());
        let loaded = serving.filter_map(|member| contents.account_by_id(member.id));
        let loaded = loaded.map(|account| &**account).collect();
        let left_out = capacity::without_room_after_loss(contents, &host.name, loaded);
        if !left_out.is_empty() {
            let missing = left_out.iter().map(|account| contents.footprint(account.id).memory());
            let names = Vec::from_iter(left_out.iter().map(|account| account.name().to_string()));
            let problem = format!(
                "If it were lost, the other hosts would have no room for {}, with {} in all.",
                some_of(&names),
                human_size(missing.sum())
            );
            out.add(Warning, Check::FailoverMemory, problem, MORE_ROOM);
        }
    }
}

pub(super) fn check_reservation(account: &Account, answers: &Answers, out: &mut Findings) {
    let Some(bytes) = account.document.memory_bytes else { return };
    for (host, answer) in answers {
        if answer.as_ref().is_ok_and(|observation| observation.unreserved.contains(&account.id)) {
            let problem = format!(
                "Host {host} has no room to reserve its `memory` of {}, so its neighbours can keep \
                 it from growing to that.",
                human_size(bytes)
            );
            let remedy = "Lower `memory` in its document, add a host, or raise --memory-limit.";
            let out = out.of(Owner::Account(account.name().as_str()));
            out.add(Notice, Check::UnreservedMemory, problem, remedy);
        }
    }
}

/// For an account that no host has reported a member of.
pub(super) fn check_unloaded(contents: &Contents, account: &Account, out: &mut Findings) {
    if account.phase == Phase::Active && capacity::fits_nowhere(contents, account) {
        let needed = human_size(contents.footprint(account.id).data_memory);
        let problem =
            format!("It needs {needed} of memory, which no host has free, so a client would wait.");
        let out = out.of(Owner::Account(account.name().as_str()));
        out.add(Warning, Check::AccountWaiting, problem, MORE_ROOM);
    }
}

/// For the account's member on `host`. `is_served` tells that another member takes its clients.
pub(super) fn check_member(
    account: &Account,
    host: &str,
    member: &Loaded,
    is_served: bool,
    out: &mut Findings,
) {
    let name = account.name().as_str();
    if let Some(why) = &member.obstacle {
        out.of(Owner::Account(name)).add(
            if is_served { Warning } else { Critical },
            Check::AccountWaiting,
            format!("Host {host} does not load it: {why}."),
            "Fix what the reason names. The account is then loaded without a command.",
        );
    }

    // A refusal may be long ago, so the clients must also be near their limit now.
    if let Some(memory) = member.memory.filter(|memory| memory.refusals > 0)
        && let Some(limit) = memory.client_limit_bytes.filter(|it| memory.client_bytes > it / 8 * 5)
    {
        let problem = format!(
            "Its connections, streams and watchers take {} of the {} that they may have on host \
             {host}, and further ones are refused.",
            human_size(memory.client_bytes),
            human_size(limit)
        );
        let remedy = "Find the client that leaks them in the account's dashboard, or raise \
                      `memory` in its document, of which the clients may have half.";
        out.of(Owner::Tenant(name)).add(Critical, Check::ClientMemory, problem, remedy);
    }

    if member.writes_too_much {
        out.of(Owner::Tenant(name)).add(
            Warning,
            Check::AccountThrottled,
            "It writes more than its quota in ten minutes, all of which its backup keeps, so its \
             writes are delayed.",
            "Find the client that writes so much, or raise `quota` in the account's document.",
        );
    }
}

/// True if the member is refused writes because its data has all that its account may have, and not
/// because its host is full.
pub(super) fn is_at_its_limit(member: &Loaded) -> bool {
    let is_far_below = member.memory.is_some_and(|memory| {
        memory.data_limit_bytes.is_some_and(|limit| memory.data_bytes < limit / 16 * 15)
    });
    member.has_too_many_keys && !is_far_below
}

/// The remedy for a finding of `member`. A member cannot tell whose limit its keys have reached.
pub(super) fn remedy<'a>(finding: &'a Finding, member: &Loaded) -> &'a str {
    if !Check::Memory.has_found(finding) || !member.has_too_many_keys {
        &finding.remedy
    } else if is_at_its_limit(member) {
        "Delete keys, leases or roles and compact, or raise `memory` in the account's document."
    } else {
        "Its host is full. Add a host, raise --memory-limit, or delete keys and compact in any \
         account on that host."
    }
}
