//! Lists, drains and forgets hosts. Draining only sets a mark, from which the placement follows.

use std::collections::HashMap;

use account::{Account, AccountId, Change, Contents, Host, Phase, Presence, capacity, placement};
use basics::human_size;

use crate::api::{Api, Known};
use crate::call::{Call, Reply};
use crate::error::ApiError;
use crate::model::{HostList, HostReport, HostView, ResidentState};

/// `GET /v1/hosts`
pub(crate) async fn list(call: Call) -> Result<Reply, ApiError> {
    let Known { contents, warning } = call.api.known().await?;
    let hosts = describe(&call.api, &contents).await;
    Ok(Reply::json(&HostList { hosts, warnings: warning.into_iter().collect() }))
}

/// `POST /v1/hosts/{name}/drain`
pub(crate) async fn drain(call: Call) -> Result<Reply, ApiError> {
    let loaded = loaded(&call.api).await;
    let is_changed = change(&call, |contents, host| {
        let drained = Host { is_drained: true, ..host.clone() };
        check_others_take_over(contents, &drained)?;
        if host.is_drained {
            return Ok(None);
        }
        check_room(contents, &host.name, &loaded)?;
        Ok(Some(Change::Host(drained)))
    });
    if is_changed.await? {
        tracing::info!(host = call.name(), by = %call.caller, "began to drain a host");
    }
    list(call).await
}

/// `POST /v1/hosts/{name}/undrain`
pub(crate) async fn undrain(call: Call) -> Result<Reply, ApiError> {
    let is_changed = change(&call, |_, host| {
        Ok(host.is_drained.then(|| Change::Host(Host { is_drained: false, ..host.clone() })))
    });
    if is_changed.await? {
        tracing::info!(host = call.name(), by = %call.caller, "let a host take accounts again");
    }
    list(call).await
}

/// `DELETE /v1/hosts/{name}`
pub(crate) async fn forget(call: Call) -> Result<Reply, ApiError> {
    let forgotten = change(&call, |_, Host { name, presence, .. }| {
        if *presence != Presence::Down {
            return Err(ApiError::conflict(format!(
                "the host {name} is not down: drain it, stop its process, and try again"
            )));
        }
        Ok(Some(Change::RemoveHost(name.clone())))
    });
    forgotten.await?;
    tracing::info!(host = call.name(), by = %call.caller, "forgot a host");
    list(call).await
}

/// Makes the change, if any, that `decide` wants for the host of the call's path. Returns true if
/// there was one.
async fn change(
    call: &Call,
    decide: impl Fn(&Contents, &Host) -> Result<Option<Change>, ApiError> + Send + Sync,
) -> Result<bool, ApiError> {
    call.api.fresh().await?;
    let name = call.name();
    let plan = |contents: &Contents| {
        let Some(host) = contents.hosts.get(name) else {
            return Err(ApiError::not_found(format!(
                "there is no host {name:?}: 'meridian host list' shows the names"
            )));
        };
        let change = decide(contents, host)?;
        let is_changed = change.is_some();
        Ok((change.into_iter().collect(), is_changed))
    };
    call.api.host.catalogue().change(plan).await
}

/// The placement leaves an account on a drained host if it has no other, and such a drain would
/// never end.
fn check_others_take_over(contents: &Contents, drained: &Host) -> Result<(), ApiError> {
    let name = &drained.name;
    let mut after = contents.clone();
    after.apply(&Change::Host(drained.clone()));
    if after.hosts.values().all(|host| host.is_drained || host.is_observer || !host.is_running()) {
        return Err(ApiError::conflict(format!(
            "no other host could take the accounts of {name}: start another one with the same \
             --journal and without --observer, or undrain one"
        )));
    }

    let stays =
        |account: &Account| placement::hosts(&after, account).iter().any(|it| it.name == *name);
    let lacks_backend = |account: &Account| {
        let mut others = after.hosts.values().filter(|it| it.is_running() && !it.is_drained);
        !others.any(|host| placement::may_use_backend(&after, account, host))
    };
    match active(&after).find(|account| stays(account)) {
        None => Ok(()),
        Some(account) if lacks_backend(account) => Err(ApiError::conflict(format!(
            "no other host may use the backend of the account {}: see 'meridian host backends'",
            account.name()
        ))),
        Some(account) => Err(ApiError::conflict(format!(
            "no other host could take the account {}, whose regions are {:?}: start or undrain a \
             host there that is no observer, or add a region to the account",
            account.name(),
            account.document.regions
        ))),
    }
}

/// The accounts that serve on each host that answers.
async fn loaded(api: &Api) -> Vec<(String, AccountId)> {
    let mut loaded = Vec::new();
    for (host, report) in api.ask_all::<HostReport>("/v1/residents").await {
        let residents = report.into_iter().flat_map(|report| report.residents);
        let serving = residents.filter(|it| it.state == ResidentState::Serving);
        loaded.extend(serving.map(|resident| (host.clone(), resident.id)));
    }
    loaded
}

/// An account that fits on no other host would wait, while the drained one stood empty.
fn check_room(
    contents: &Contents,
    host: &str,
    loaded: &[(String, AccountId)],
) -> Result<(), ApiError> {
    // The accounts that are still leaving another drained host have their room first.
    let mut after = contents.clone();
    let mut to_move = Vec::new();
    for (place, id) in loaded {
        let Some(account) = contents.account_by_id(*id) else { continue };
        let is_leaving = contents.hosts.get(place).is_some_and(|it| it.is_drained);
        let target = placement::hosts(contents, account).first().map(|it| it.name.as_str());
        if place == host || is_leaving && target == Some(host) {
            to_move.push(&**account);
        } else if is_leaving && let Some(load) = target.and_then(|it| after.loads.get_mut(it)) {
            load.claimed += contents.footprint(*id).memory();
        }
    }

    // The largest is named, because a host with room for that one may have room for them all.
    match capacity::without_room_after_loss(&after, host, to_move).last() {
        None => Ok(()),
        Some(account) => Err(ApiError::conflict(format!(
            "no other host has the {} free that the account {} needs: add a host, or raise the \
             --memory-limit of one",
            human_size(contents.footprint(account.id).memory()),
            account.name()
        ))),
    }
}

fn active(contents: &Contents) -> impl Iterator<Item = &Account> {
    contents.accounts().map(|account| &**account).filter(|account| account.phase == Phase::Active)
}

async fn describe(api: &Api, contents: &Contents) -> Vec<HostView> {
    let mut answers = api.ask_all::<HostReport>("/v1/residents").await;

    let mut placed: HashMap<&str, u64> = HashMap::new();
    for host in active(contents).flat_map(|account| placement::hosts(contents, account)) {
        *placed.entry(&host.name).or_default() += 1;
    }

    let mut views = Vec::new();
    for host in contents.hosts.values() {
        let mut view = HostView {
            name: host.name.clone(),
            presence: host.presence,
            is_drained: host.is_drained,
            region: host.region.clone(),
            is_observer: host.is_observer,
            journal_distance_seconds: None,
            version: host.version.clone(),
            commit: host.commit.clone(),
            level: api.host.catalogue().level_of(&host.name).map(|level| level.0),
            client_urls: host.client_urls.clone(),
            peer_url: host.peer_url.clone(),
            placed: placed.get(host.name.as_str()).copied().unwrap_or(0),
            loaded: None,
            connections: None,
            silence: None,
        };
        match answers.remove(&host.name) {
            None => {}
            Some(Err(error)) => view.silence = Some(error.message),
            Some(Ok(HostReport { mut residents, journal_distance_seconds, .. })) => {
                view.journal_distance_seconds = journal_distance_seconds;
                residents.retain(|resident| resident.state != ResidentState::Failed);
                residents.retain(|it| it.obstacle.is_none() || it.state == ResidentState::Serving);
                view.loaded = Some(residents.len() as u64);
                view.connections = Some(residents.iter().map(|it| it.connections).sum());
            }
        }
        views.push(view);
    }
    views
}

#[cfg(test)]
mod tests {
    use account::{Document, Footprint, HostLoad};

    use super::*;

    fn host(name: &str, region: &str) -> Host {
        Host { region: region.to_owned(), ..Host::named(name) }
    }

    #[test]
    fn a_second_drain_does_not_count_on_the_room_that_the_first_needs() {
        let mut contents = Contents::default();
        let mut loaded = Vec::new();
        for name in ["h1", "h2", "h3"] {
            let host = Host { is_drained: name == "h3", ..Host::named(name) };
            let load = HostLoad { process: host.process, room: Some(30), ..HostLoad::default() };
            contents.apply(&Change::Host(host));
            contents.apply(&Change::Load(name.to_owned(), Some(load)));
        }
        for name in ["h2", "h3"] {
            let account = Account::new(Document::new(name.parse().unwrap()), 0);
            let declined_by = vec!["h1".to_owned()];
            let footprint = Footprint { data_memory: 20, declined_by, ..Footprint::default() };
            loaded.push((name.to_owned(), account.id));
            contents.apply(&Change::Footprint(account.id, Some(footprint)));
            contents.apply(&Change::account(account));
        }

        assert!(check_room(&contents, "h2", &loaded[..1]).is_ok());
        assert!(check_room(&contents, "h2", &loaded).is_err());
    }

    #[test]
    fn a_host_is_drained_only_if_each_account_has_another() {
        let mut document = Document::new("shop".parse().unwrap());
        document.regions = vec!["west".into()];
        let mut contents = Contents::default();
        contents.apply(&Change::account(Account::new(document, 0)));
        contents.apply(&Change::Host(host("w1", "west")));

        let mut refusal_beside = |other: Host| {
            contents.apply(&Change::Host(other));
            let drained = Host { is_drained: true, ..host("w1", "west") };
            check_others_take_over(&contents, &drained).err().map(|error| error.message)
        };
        let down = Host { presence: Presence::Down, ..host("w2", "west") };
        assert!(refusal_beside(down).unwrap().contains("the accounts of w1"));
        assert!(refusal_beside(host("e1", "east")).unwrap().contains("the account shop"));
        let observer = Host { is_observer: true, ..host("w2", "west") };
        assert!(refusal_beside(observer).unwrap().contains("that is no observer"));
        assert_eq!(refusal_beside(host("w2", "west")), None);
    }
}
