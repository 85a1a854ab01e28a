//! Rules for the hosts, and for what their members of the catalogue have found.

use std::collections::BTreeMap;

use account::{Contents, Host, HostFault, Presence};
use diagnosis::{Check, Findings, Owner, Subject};
use wire::doctor::Severity::{Critical, Notice, Warning};
use wire::doctor::{Finding, SubjectKind};

use super::observation::{CatalogueMember, Loaded, Observation};
use crate::report::Backend;

/// By host: its observation, or why it has given none. A host that was not asked has no entry.
pub(super) type Answers = BTreeMap<String, Result<Observation, String>>;

const NAMES_SHOWN: usize = 10;

pub(super) fn check(contents: &Contents, answers: &Answers, out: &mut Findings) {
    for (name, answer) in answers {
        if let Ok(observation) = answer {
            check_catalogue(name, observation.catalogue.as_ref(), out);
            check_ways(name, &observation.bypassed, out);
            check_backends(name, observation, out);
            for finding in &observation.certificates {
                out.of(Owner::Host(name)).include(finding.clone());
            }
        }
    }
    for host in contents.hosts.values() {
        check_presence(contents, host, answers, out);
    }
    check_differences(contents, answers, out);
}

/// The words of [`state()`] for a host that was not asked.
pub(crate) const STATES: [&str; 5] = ["up", "drained", "suspected", "leaving", "down"];

/// The word for the table of hosts.
pub(super) fn state(host: &Host, answer: Option<&Result<Observation, String>>) -> &'static str {
    match host.presence {
        Presence::Down => "down",
        Presence::Leaving => "leaving",
        _ if answer.is_some_and(Result::is_err) => "silent",
        Presence::Suspected => "suspected",
        Presence::Up if host.is_drained => "drained",
        Presence::Up => "up",
    }
}

fn check_presence(contents: &Contents, host: &Host, answers: &Answers, out: &mut Findings) {
    let is_full = || answers.values().flatten().any(|it| it.journal_is_full);
    let out = out.of(Owner::Host(&host.name));
    match (host.presence, answers.get(&host.name)) {
        (Presence::Down, _) if host.ailment == Some(HostFault::Database) => out.add(
            Warning,
            Check::HostDown,
            "It cannot reach the database, so it serves no accounts now.",
            "Fix its network or its credentials; its log has the error. If it still runs, it \
             takes its accounts back by itself. If it has missed a `meridian move`, restart it \
             with the new --journal.",
        ),
        (Presence::Down, _) if host.ailment == Some(HostFault::Disk) => out.add(
            Warning,
            Check::HostDown,
            "It serves no accounts now, because its disk is full, fails or hangs.",
            "Make room in its --data-dir, and it takes its accounts back by itself. The directory \
             is a cache, so the host can also be started with an empty one on another disk.",
        ),
        (Presence::Down, _) => out.add(
            // Whoever has drained a host means to stop it.
            if host.is_drained { Notice } else { Warning },
            Check::HostDown,
            "It has stopped, or has not answered the other hosts, so it serves no accounts now.",
            "Start it, with the new --journal if it has missed a `meridian move`. If it is gone \
             for good, run `meridian host forget NAME`.",
        ),
        (Presence::Leaving, _) => {}
        (_, Some(Err(why))) if is_full() => out.add(
            Critical,
            Check::HostSilent,
            format!(
                "Nothing is known of it and of its accounts. The database is full, so a host that \
                 has restarted cannot register, and it and the others refuse each other: {why}."
            ),
            "Make room in the database. Restart no host until then, because the others could not \
             pass clients on to it.",
        ),
        (_, Some(Err(why))) => out.add(
            Critical,
            Check::HostSilent,
            format!("Nothing is known of it and of its accounts: {why}."),
            "Start it, restart it if it hangs, or fix the network to its peer URL. The other \
             hosts take its accounts over by themselves, but only while the database answers.",
        ),
        (Presence::Suspected, _) => out.add(
            Warning,
            Check::HostSuspected,
            "Another host cannot reach it, so it may lose its accounts in a moment.",
            "Check its processor load, and that every host can connect to its peer URL.",
        ),
        (Presence::Up, Some(Ok(observation))) if host.is_drained => {
            check_drain(contents, &observation.accounts, out);
        }
        (Presence::Up, None) if host.is_drained => check_drain(contents, &[], out),
        (Presence::Up, _) => {}
    }
}

fn check_ways(host: &str, bypassed: &[String], out: &mut Findings) {
    if !bypassed.is_empty() {
        out.of(Owner::Host(host)).add(
            Warning,
            Check::HostSuspected,
            format!("It reaches {} only through another host.", some_of(bypassed)),
            "Check that every host can connect to the peer URL of every other.",
        );
    }
}

fn check_backends(host: &str, observation: &Observation, out: &mut Findings) {
    for (backend, why) in &observation.outages {
        let (problem, remedy) = if observation.emptied_backends.contains(backend) {
            (
                format!(
                    "The backend {backend} answers, but the journals are gone from it, so the \
                     accounts there wait: {why}."
                ),
                remedy_for_emptied(backend),
            )
        } else if observation.outdated_backends.contains(backend) {
            (
                format!(
                    "The backend {backend} has gone back to an earlier state, so the accounts \
                     there wait: {why}."
                ),
                "Bring back the database that has everything. If that is gone for good, restart \
                 the host, and run `meridian recover --admin URL`."
                    .to_owned(),
            )
        } else {
            (
                format!(
                    "The backend {backend} does not answer it, so the accounts there wait: {why}."
                ),
                "Start that database, or fix what the error names. If only this host is cut off \
                 from it, `meridian host drain NAME` gives its accounts to the others."
                    .to_owned(),
            )
        };
        out.of(Owner::Host(host)).add(Critical, Check::BackendOutage, problem, remedy);
    }

    if let Some((first, why)) = observation.moves.first_key_value() {
        let stores = some_of(&Vec::from_iter(observation.moves.keys().cloned()));
        out.of(Owner::Host(host)).add(
            Warning,
            Check::MoveHeldUp,
            format!("It cannot finish the move of {stores}. For {first}, the cause is: {why}."),
            "Fix that, and it goes on by itself. `meridian host backends` lists all moves.",
        );
    }
}

/// What to do about a named backend whose database is empty.
pub(super) fn remedy_for_emptied(backend: &str) -> String {
    format!(
        "Put its database back, or correct its address in the file of --backends. If it is gone \
         for good, restart the hosts, run `meridian host backends --adopt {backend}`, and restore \
         its accounts with `meridian recover --admin URL`."
    )
}

/// A drain is a mark in the catalogue, so it goes on whatever becomes of the command.
fn check_drain(contents: &Contents, members: &[Loaded], out: &mut Findings) {
    let running = members.iter().filter(|member| member.failure.is_none());
    let left = running.filter_map(|it| Some(contents.account_by_id(it.id)?.name().to_string()));
    let left = Vec::from_iter(left);
    if left.is_empty() {
        return out.add(
            Notice,
            Check::HostDrained,
            "It is drained, so it runs only the accounts that no other host can take.",
            "Stop it, or give it accounts again with `meridian host undrain NAME`.",
        );
    }

    out.add(
        Notice,
        Check::HostDrained,
        format!("Its drain has not ended, because it still runs {}.", some_of(&left)),
        "The accounts move by themselves, and `meridian host drain NAME` waits for that. If one \
         stays, no other host can take it, and this host's log says why.",
    );
}

/// The first few names, and the number of the others.
pub(super) fn some_of(names: &[String]) -> String {
    match names.split_at_checked(NAMES_SHOWN) {
        Some((shown, rest)) if !rest.is_empty() => {
            format!("{} and {} more", shown.join(", "), rest.len())
        }
        _ => names.join(", "),
    }
}

fn check_differences(contents: &Contents, answers: &Answers, out: &mut Findings) {
    let out = out.of(Owner::Service).about(&Subject::Other("hosts".to_owned()));
    let running = contents.hosts.values().filter(|host| host.is_running());
    if let Some(list) = differences(running.map(|host| (&host.name, host.version.clone()))) {
        let problem = format!("The hosts run different versions: {list}.");
        out.add(Notice, Check::HostVersions, problem, "Finish the upgrade.");
    }

    let mut backends: Vec<(&String, &Backend)> = Vec::new();
    for (name, answer) in answers {
        if let Ok(Observation { catalogue: Some(member), .. }) = answer {
            backends.push((name, &member.backend));
        }
    }
    let key = |backend: &Backend| if backend.is_encrypted { "a key" } else { "no key" }.to_owned();
    if let Some(list) = differences(backends.iter().map(|(name, it)| (*name, key(it)))) {
        let problem = format!("The hosts differ in their encryption: {list}.");
        let remedy = "Start every host with the same --encryption-config.";
        out.add(Warning, Check::HostKeys, problem, remedy);
    }

    let archive = |backend: &Backend| backend.archive.clone().unwrap_or_else(|| "none".to_owned());
    if let Some(list) = differences(backends.iter().map(|(name, it)| (*name, archive(it)))) {
        let problem =
            format!("An account that moves gets a gap in its backup. The archives are: {list}.");
        out.add(Warning, Check::HostArchives, problem, "Start every host with the same --archive.");
    }
}

/// Such as "0.1.0 on h1, h2; 0.2.0 on h3". `None` if all hosts have the same value.
fn differences<'a>(values: impl Iterator<Item = (&'a String, String)>) -> Option<String> {
    let mut hosts: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (host, value) in values {
        hosts.entry(value).or_default().push(host);
    }
    let groups = hosts.iter().map(|(value, hosts)| format!("{value} on {}", hosts.join(", ")));
    (hosts.len() > 1).then(|| groups.collect::<Vec<_>>().join("; "))
}

fn check_catalogue(host: &str, member: Option<&CatalogueMember>, out: &mut Findings) {
    let Some(member) = member else {
        return out.of(Owner::Host(host)).add(
            Critical,
            Check::Starting,
            "It has not opened the catalogue yet, so it serves no account.",
            "It goes on by itself. If that takes too long, its log says what it waits for.",
        );
    };

    for finding in &member.findings {
        let mut finding = finding.clone();
        if let Some(remedy) = Check::of(&finding).and_then(remedy) {
            remedy.clone_into(&mut finding.remedy);
        }
        if let Some(owner) = place(host, &mut finding) {
            out.of(owner).include(finding);
        }
    }
}

/// Translates the subject of a member's finding, and returns its owner. `None` for one that another
/// rule covers.
fn place<'a>(host: &'a str, finding: &mut Finding) -> Option<Owner<'a>> {
    let check = Check::of(finding);
    let name = &finding.subject_name;
    let (owner, part) = match (check, finding.subject_kind()) {
        // The hosts add and retire the catalogue's members, and have their own word for each state.
        (Some(Check::Unreachable | Check::Unstarted | Check::Learner | Check::Versions), _) => {
            return None;
        }
        (Some(Check::ArchiveForked), _) => (Owner::Service, Subject::Other("archive".to_owned())),
        (_, SubjectKind::Cluster) => (Owner::Service, Subject::Catalogue),
        (_, SubjectKind::Database) => (Owner::Service, Subject::Database),
        (_, SubjectKind::Member) if name == host => (Owner::Host(host), own_part(check)),
        // Each host speaks for itself.
        (_, SubjectKind::Member) => return None,
        (_, SubjectKind::File) => (Owner::Host(host), Subject::Other(name.clone())),
        _ => return Some(Owner::Host(host)),
    };
    part.assign_to(finding);
    Some(owner)
}

/// The part of a host that its member means with a finding about itself.
const fn own_part(check: Option<Check>) -> Subject {
    match check {
        Some(
            Check::Leader
            | Check::Read
            | Check::Lag
            | Check::Stalled
            | Check::Checkpoint
            | Check::SharedCheckpoint
            | Check::Damage
            | Check::ArchiveLag
            | Check::ArchiveProof
            | Check::Rotation,
        ) => Subject::Catalogue,
        _ => Subject::Whole,
    }
}

/// `None` where the remedy for a single server is right for a host too.
const fn remedy(check: Check) -> Option<&'static str> {
    Some(match check {
        Check::Backup => {
            "Start every host with --archive=URL, which backs up the catalogue and every account."
        }
        Check::ArchiveForked => {
            "`meridian backup list URL`, with the URL of the catalogue's backups, shows both \
             sides. Stop the service that does not count, and run `meridian backup abandon URL \
             --timeline N` for its timeline. An account that needs the same says so."
        }
        Check::Database => {
            "Start the database, or fix what the error names. The hosts then go on by themselves, \
             so restart them only if the error asks for that, or with the new --journal if they \
             have missed a `meridian move`."
        }
        Check::JournalFlagOutdated => {
            "Give the host the --journal that `meridian move` was given, and restart it."
        }
        Check::LostEntries => "When it has stopped, run `meridian recover host` with its flags.",
        Check::EmptyDatabase => {
            "Put the database back. If it is gone for good, run `meridian recover host` with the \
             flags of a host: see docs/operate/recover.md#a-whole-service-is-lost."
        }
        Check::PossibleLoss => {
            "Apply your account documents again, and repeat recent revocations and suspensions. An \
             account that may have lost writes says so once it has been loaded."
        }
        Check::Leader => {
            "An election takes a few seconds. If this lasts, check the database, and that every \
             host can connect to the peer URLs of the others."
        }
        Check::PeerUrl => {
            "Restart the host with an --initial-advertise-peer-urls that the others can reach."
        }
        Check::Connections => {
            "Raise max_connections, or set the role's `CONNECTION LIMIT` to 12 + 16 per host."
        }
        Check::ConnectionLimit => {
            "Use a role that is not a superuser, with a `CONNECTION LIMIT` of 12 + 16 per host."
        }
        _ => return None,
    })
}
