//! Rules for an account: its record, its placement, its certificates and its members.

use std::sync::Arc;

use account::{Account, Contents, Document, Host, IssuedCertificate, Phase, placement};
use diagnosis::{Check, Expiry, Findings, Owner, Subject, member_of, period};
use host::{RefusalReason, Refused};
use security::Validity;
use wire::doctor::Severity::{Critical, Notice, Warning};
use wire::doctor::{Finding, SubjectKind};

use super::capacity;
use super::hosts::remedy_for_emptied;
use super::observation::Loaded;
use super::tenants::is_caused_by_tenant;

/// A burst is over sooner, and delays are how a host is meant to deal with it.
const LONG_THROTTLING_SECONDS: u64 = 5 * 60;

/// True if the catalogue has a record for the account `name`, but this host cannot read it.
pub(super) fn is_unreadable(contents: &Contents, name: &str) -> bool {
    contents.unreadable.contains_key(&format!("{}{name}", Contents::ACCOUNTS))
}

pub(super) fn check_records(contents: &Contents, out: &mut Findings) {
    for (key, why) in &contents.unreadable {
        let out = match key.strip_prefix(Contents::ACCOUNTS) {
            Some(name) => out.of(Owner::Account(name)),
            None => out.of(Owner::Service).about(&Subject::Other(format!("record {key}"))),
        };
        out.add(
            Critical,
            Check::UnreadableRecord,
            format!("Its record in the catalogue cannot be read, and so does not count: {why}."),
            "Upgrade this host if a newer release has written the record. Keep the catalogue and \
             its archive, because the record may hold keys that exist nowhere else.",
        );
    }
}

/// `now` is in Unix seconds.
pub(super) fn check(contents: &Contents, account: &Account, now: i64, out: &mut Findings) {
    if account.phase == Phase::Active {
        let name = account.name().as_str();
        check_placement(contents, account, out.of(Owner::Account(name)));
        check_certificates(account, now, out.of(Owner::Tenant(name)));
    }
}

fn check_placement(contents: &Contents, account: &Account, out: &mut Findings) {
    let document = &account.document;
    let hosts = placement::hosts(contents, account);
    match hosts.first() {
        Some(first) => {
            check_first_host(contents, first, out);
            check_copies(document, &hosts, out);
        }
        // The findings about the hosts say why there is none.
        None if document.regions.is_empty() => {}
        None => {
            let regions = document.regions.join(", ");
            out.add(
                Critical,
                Check::NoHost,
                format!("No host is up in its regions ({regions}), so its clients are not served."),
                "Bring back a host that `meridian host list` shows there, start one with such a \
                 --region, or change `regions` in the account's document.",
            );
        }
    }
}

fn check_first_host(contents: &Contents, first: &Host, out: &mut Findings) {
    if first.is_observer {
        out.add(
            Critical,
            Check::NoLeadingHost,
            "All hosts that may run it are observers, so no member leads and it takes no writes.",
            "Start a host without --observer in one of its regions, or add the region of such a \
             host to the account's document.",
        );
    } else if let Some(nearer) = placement::nearer_than(contents, first) {
        out.add(
            Notice,
            Check::FarFromJournal,
            format!(
                "Its hosts are much further from the journal than host {} is, and every write \
                 waits for that distance.",
                nearer.name
            ),
            "Add that host's region to `regions` in the account's document, if it may run there.",
        );
    }
}

fn check_copies(document: &Document, hosts: &[&Arc<Host>], out: &mut Findings) {
    const FEW_COPIES: &str =
        "Start or undrain a host that may run it, or lower `copies` in the account's document.";

    let copies = placement::copies(document);
    if document.regions.is_empty() && hosts.len() < copies {
        let count = hosts.len();
        let problem = format!("It declares {copies} copies, but there are hosts for {count}.");
        out.add(Warning, Check::FewCopies, problem, FEW_COPIES);
    }

    for region in &document.regions {
        let count = hosts.iter().filter(|host| host.region == *region).count();
        if count == 0 {
            out.add(
                Warning,
                Check::EmptyRegion,
                format!("Its region {region} has no host for it, so it has no copy there."),
                "Start or undrain a host with that --region, or remove the region from the \
                 account's document.",
            );
        } else if count < copies {
            let problem = format!(
                "It declares {copies} copies, but its region {region} has hosts for {count}."
            );
            out.add(Warning, Check::FewCopies, problem, FEW_COPIES);
        }
    }
}

fn check_certificates(account: &Account, now: i64, out: &mut Findings) {
    let clients = &account.document.clients;
    let certificates: Vec<Trusted> =
        clients.certificates.iter().filter_map(|pem| parse(pem).into_iter().next()).collect();
    check_trusted(&certificates, "clients.certificates", now, out);

    let authorities = clients.ca.as_deref().map(parse).unwrap_or_default();
    check_trusted(&authorities, "clients.ca", now, out);

    if !account.is_suspended {
        check_issued(account, now, out);
    }
}

/// Never critical, because the certificate may be out of use.
fn check_issued(account: &Account, now: i64, out: &mut Findings) {
    let name = account.name();
    for issued in &account.issued {
        let IssuedCertificate { user, serial, not_before, not_after, .. } = issued;
        let validity = Validity { not_before: *not_before, not_after: *not_after };
        let Some(Expiry { when, .. }) = Expiry::of(validity, now) else { continue };
        if !account.admits(issued, now) {
            continue;
        }

        let problem = format!("The last certificate that was issued for the user '{user}' {when}.");
        let remedy = format!(
            "Give its client a new one from `meridian account credentials {name}`, for the same \
             user. If nobody needs it, run `meridian account revoke {name} --serial {serial}`."
        );
        out.add(Warning, Check::ClientCertificate, problem, remedy);
    }
}

/// A certificate in an account's document.
struct Trusted {
    subject: String,
    validity: Validity,
}

fn parse(pem: &str) -> Vec<Trusted> {
    let all = tls::certificates(pem.as_bytes()).map(|file| file.all).unwrap_or_default();
    let trusted = all.iter().filter_map(|der| {
        let certificate = tls::Certificate::parse(der).ok()?;
        let (not_before, not_after) = certificate.validity();
        let validity = Validity { not_before, not_after };
        Some(Trusted { subject: certificate.subject().to_string(), validity })
    });
    trusted.collect()
}

fn check_trusted(all: &[Trusted], field: &str, now: i64, out: &mut Findings) {
    // In a rotation the old one stays listed for a while. A client that still connects with it has
    // the member's finding `client-certificate`.
    let has_successor = all.iter().any(|trusted| Expiry::of(trusted.validity, now).is_none());
    for Trusted { subject, validity } in all {
        let Some(Expiry { severity, when }) = Expiry::of(*validity, now) else { continue };
        let problem = format!("The certificate of {subject} in `{field}` {when}.");
        if has_successor {
            let remedy = "Remove it from the account's document once no client needs it.";
            out.add(Notice, Check::TrustedCertificate, problem, remedy);
        } else {
            let remedy = "Add its successor to the account's document, move the clients to that, \
                          and then remove it.";
            out.add(severity, Check::TrustedCertificate, problem, remedy);
        }
    }
}

/// For a `folder` on `host` in which the account's member cannot start.
pub(super) fn check_diverged_folder(
    account: &Account,
    host: &str,
    folder: &str,
    out: &mut Findings,
) {
    let name = account.name().as_str();
    out.of(Owner::Account(name)).add(
        Warning,
        Check::LostWritesKept,
        format!(
            "Host {host} has writes of this account that the database has lost. The account fails \
             when it is next loaded there."
        ),
        format!(
            "If the account does not serve, run `meridian account restore {name}`. That brings the \
             writes back, unless the account has already gone on without them. If it serves, stop \
             host {host}, move {folder} out of its data directory, and start the host again."
        ),
    );
}

/// For an erasure that `why` holds up on `host`.
pub(super) fn check_erasure(account: &Account, host: &str, why: &str, out: &mut Findings) {
    out.of(Owner::Account(account.name().as_str())).add(
        Warning,
        Check::ErasureStuck,
        format!("Its erasure is held up on host {host}: {why}"),
        "Fix what the reason names, and the host goes on by itself. Until then some of the data \
         remains, and the name is taken.",
    );
}

/// For the account's clients that `host` has refused.
pub(super) fn check_refusals(account: &Account, host: &str, refused: &Refused, out: &mut Findings) {
    let name = account.name().as_str();
    let (severity, check, cause, remedy) = match refused.reason {
        RefusalReason::Expired => (
            Critical,
            Check::RefusedCertificate,
            "a client's certificate has expired, or is not valid yet",
            format!(
                "Give the client a new certificate, from `meridian account credentials {name}` or \
                 from its own CA. If it has a new one, check the host's clock."
            ),
        ),
        // To shut that client out may have been the purpose.
        RefusalReason::Revoked => (
            Warning,
            Check::RefusedCertificate,
            "a client's certificate was revoked",
            format!(
                "If that client should have access, give it a new certificate from `meridian \
                 account credentials {name}`."
            ),
        ),
        RefusalReason::Connections => (
            Critical,
            Check::RefusedConnections,
            "the account has all the connections that it may have there",
            "Find the client that leaks connections, or raise `memory` in the account's \
             document or the host's limit on open files."
                .to_owned(),
        ),
        RefusalReason::Other => return,
    };

    let problem = format!(
        "Host {host} has refused {} of its connections, the last {} ago, because {cause}.",
        refused.count,
        period(refused.age_seconds)
    );
    let remedy = format!("{remedy} The host's log has the client's address.");
    out.of(Owner::Tenant(name)).add(severity, check, problem, remedy);
}

/// For the account's member on `host`, which has found the backends `emptied` without journals.
pub(super) fn check_member(
    account: &Account,
    host: &str,
    member: &Loaded,
    emptied: &[String],
    out: &mut Findings,
) {
    let name = account.name().as_str();
    if let Some(why) = &member.failure {
        out.of(Owner::Account(name)).add(
            Critical,
            Check::AccountFailed,
            format!("It has failed on host {host}: {why}"),
            format!(
                "If its journal is lost or damaged, or has lost entries, run `meridian account \
                 restore {}`, or `meridian recover --admin URL` for all such accounts. Otherwise \
                 fix what the reason names; the host tries again when a client connects.",
                account.name()
            ),
        );
    }

    if member.throttled_seconds >= LONG_THROTTLING_SECONDS {
        let lasted = period(member.throttled_seconds);
        let remedy = match account.document.throughput.ceiling {
            Some(_) => "Raise `throughput.ceiling` in the account's document, or slow its clients.",
            None => "Add a host, raise `throughput.floor` in its document, or slow its clients.",
        };
        let problem = format!("Its requests have been delayed for {lasted} on host {host}.");
        // Up to its floor an account does not wait, so it asks for more than it was promised.
        out.of(Owner::Tenant(name)).add(Warning, Check::AccountThrottled, problem, remedy);
    }

    for finding in &member.findings {
        // A member that lacks its leader says so itself. One whose host has failed is no trouble of
        // the account, which is served by the others.
        let is_of_other = member_of(finding).is_some_and(|other| other != host);
        if is_of_other && Check::Leader.has_found(finding) {
            continue;
        }

        // A member takes its missing tables for an outage that will pass.
        let backend = &account.place.backend;
        let remedy = if Check::Database.has_found(finding) && emptied.contains(backend) {
            remedy_for_emptied(backend)
        } else {
            capacity::remedy(finding, member).to_owned()
        };
        let mut finding = Finding { remedy, ..finding.clone() };
        if matches!(finding.subject_kind(), SubjectKind::Cluster | SubjectKind::Member) {
            Subject::Whole.assign_to(&mut finding);
        }

        let is_tenants = is_caused_by_tenant(&finding, member);
        let owner = if is_tenants { Owner::Tenant(name) } else { Owner::Account(name) };
        out.of(owner).include(finding);
    }
}
