//! Confirms that a shared journal holds the store that this process is meant for.
//!
//! The check comes before anything is written to the journal, the archive or the data directory, so
//! a start with a wrong address or token leaves nothing behind that the corrected one trips over.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use backup::owner::Owner;
use config::{Config, InitialClusterState};
use engine::{JournalContents, StoreId};
use journal::{Journal, Objects};
use offline::timeline::SharedStore;
use peers::KnownStore;

use super::directory::Keeping;
use super::hosting::Hosting;
use super::journal::Opened;
use super::{StartError, directory, texts};
use crate::announce::Origin;
use crate::member::MemberError;

/// The file in the data directory that names the store. It is not part of the identity file,
/// because earlier versions write that one anew without the lines that they do not know.
pub(super) const FILE: &str = "store";

/// What a data directory remembers of the last start.
#[derive(Debug, PartialEq, Eq)]
struct Remembered {
    store: StoreId,
    /// The value of `--initial-advertise-peer-urls`.
    peer_urls: String,
    /// The id by which the store's archive knows it, if it has had one.
    archive_owner: Option<Owner>,
}

impl Remembered {
    fn read(dir: &Path) -> Result<Option<Self>, StartError> {
        let file = dir.join(FILE);
        let bytes = match fs::read(&file) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(directory::failed(&file, &error)),
        };

        let damaged =
            || StartError(format!("{} is damaged: delete it and start again", file.display()));
        Self::parse(&String::from_utf8_lossy(&bytes)).map(Some).ok_or_else(damaged)
    }

    fn parse(text: &str) -> Option<Self> {
        let line = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
        Some(Self {
            store: StoreId::parse(line("store ")?)?,
            peer_urls: line("peer-urls ")?.to_owned(),
            archive_owner: line("archive-owner ").map(Owner::from_word),
        })
    }

    fn text(&self) -> String {
        let mut text = format!("store {}\npeer-urls {}\n", self.store, self.peer_urls);
        if let Some(owner) = &self.archive_owner {
            text += &format!("archive-owner {}\n", owner.to_word());
        }
        text
    }
}

/// A shared journal that has passed the check, and what the data directory knows of it.
pub struct ConfirmedStore {
    /// The member id from an earlier start.
    pub(super) member: Option<u64>,
    /// The store's identity, for peer connections.
    pub(super) known: KnownStore,
    pub(super) objects: Arc<dyn Objects>,
    remembered: Option<Remembered>,
    contents: JournalContents,
    /// The id under which this start has bound an archive.
    pub(super) archive_owner: Option<Owner>,
    pub(super) keeping: Keeping,
}

impl ConfirmedStore {
    /// Compares the journal with the flags and the data directory. `member` is the id in that
    /// directory. Returns `None` for a file journal, which lies in the data directory and cannot be
    /// mistaken.
    pub(super) async fn check(
        config: &Config,
        opened: &Opened,
        member: Option<u64>,
        hosting: Option<&Hosting>,
    ) -> Result<Option<Self>, MemberError> {
        let Some(objects) = opened.objects.clone() else { return Ok(None) };
        let Some(hosting) = hosting else {
            return Self::check_shared(config, &*opened.journal, objects, member).await.map(Some);
        };

        let keeping = if hosting.is_account { Keeping::Cache } else { Keeping::Durable };
        let remembered = match Remembered::read(&config.data_dir) {
            Err(_) if keeping == Keeping::Cache => None,
            read => read?,
        };
        let contents = JournalContents::of(&*opened.journal, &*objects).await?;
        let has_existed = !hosting.may_found || member.is_some() || remembered.is_some();
        if contents == JournalContents::Empty && has_existed {
            return Err(MemberError::Refused(hosting.lost.clone()));
        }
        check_same(config, remembered.as_ref(), contents)?;
        Ok(Some(Self { keeping, ..Self::new(member, objects, remembered, contents) }))
    }

    /// The same check of a shared journal that the caller has opened, as the simulation does.
    ///
    /// # Errors
    /// If the journal holds another store, or none although there should be one.
    pub async fn check_shared(
        config: &Config,
        journal: &dyn Journal,
        objects: Arc<dyn Objects>,
        member: Option<u64>,
    ) -> Result<Self, MemberError> {
        let remembered = Remembered::read(&config.data_dir)?;
        let contents = JournalContents::of(journal, &*objects).await?;
        check_contents(config, remembered.as_ref(), member, contents)?;
        Ok(Self::new(member, objects, remembered, contents))
    }

    /// The store of a member that has just moved its file journal to `objects`.
    pub(super) fn moved(member: u64, objects: Arc<dyn Objects>, known: KnownStore) -> Self {
        Self { known, ..Self::new(Some(member), objects, None, JournalContents::Unidentified) }
    }

    fn new(
        member: Option<u64>,
        objects: Arc<dyn Objects>,
        remembered: Option<Remembered>,
        contents: JournalContents,
    ) -> Self {
        let known = KnownStore::default();
        if let JournalContents::Store(id) = contents {
            known.set(id);
        }
        let keeping = Keeping::Durable;
        Self { member, known, objects, remembered, contents, archive_owner: None, keeping }
    }

    pub(super) fn origin(&self) -> Origin {
        match (self.contents, self.member) {
            (JournalContents::Empty, _) => Origin::Created,
            (_, None) => Origin::Joined,
            (_, Some(_)) => Origin::Resumed,
        }
    }

    /// True if this start names no other peer URLs than the last one.
    pub(super) fn has_same_peer_urls(&self, config: &Config) -> bool {
        self.remembered.as_ref().is_some_and(|remembered| remembered.peer_urls == peer_urls(config))
    }

    /// Gives the store an identity if it has none, and records that in the data directory. Returns
    /// the identity, unless it could not be stored.
    ///
    /// Call this only after the engine has opened. By then it has compared the journal with what
    /// this directory had applied, so a directory of another store cannot pass its identity on to
    /// one that has none.
    ///
    /// # Errors
    /// If the journal has meanwhile got the identity of another store.
    pub async fn record(&self, config: &Config) -> Result<Option<StoreId>, StartError> {
        let store = match self.contents {
            JournalContents::Store(id) => id,
            JournalContents::Empty | JournalContents::Unidentified => {
                // A database that is restored from an old backup may have lost the identity, but
                // not the store.
                let wanted = self.remembered.as_ref().map_or_else(StoreId::random, |it| it.store);
                match wanted.assign(&*self.objects).await {
                    Ok(id) => id,
                    Err(error) => {
                        // A member must also start when the database is full.
                        tracing::warn!(
                            %error,
                            "cannot store the store's identity; the next start tries again"
                        );
                        return Ok(None);
                    }
                }
            }
        };
        check_same(config, self.remembered.as_ref(), JournalContents::Store(store))?;
        self.known.set(store);

        // A start without --archive does not make the member forget the archive.
        let earlier_owner = || self.remembered.as_ref()?.archive_owner.clone();
        let archive_owner = self.archive_owner.clone().or_else(earlier_owner);
        let current = Remembered { store, peer_urls: peer_urls(config), archive_owner };
        let file = config.data_dir.join(FILE);
        let write = |text: &str| match self.keeping {
            Keeping::Durable => directory::write(&file, text),
            Keeping::Cache => fs::write(&file, text),
        };
        if self.remembered.as_ref() != Some(&current)
            && let Err(error) = write(&current.text())
        {
            // Likewise when its disk is full.
            tracing::warn!(%error, "cannot record the store's identity in the data directory");
        }
        Ok(Some(store))
    }
}

/// Refuses a journal that holds another store than the data directory, for a command that would
/// change it.
pub(super) async fn check_directory(
    config: &Config,
    store: &SharedStore,
) -> Result<(), StartError> {
    let contents = JournalContents::of(&*store.journal, &*store.objects).await;
    let contents = contents.map_err(|error| StartError(error.to_string()))?;
    check_same(config, Remembered::read(&config.data_dir)?.as_ref(), contents)
}

/// The identity of the store that the data directory was last used with.
pub(crate) fn remembered_store(config: &Config) -> Result<Option<StoreId>, StartError> {
    Ok(Remembered::read(&config.data_dir)?.map(|remembered| remembered.store))
}

/// The id by which the store's archive knows it, as the data directory remembers it.
pub(super) fn remembered_archive_owner(config: &Config) -> Result<Option<Owner>, StartError> {
    Ok(Remembered::read(&config.data_dir)?.and_then(|remembered| remembered.archive_owner))
}

/// Makes the comparison of [`ConfirmedStore::check`] without an open journal. `contents` is `None`
/// if they are not known.
pub(super) fn foresee(
    config: &Config,
    member: Option<u64>,
    contents: Option<JournalContents>,
) -> Result<(), MemberError> {
    let remembered = Remembered::read(&config.data_dir)?;
    let Some(contents) = contents else { return Ok(()) };
    check_contents(config, remembered.as_ref(), member, contents)
}

fn check_contents(
    config: &Config,
    remembered: Option<&Remembered>,
    member: Option<u64>,
    contents: JournalContents,
) -> Result<(), MemberError> {
    check_same(config, remembered, contents)?;

    if contents == JournalContents::Empty {
        if member.is_some() || remembered.is_some() {
            return Err(MemberError::Diverged(emptied(config)));
        }
        if config.initial_cluster_state == InitialClusterState::Existing
            && !basics::planted("existing-founds-store")
        {
            return Err(nothing_to_join(config).into());
        }
    }
    Ok(())
}

fn check_same(
    config: &Config,
    remembered: Option<&Remembered>,
    contents: JournalContents,
) -> Result<(), StartError> {
    match (remembered, contents) {
        (Some(Remembered { store, .. }), JournalContents::Store(found)) if *store != found => {
            Err(StartError(format!(
                "{} belongs to store {store}, and --journal holds store {found}: name the journal \
                 that the directory was used with, or, if the store was replaced on purpose, as by \
                 `meridian restore`, start with an empty --data-dir",
                config.data_dir.display()
            )))
        }
        _ => Ok(()),
    }
}

fn emptied(config: &Config) -> String {
    format!(
        "{} belongs to a member of a store, and the journal is empty. Check --journal first; a new \
         store needs an empty --data-dir. If --journal is right, its database has lost entries, \
         all of them",
        config.data_dir.display()
    )
}

/// The error for `--initial-cluster-state existing` on an empty journal.
pub(super) fn nothing_to_join(config: &Config) -> StartError {
    StartError(format!(
        "--initial-cluster-state existing, but --journal holds no cluster with the token {:?}: \
         give the --initial-cluster-token and --journal of the other members (`etcdctl member add` \
         prints neither), or create a new cluster with --initial-cluster-state new",
        config.initial_cluster_token
    ))
}

fn peer_urls(config: &Config) -> String {
    texts(&config.initial_advertise_peer_urls).join(",")
}
