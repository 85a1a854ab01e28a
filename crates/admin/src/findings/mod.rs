//! The diagnosis of a service, for `/v1/diagnosis` and `/metrics`.
//!
//! Each host looks at itself and at the accounts that it has loaded (`observation.rs`). The host
//! that was asked collects those observations, and `conclusion.rs` turns them and the catalogue
//! into the answer without I/O: `hosts.rs`, `accounts.rs`, `capacity.rs` and `upkeep.rs` have the
//! rules, and `merge.rs` states once what many share. `tenants.rs` keeps what a tenant causes out
//! of the service's verdict. Nothing here loads an account, or needs the database to answer.

mod accounts;
mod capacity;
mod conclusion;
mod hosts;
mod merge;
mod observation;
mod tenants;
mod upkeep;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use account::Presence;
use config::grants::Access;
use diagnosis::Asker;
use futures::future::join_all;
use host::life::records::find;

pub(crate) use self::conclusion::{Facts, conclude};
pub(crate) use self::hosts::STATES as HOST_STATES;
pub(crate) use self::observation::{Loaded, Observation, observe, off_the_runtime};
use crate::Request;
use crate::api::Api;
use crate::call::{Call, Reply};
use crate::error::ApiError;

/// A host examines the catalogue's member for 2.5 s at most, so one that takes this long is stuck.
const PATIENCE: Duration = Duration::from_secs(4);

/// `GET /v1/diagnosis`
pub(crate) async fn of_service(call: Call) -> Result<Reply, ApiError> {
    let api = &call.api;
    let asker = asker(&call)?;
    let named = call.query("account");
    let is_limited = named.is_none() && call.switch("own")?;
    if !is_limited {
        call.rights.check(Access::Read, named)?;
    }
    let (own, mut answers) = tokio::join!(observe(api, asker), ask_others(api, asker));
    answers.insert(api.host.name().to_owned(), Ok(own?));

    // The catalogue is read last, so that it has whatever the observations have waited for.
    let contents = api.host.catalogue().contents();
    if let Some(name) = named
        && contents.service.is_some()
        && !accounts::is_unreadable(&contents, name)
    {
        find(&contents, name)?;
    }

    let mut only = named.map(|name| vec![name.to_owned()]);
    if is_limited {
        let names = contents.accounts().map(|account| account.name().to_string());
        only = Some(names.filter(|name| call.rights.permit(Access::Read, Some(name))).collect());
    }

    let facts = Facts::new(api.host.name(), contents, answers);
    let diagnosis = off_the_runtime(move || conclude(&facts, only.as_deref())).await?;
    let sees_hosts = call.rights.permit(Access::Read, None);
    Ok(Reply::json(&if sees_hosts { diagnosis } else { diagnosis.without_hosts() }))
}

/// `GET /v1/diagnosis/host`
pub(crate) async fn of_host(call: Call) -> Result<Reply, ApiError> {
    Ok(Reply::json(&observe(&call.api, asker(&call)?).await?))
}

fn asker(call: &Call) -> Result<Asker, ApiError> {
    Ok(if call.switch("repeated")? { Asker::Page } else { Asker::Command })
}

/// The observations of the other hosts that are not down, or why they have given none.
async fn ask_others(api: &Arc<Api>, asker: Asker) -> BTreeMap<String, Result<Observation, String>> {
    let path = format!("/v1/diagnosis/host?repeated={}", asker != Asker::Command);
    let ask = async |name: &String| {
        let answer = api.ask(name, Request::get(path.clone()).within(PATIENCE)).await;
        (name.clone(), answer.map(Observation::completed).map_err(|error| error.message))
    };

    let contents = api.host.catalogue().contents();
    let mut asking = Vec::new();
    for (name, host) in &contents.hosts {
        if name != api.host.name() && host.presence != Presence::Down {
            asking.push(ask(name));
        }
    }
    join_all(asking).await.into_iter().collect()
}

#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;
