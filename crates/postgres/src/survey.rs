//! Finds the primary's standbys among the hosts of the address, so that they can be
//! [witnesses](crate::witnesses).
//!
//! PostgreSQL tells standbys apart by their `application_name`, and so does this. A name counts
//! only if it is set in the standby's `primary_conninfo` and used once. The default name would not
//! do, because a standby that follows another standby has it too, and goes on receiving when that
//! one is promoted.
//!
//! A standby that is promoted disconnects, and looks like one that never existed. So the names that
//! were once seen are remembered, until the primary's configuration is reloaded.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use address::postgres::Durability;
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use tokio::time::{Instant, timeout};
use tokio_postgres::Row;

use crate::barrier::Identity;
use crate::database::Database;
use crate::failure::{Failure, FailureKind};
use crate::guarantee::{COPIERS, named_standbys, needed_standbys};
use crate::lifetime::{self, Lifetime};
use crate::link::{Link, Purpose};
use crate::query::{SqlResult, column, query};
use crate::session::FAR;
use crate::statement::Statement;
use crate::statements as sql;

/// The time that one server has for its part of a survey.
const TIMEOUT: Duration = Duration::from_secs(3);

/// All standbys of a primary, under one configuration.
pub(crate) struct Survey {
    /// The primary's session.
    session: Identity,
    /// When that session had loaded the configuration.
    configured: String,
    pub(crate) witnesses: Vec<Witness>,
    pub(crate) made: Instant,
}

impl Survey {
    pub(crate) fn is_of(&self, primary: &Link) -> bool {
        primary.session_identity().is_some_and(|identity| identity.0 == self.session.0)
    }

    /// True if an answer of the primary comes from the same session and configuration.
    pub(crate) fn is_configuration_of(&self, rows: &[Row]) -> bool {
        self.session.check(rows).is_ok_and(|configured| configured == self.configured)
    }
}

/// A connection to a standby, and the process with which that receives the primary's log.
pub(crate) struct Witness {
    link: Arc<Link>,
    question: Statement,
    name: String,
    receiver: Receiver,
    /// The names of the standbys that follow this one.
    followers: Vec<String>,
}

/// Identifies a receiving process. A pooler or proxy may lead to another server, which has another
/// start.
#[derive(PartialEq, Eq)]
struct Receiver {
    pid: Option<i32>,
    server_started: std::time::SystemTime,
}

impl Receiver {
    fn of(row: &Row) -> SqlResult<Self> {
        Ok(Self { pid: column(row, 0)?, server_started: column(row, 1)? })
    }
}

impl Witness {
    /// Asks now whether the same process still receives.
    pub(crate) fn is_receiving(&self) -> BoxFuture<'static, bool> {
        let Receiver { pid, server_started } = self.receiver;
        let rows = query(self.link.client(), &self.question, []);
        let is_same = move |rows: Vec<Row>| {
            let found = rows.first().and_then(|row| Receiver::of(row).ok());
            found == Some(Receiver { pid, server_started })
        };
        rows.map(move |rows| rows.is_ok_and(is_same)).boxed()
    }
}

/// Makes surveys, and keeps its connections from one to the next.
pub(crate) struct Surveyor<'a> {
    database: &'a Database,
    /// By their position in the address.
    links: BTreeMap<usize, (Arc<Link>, Statement)>,
    /// The last reason for a failure that was logged.
    logged: Option<String>,
    /// All standbys that have been seen under the configuration of the time `seen_under`.
    seen: BTreeSet<String>,
    seen_under: String,
}

impl<'a> Surveyor<'a> {
    pub(crate) const fn new(database: &'a Database) -> Self {
        let links = BTreeMap::new();
        Self { database, links, logged: None, seen: BTreeSet::new(), seen_under: String::new() }
    }

    /// Returns `None` if reads have to go on with barriers, and logs the reason once.
    pub(crate) async fn survey(&mut self, primary: &Link) -> Option<Survey> {
        // Where the storage keeps the copies, only a write shows that it still takes this server's.
        let durability = self.database.address.durability;
        if durability == Durability::Storage || !primary.has_own_disk() {
            return None;
        }

        match self.find_witnesses(primary).await {
            Ok(survey) => {
                if self.logged.take().is_some() {
                    tracing::info!("linearizable reads no longer write to the database's log");
                }
                Some(survey)
            }
            Err(Failure { text: why, .. }) => {
                self.links.clear();
                if self.logged.as_ref() != Some(&why) {
                    tracing::info!(why, "linearizable reads write to the database's log");
                    self.logged = Some(why);
                }
                None
            }
        }
    }

    async fn find_witnesses(&mut self, primary: &Link) -> SqlResult<Survey> {
        let session = primary.session_identity().ok_or_else(|| unfit("it has no session"))?;
        let rows = in_time(async { Ok(primary.client().query_typed(sql::SENDERS, &[]).await?) });
        let rows = rows.await?;
        let configured = session.check(&rows)?;

        // The barrier compares the configuration with the one whose standbys were checked.
        if !primary.is_configured_at(&configured) {
            return Err(unfit("the server's configuration has just been reloaded"));
        }

        if std::mem::replace(&mut self.seen_under, configured.clone()) != configured {
            self.seen.clear();
        }
        let mut witnesses = Vec::new();
        if let Some(connected) = connected_standbys(&rows[0])? {
            witnesses = self.standbys(primary).await;
            let followers = witnesses.iter().flat_map(|witness| &witness.followers);
            let servers = connected.iter().chain(followers);
            self.seen.extend(servers.filter(|name| !COPIERS.contains(&name.as_str())).cloned());

            // A configuration that is the same on all servers names the primary too.
            let host = &self.database.address.hosts[primary.position].name;
            let own_names = [column(&rows[0], 6)?, host.split('.').next().unwrap_or_default()];
            let is_other = |name: &String| {
                !own_names.iter().chain(&COPIERS).any(|own| own.eq_ignore_ascii_case(name))
            };
            let named = named_standbys(column(&rows[0], 2)?).filter(is_other);
            let names: Vec<_> = connected.into_iter().chain(named).collect();
            self.check_all_are_witnesses(primary, &names, &witnesses)?;
            self.check_none_is_hidden(&witnesses)?;
        }
        Ok(Survey { session: session.clone(), configured, witnesses, made: Instant::now() })
    }

    /// Fails unless the standbys with these `names` and the other hosts of the address are the same
    /// servers. Any that is left over could be promoted unseen.
    fn check_all_are_witnesses(
        &self,
        primary: &Link,
        names: &[String],
        witnesses: &[Witness],
    ) -> SqlResult<()> {
        // The hosts come first: one that is silent would otherwise be reported as not listed.
        for (position, host) in self.database.address.hosts.iter().enumerate() {
            let is_there = |it: &Witness| it.link.position == position && names.contains(&it.name);
            if position != primary.position && !witnesses.iter().any(is_there) {
                return Err(unfit(&format!(
                    "{host} in --journal has not answered within {FAR:?}, or is not a standby that \
                     follows the primary directly with an application_name of its own: check that \
                     server, or remove it from --journal if it is gone for good"
                )));
            }
        }

        for name in names {
            if witnesses.iter().filter(|witness| witness.name == *name).count() != 1 {
                return Err(unfit(&format!(
                    "the standby {name:?} is not exactly one of the hosts in --journal: name every \
                     standby there once, and remove those that are gone from \
                     synchronous_standby_names"
                )));
            }
        }
        Ok(())
    }

    /// Fails if a standby follows a witness, or has been seen and is no witness now.
    fn check_none_is_hidden(&self, witnesses: &[Witness]) -> SqlResult<()> {
        let is_hidden = |name: &&String| {
            witnesses.iter().any(|witness| witness.followers.contains(name))
                || witnesses.iter().all(|witness| witness.name != **name)
        };
        self.seen.iter().find(is_hidden).map_or(Ok(()), |name| {
            Err(unfit(&format!(
                "the standby {name:?} could be promoted unseen: let it follow the primary directly \
                 and name it in --journal, or run SELECT pg_reload_conf() on the primary if it is \
                 gone for good"
            )))
        })
    }

    /// The hosts that are near, and receive the primary's timeline.
    async fn standbys(&mut self, primary: &Link) -> Vec<Witness> {
        let Some(lifetime) = primary.lifetime else { return Vec::new() };
        let address = &self.database.address;
        let mut kept = std::mem::take(&mut self.links);

        let others = (0..address.hosts.len()).filter(|position| *position != primary.position);
        let asked = others.map(|position| {
            let kept = kept.remove(&position).filter(|(link, _)| !link.is_closed());
            in_time(async move {
                let (link, question) = match kept {
                    Some(kept) => kept,
                    None => {
                        let link = Link::open_host(address, position, Purpose::Unchecked).await?;
                        (Arc::new(link), sql::RECEIVER.statement())
                    }
                };
                examine(link, question, lifetime).await
            })
        });

        let witnesses: Vec<_> = join_all(asked).await.into_iter().flatten().flatten().collect();
        for Witness { link, question, .. } in &witnesses {
            self.links.insert(link.position, (Arc::clone(link), question.clone()));
        }
        witnesses
    }
}

/// The names of the standbys that are connected, from a row of [`sql::SENDERS`]. `None` if commits
/// wait for nobody.
fn connected_standbys(row: &Row) -> SqlResult<Option<Vec<String>>> {
    let setting: &str = column(row, 2)?;
    if setting.trim().is_empty() {
        return Ok(None);
    }
    if column::<bool>(row, 4)? {
        return Err(unfit("the role may not see the standbys: GRANT pg_read_all_stats to it"));
    }

    let synchronous = usize::try_from(column::<i64>(row, 5)?).unwrap_or(0);
    if synchronous < needed_standbys(setting).max(1) {
        return Err(unfit("fewer synchronous standbys are connected than a commit waits for"));
    }

    let mut names: Vec<String> = column(row, 3)?;
    names.iter_mut().for_each(|name| name.make_ascii_lowercase());
    names.retain(|name| !COPIERS.contains(&name.as_str()));
    let count = names.len();
    names.sort_unstable();
    names.dedup();
    if names.len() < count {
        return Err(unfit(
            "two standbys have the same name: give each an application_name of its own in its \
             primary_conninfo",
        ));
    }
    Ok(Some(names))
}

/// Makes a witness of a host, if it is a near standby of the server with the lifetime `primary`.
async fn examine(
    link: Arc<Link>,
    question: Statement,
    primary: Lifetime,
) -> SqlResult<Option<Witness>> {
    let client = link.client();
    let has_tables = lifetime::of(&client).await?.is_some_and(|own| own.tables == primary.tables);
    let rows = client.query_typed(sql::UPSTREAM, &[]).await?;
    let Some(row) = rows.first() else { return Ok(None) };

    let timeline = u64::try_from(column::<i32>(row, 2)?).ok();
    let name = application_name(column(row, 3)?);
    // One slow answer may be the machine's fault.
    let is_near = link.ping().await? < FAR || link.ping().await? < FAR;
    if !has_tables || timeline != Some(primary.timeline) || !is_near {
        return Ok(None);
    }

    let receiver = Receiver::of(row)?;
    let mut followers: Vec<String> = column(row, 4)?;
    followers.iter_mut().for_each(|name| name.make_ascii_lowercase());
    let name = name.map(str::to_ascii_lowercase);
    Ok(name.map(|name| Witness { link, question, name, receiver, followers }))
}

/// The name in a receiver's `conninfo`, where settings are separated by spaces and never quoted.
fn application_name(conninfo: &str) -> Option<&str> {
    conninfo.split(' ').find_map(|setting| setting.strip_prefix("application_name="))
}

fn unfit(why: &str) -> Failure {
    Failure::new(FailureKind::Local, why)
}

async fn in_time<T>(answer: impl Future<Output = SqlResult<T>>) -> SqlResult<T> {
    timeout(TIMEOUT, answer).await.map_err(|_| unfit("the server does not answer in time"))?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_setting_names_standbys_in_all_its_forms() {
        let named = |setting| named_standbys(setting).collect::<Vec<_>>();
        for setting in ["s2,s-3", "S2, \"s-3\"", "1 (s2, \"s-3\")", "ANY 2 (s2,\"S-3\", *) "] {
            assert_eq!(named(setting), ["s2", "s-3"], "{setting}");
        }
        assert!(named("*").is_empty());
    }

    #[test]
    fn only_a_name_that_was_set_counts() {
        let named = "user=postgres application_name=s2 fallback_application_name=15/main port=5432";
        assert_eq!(application_name(named), Some("s2"));
        assert_eq!(application_name("user=postgres fallback_application_name=walreceiver"), None);
    }
}
