//! Shows accounts: joins their records with what the hosts report of their members.

use std::collections::{BTreeMap, HashMap};

use account::{Account, AccountId, Contents, Phase, allotment, place, placement};
use aws_lc_rs::digest::{SHA256, digest};
use config::grants::Access;
use host::life::records::{find, time_text};

use crate::api::{Api, Known};
use crate::call::{Call, Reply};
use crate::error::ApiError;
use crate::jobs::JobView;
use crate::model::{
    AccountList, AccountState, AccountView, HostReport, LastSize, ResidentReport, ResidentState,
};
use crate::regions::{self, Answered, Member};

/// Enough of a hash to tell the CAs of one account apart.
const SIGNER_BYTES: usize = 8;

/// The members of one account by host.
type Members = BTreeMap<String, ResidentReport>;

/// What the hosts have answered.
#[derive(Default)]
struct Survey {
    members: HashMap<AccountId, Members>,
    /// What holds up the erasure or the move of an account, and on which host.
    obstacles: HashMap<AccountId, String>,
    /// By the name of the account.
    jobs: HashMap<String, Vec<JobView>>,
    answered: Answered,
    /// The others, each with the reason.
    silent_hosts: BTreeMap<String, String>,
}

/// `GET /v1/accounts`
pub(crate) async fn list(call: Call) -> Result<Reply, ApiError> {
    let api = &call.api;
    let Known { contents, warning } = api.known().await?;
    let mut survey = Survey::take(api, "/v1/residents").await;
    let may_see = |name: Option<&str>| call.rights.permit(Access::Read, name);
    let accounts = contents.accounts().filter(|it| may_see(Some(it.name().as_str())));
    let accounts = accounts.map(|it| survey.view(api, &contents, it)).collect();

    let unreadable = contents.unreadable.iter().filter(|_| may_see(None));
    let unreadable = unreadable.map(|(key, why)| format!("the record {key} is unreadable: {why}"));
    let warnings = warning.into_iter().chain(unreadable).collect();
    Ok(Reply::json(&AccountList { accounts, silent_hosts: survey.silent_hosts, warnings }))
}

/// `GET /v1/accounts/{name}`
pub(crate) async fn show(call: Call) -> Result<Reply, ApiError> {
    let Known { contents, warning } = call.api.known().await?;
    let mut view = describe(&call.api, find(&contents, call.name())?).await;
    view.warnings.extend(warning);
    Ok(Reply::json(&view))
}

/// Asks the hosts about one account.
pub(crate) async fn describe(api: &Api, account: &Account) -> AccountView {
    let mut survey = Survey::take(api, &format!("/v1/residents?account={}", account.name())).await;
    survey.view(api, &api.host.catalogue().contents(), account)
}

/// The hosts on which an account is placed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Hosts {
    None,
    /// One of them has not told what it has loaded.
    Silent,
    Answered,
}

/// The state of an account, from what its hosts have said of its `members`.
pub(crate) fn state(
    contents: &Contents,
    account: &Account,
    hosts: Hosts,
    members: &[Member<'_>],
) -> AccountState {
    let has = |state| members.iter().any(|member| member.state == state);
    let may_lead = |member: &Member<'_>| {
        member.state == ResidentState::Serving
            && contents.hosts.get(member.host).is_none_or(|host| !host.is_observer)
    };

    match account.phase {
        Phase::Filling => AccountState::Filling,
        Phase::Deleted { .. } => AccountState::Deleted,
        Phase::Erasing => AccountState::Erasing,
        Phase::Active if account.is_suspended && !has(ResidentState::Failed) => {
            AccountState::Suspended
        }
        Phase::Active if !members.is_empty() && members.iter().all(|it| it.is_waiting) => {
            AccountState::Waiting
        }
        Phase::Active if members.iter().any(may_lead) => AccountState::Serving,
        Phase::Active if has(ResidentState::Serving) => AccountState::Leaderless,
        // A host tries a failed account again, which must not hide the failure on another.
        Phase::Active if has(ResidentState::Failed) => AccountState::Failed,
        Phase::Active if has(ResidentState::Loading) => AccountState::Loading,
        Phase::Active if hosts == Hosts::None => AccountState::Unplaced,
        Phase::Active if !account.is_founded => AccountState::New,
        Phase::Active if hosts == Hosts::Silent => AccountState::Unknown,
        Phase::Active => AccountState::Unloaded,
    }
}

impl Survey {
    async fn take(api: &Api, path: &str) -> Self {
        let mut survey = Self::default();
        for (host, answer) in api.ask_all::<HostReport>(path).await {
            match answer {
                Ok(report) => {
                    survey.answered.insert(host.clone(), report.journal_distance_seconds);
                    for resident in report.residents {
                        let members = survey.members.entry(resident.id).or_default();
                        members.insert(host.clone(), resident);
                    }
                    for job in report.jobs {
                        let account = job.account.clone().unwrap_or_default();
                        survey.jobs.entry(account).or_default().push(job);
                    }
                    for (id, why) in report.erasures {
                        let text = format!("the erasure is held up on host {host}: {why}");
                        survey.obstacles.insert(id, text);
                    }
                    for (id, why) in report.moves {
                        let text = format!("its move is held up on host {host}: {why}");
                        survey.obstacles.insert(id, text);
                    }
                }
                Err(error) => {
                    survey.silent_hosts.insert(host, error.message);
                }
            }
        }
        survey
    }

    fn view(&mut self, api: &Api, contents: &Contents, account: &Account) -> AccountView {
        let hosts = placement::hosts(contents, account);
        let placement: Vec<String> = hosts.iter().map(|host| host.name.clone()).collect();
        let silences = placement.iter().filter_map(|host| self.silent_hosts.get(host));
        let mut warnings: Vec<String> = silences.cloned().collect();
        let members = self.members.remove(&account.id).unwrap_or_default();

        let hosts = match (placement.is_empty(), warnings.is_empty()) {
            (true, _) => Hosts::None,
            (false, false) => Hosts::Silent,
            (false, true) => Hosts::Answered,
        };
        warnings.extend(self.obstacles.remove(&account.id));

        let briefs = members.iter().map(|(host, member)| Member {
            host,
            state: member.state,
            is_waiting: member.obstacle.is_some(),
            is_leader: member.store.as_ref().is_some_and(|store| store.is_leader),
            lag_seconds: member.store.as_ref().and_then(|store| store.lag_seconds),
        });
        let briefs: Vec<_> = briefs.collect();
        let state = state(contents, account, hosts, &briefs);
        let regions = regions::describe(contents, account, &briefs, &self.answered);

        let (followers, members) = members.into_iter().partition(|(_, member)| member.is_spare);
        let size = contents.footprint(account.id).size;
        AccountView {
            name: account.name().to_string(),
            id: account.id,
            state,
            document: account.into(),
            created: time_text(account.created),
            erase_at: match account.phase {
                Phase::Deleted { erase_at, .. } => Some(time_text(erase_at)),
                _ => None,
            },
            endpoints: api.host.endpoints(account),
            preferred_endpoints: api.host.preferred_endpoints(account),
            is_encrypted: account.key.is_some(),
            is_rotating: account.authorities.len() > 1,
            signer: signer(contents, account),
            last_size: size.map(|size| LastSize { size_bytes: size.bytes, keys: size.keys }),
            backend: Some(place::shown(&account.place.backend).to_owned()),
            moving_to: allotment::destination(contents, account)
                .map(|to| place::shown(to).to_owned()),
            placement,
            regions,
            members,
            followers,
            jobs: self.jobs.remove(account.name().as_str()).unwrap_or_default(),
            warnings,
        }
    }
}

/// Tells the CAs in the credentials of `account` now from earlier and later ones.
fn signer(contents: &Contents, account: &Account) -> Option<String> {
    let own = &account.authorities.first()?.certificate;
    let hash = match contents.service.as_ref()?.trust_changes {
        0 => digest(&SHA256, own.as_bytes()),
        changes => digest(&SHA256, format!("{own}{changes}").as_bytes()),
    };
    Some(hash.as_ref()[..SIGNER_BYTES].iter().map(|byte| format!("{byte:02x}")).collect())
}
