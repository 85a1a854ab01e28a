//! The data directory of a starting member: its survey, the decision, and the words for a refusal.

use std::fs::File;
use std::sync::Arc;

use config::{Config, Identity as Ids, InitialClusterState};
use encryption::unblock;
use engine::JournalContents;
use journal::file::{Disk, PinnedFolder};
use journal::stored::{JOURNAL_LOCK, LOCK};
use offline::data_dir::{
    DataDir, Etcd, Facts, Files, Founding, Intent, Layout, Member, Refusal, Start, decide, unusable,
};
use state::Level;
use tokio::sync::watch;

use super::StartError;
use super::hosting::Hosting;
use super::remedy::{self, ArchiveRemedies};
use crate::announce;
use crate::member::MemberError;

/// A member's data directory, and what is known so far of the store that it is to serve.
pub(crate) struct Directory<'a> {
    pub(super) config: &'a Config,
    /// `None` for a single server.
    pub(super) hosting: Option<&'a Hosting>,
    pub(super) data_dir: DataDir,
    pub(super) facts: Facts,
    /// Held by a member of a shared journal once the directory is open.
    pub(super) lock: Option<File>,
    /// Keeps other processes from moving the files until they are locked.
    arranged: Option<File>,
    /// The folder of a server's files, once the directory is open. A host replaces its own.
    pinned: Option<PinnedFolder>,
}

impl<'a> Directory<'a> {
    /// Reads the directory, and changes nothing.
    pub(crate) fn survey(
        config: &'a Config,
        hosting: Option<&'a Hosting>,
    ) -> Result<Self, StartError> {
        let mut data_dir = DataDir::at(&config.data_dir);
        if config.journal.is_shared() && hosting.is_some_and(|hosting| hosting.is_account) {
            data_dir = data_dir.as_cache();
        }
        Ok(Self {
            config,
            hosting,
            facts: data_dir.survey()?,
            data_dir,
            lock: None,
            arranged: None,
            pinned: None,
        })
    }

    /// Decides the start from the facts so far.
    pub(crate) fn decide(&self) -> Result<Start, MemberError> {
        let config = self.config;
        let is_new = config.initial_cluster_state == InitialClusterState::New;
        let may_found = self.hosting.map_or(is_new, |hosting| hosting.may_found);
        let member = Member {
            is_shared: config.journal.is_shared(),
            is_hosted: self.hosting.is_some(),
            cluster_id: config.identity.cluster_id,
            founding: if may_found { Founding::Allowed } else { Founding::Refused },
        };
        decide(&self.facts, &Intent::Serve(member)).map_err(|refusal| self.explain(&refusal))
    }

    fn explain(&self, refusal: &Refusal) -> MemberError {
        use Refusal::{
            ArchiveUsed, JournalEmptied, JournalLost, NothingToJoin, OlderThanArchive, OtherCluster,
        };

        let config = self.config;
        let cause = self.data_dir.explain(refusal).0;
        let message = match (refusal, self.hosting) {
            (OlderThanArchive, hosting) => {
                let remedies = ArchiveRemedies::new(config, hosting);
                return MemberError::Outdated(remedies.explain_older(&cause));
            }
            (ArchiveUsed, _) if self.has_store() => remedy::foreign_archive(config, &cause),
            (JournalLost | JournalEmptied | NothingToJoin | ArchiveUsed, Some(hosting)) => {
                remedy::lost_on_host(config, hosting)
            }
            (OtherCluster { .. }, Some(hosting)) => remedy::foreign_on_host(config, hosting),
            // Only the operator knows whether an empty journal is the wrong one or has lost all.
            (JournalEmptied, None) => return MemberError::Diverged(cause),
            (JournalLost, None) => remedy::lost_journal(config, &cause),
            (ArchiveUsed, None) => remedy::used_archive(config, &cause),
            (NothingToJoin, None) if config.journal.is_shared() => remedy::nothing_to_join(config),
            (Refusal::Etcd(Etcd::Database), None) if config.journal.is_shared() => {
                remedy::etcd_beside_journal(config, &cause)
            }
            _ => cause,
        };
        let is_damage = matches!(refusal, Refusal::Damaged(_));
        let is_loss = matches!(
            refusal,
            JournalLost | JournalEmptied | NothingToJoin | ArchiveUsed | Refusal::OtherStore { .. }
        );
        StartError::Directory { explanation: message, is_damage, is_loss }.into()
    }

    /// True if a restore would put an older state in the place of the one that is here.
    fn has_store(&self) -> bool {
        match self.facts.journal {
            Some(contents) => contents != JournalContents::Empty,
            None => self.facts.files == Files::Journal || self.facts.etcd != Etcd::None,
        }
    }

    /// True if it is the folder of an account.
    pub(super) fn is_account(&self) -> bool {
        self.hosting.is_some_and(|hosting| hosting.is_account)
    }

    /// Creates the directory unless it exists, arranges its files, and locks it if the journal
    /// does not.
    pub(crate) fn open(&mut self) -> Result<(), StartError> {
        self.data_dir.create()?;
        // The folder of a hosted store is flat already, unless `meridian restore` has made it.
        if self.hosting.is_none() || !self.data_dir.is_flat() {
            self.arranged = Some(self.data_dir.arrange(self.layout())?);
        }
        if self.hosting.is_none() {
            let folder = self.data_dir.folder();
            let lock = if self.config.journal.is_shared() { LOCK } else { JOURNAL_LOCK };
            let pinned = PinnedFolder::open(&folder, lock);
            self.pinned = Some(pinned.map_err(|error| unusable(&folder, &error))?);
        }
        if self.config.journal.is_shared() {
            self.lock = Some(self.data_dir.lock()?);
            // The role comes late, if at all. Without guards, an earlier release would accept what
            // a failed start leaves in `member`, and could not keep etcd out of its own store.
            if !self.data_dir.is_flat() {
                self.data_dir.keep_etcd_out();
            }
        }
        if !(self.config.journal.is_shared() && self.is_account()) {
            announce::log_ids(self.ids().cluster_id, self.member_id());
        }
        Ok(())
    }

    /// `disk`, as the member may use it for the files of the open directory.
    pub(super) fn disk(&self, disk: Arc<dyn Disk>) -> Arc<dyn Disk> {
        match &self.pinned {
            Some(folder) => folder.guard(disk),
            None => disk,
        }
    }

    fn layout(&self) -> Layout {
        if self.hosting.is_some() {
            Layout::Flat
        } else if self.config.journal.is_shared() {
            self.data_dir.layout_in_cluster(self.config.level)
        } else {
            Layout::of(self.config.level)
        }
    }

    /// The ids with which the member starts. A shared journal may still change the member's.
    pub(super) fn ids(&self) -> Ids {
        match self.facts.record.ids() {
            Some(recorded) if !self.config.journal.is_shared() => recorded,
            _ => self.config.identity,
        }
    }

    /// The member id from an earlier start.
    pub(super) fn member_id(&self) -> Option<u64> {
        self.facts.record.ids().map(|ids| ids.member_id)
    }
}

/// Lets the next start nest the files of a cluster's member, once no earlier release can join.
pub(super) async fn announce_nesting(data_dir: DataDir, mut levels: watch::Receiver<Level>) {
    if levels.wait_for(|level| Layout::of(*level) == Layout::Nested).await.is_err() {
        return;
    }
    if let Ok(Err(error)) = unblock(move || data_dir.announce_nesting()).await {
        tracing::warn!(%error, "cannot rearrange the data directory");
    }
}
