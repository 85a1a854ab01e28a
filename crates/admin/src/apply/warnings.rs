//! Names what documents ask for and the service cannot give at present.
//!
//! These are no errors, because a host or an archive may be added later.

use std::collections::{BTreeMap, BTreeSet};

use account::{Account, Contents, Document, Name, placement};

use crate::api::Api;
use crate::document::{Located, NoNames};

/// Each warning stands once, however many accounts it concerns.
pub(super) fn of(api: &Api, contents: &Contents, request: &[Located]) -> Vec<String> {
    let mut concerned: BTreeMap<String, Vec<&Name>> = BTreeMap::new();
    let declared = request.iter().map(|located| &located.document.name).collect();
    for Located { document, no_names, .. } in request {
        let of_clients = [of_guests(contents, &declared, document), of_names(document, *no_names)];
        for warning in
            of_one(api, contents, document).into_iter().chain(of_clients.into_iter().flatten())
        {
            concerned.entry(warning).or_default().push(&document.name);
        }
    }

    let describe = |(warning, names): (String, Vec<&Name>)| match names.len() {
        1 => format!("{}: {warning}", names[0]),
        count => format!("{} and {} more: {warning}", names[0], count - 1),
    };
    concerned.into_iter().map(describe).collect()
}

/// The planner lets this pass only for an account that is open to its CA already.
fn of_names(document: &Document, no_names: NoNames) -> Option<String> {
    let warning = "clients.names is empty, and every certificate of the CA is admitted: list the \
                   names, or set clients.unrestricted to true";
    (document.clients.admits_whole_ca() && no_names == NoNames::Empty).then(|| warning.to_owned())
}

/// The field stays when the account that it names is erased.
fn of_guests(
    contents: &Contents,
    declared: &BTreeSet<&Name>,
    document: &Document,
) -> Option<String> {
    let other = document.clients.of.as_ref()?;
    let exists = declared.contains(other) || contents.account(other.as_str()).is_some();
    (!exists)
        .then(|| format!("there is no account {other}: remove clients.of, which blocks that name"))
}

fn of_one(api: &Api, contents: &Contents, document: &Document) -> Vec<String> {
    let mut warnings = Vec::new();

    let copies = placement::copies(document);
    if copies < document.copies {
        warnings.push(format!("with so many regions it gets only {copies} copies in each"));
    }

    let hosts = placement::hosts(contents, &Account::new(document.clone(), 0));
    if document.regions.is_empty() && copies > 1 && hosts.len() < copies {
        warnings.push(format!("there are hosts for only {} of {copies} copies", hosts.len()));
    }
    for region in &document.regions {
        match hosts.iter().filter(|host| host.region == *region).count() {
            0 => warnings.push(format!("no host runs in the region {region:?} and takes accounts")),
            count if count < copies => warnings.push(format!(
                "the region {region:?} has hosts for only {count} of {copies} copies"
            )),
            _ => {}
        }
    }

    if hosts.first().is_some_and(|first| placement::nearer_than(contents, first).is_some()) {
        warnings.push("it would be led far from the journal, which slows every write".into());
    }

    let outages = api.site.backends().outages();
    if let Some(backend) = document.backend.as_ref().filter(|name| outages.contains_key(*name)) {
        warnings
            .push(format!("the backend {backend} is unavailable: see `meridian host backends`"));
    }

    if document.clients.passwords && api.host.domain().is_none() {
        warnings.push("clients need a certificate until the hosts have a --domain".into());
    }

    if document.retention.backup_seconds.is_some() && api.config.archive.is_none() {
        warnings.push("there is no backup to retain until the hosts have an --archive".into());
    }
    warnings
}
