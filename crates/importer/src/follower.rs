//! Keeps the store equal to the source, from the source's watch.

use std::time::{Duration, Instant};

use basics::counted;
use observe::jobs::Unit;
use observe::progress::{Lines, summary};
use remote::Client;
use state::Revision;
use tokio::time::timeout;
use wire::import::intake::Phase;

use super::feed::{Changes, Feed};
use super::halt::Halt;
use super::source::{Source, SourceKind, Users};
use super::target::Target;
use super::{copy, snapshot};

/// How often the source is asked for its revision, compaction and users.
const SURVEY_INTERVAL: Duration = Duration::from_secs(2);
/// While the store keeps up, the lag is printed only this often.
const CALM_REPORT_INTERVAL: Duration = Duration::from_secs(60);
/// Changes are collected for this long, so that a busy source costs the store few appends.
const GATHER: Duration = Duration::from_millis(50);
/// The responses of the watch that are taken at a time.
const ROUND: usize = 4096;
/// The longest wait for a revision that the source is known to have.
const SILENCE: Duration = Duration::from_secs(30);

/// A store that has had its copy, and the watch that continues it.
pub(super) struct Follower<'a> {
    pub(super) source: Source<'a>,
    pub(super) target: Target<'a>,
    pub(super) feed: Feed,
}

impl<'a> Follower<'a> {
    /// Opens the watch, and copies the source first if that is needed or `is_behind` says so.
    pub(super) fn start(
        client: &Client<'_>,
        source: Source<'a>,
        mut target: Target<'a>,
        is_behind: bool,
        lines: &mut Lines<'_>,
    ) -> Result<Self, Halt> {
        let revision = source.revision()?;
        if revision < target.revision {
            return Err(Halt::Refused(format!(
                "the source is at revision {revision}, and the store at {}: the source has been \
                 restored or replaced since. Import it into a new, empty store",
                target.revision
            )));
        }

        // A watch from the compacted revision itself may lack its deletions, in etcd before 3.5.16.
        let is_compacted = || source.compaction_after(target.revision, revision);
        if is_behind || target.intake.phase() == Phase::Copying || is_compacted()?.is_some() {
            let feed = Feed::open(client, &source.link, &source.span, revision)?;
            copy::copy(&source, revision, &mut target, lines)?;
            return Ok(Self { source, target, feed });
        }
        let feed = Feed::open(client, &source.link, &source.span, target.revision)?;
        Ok(Self { source, target, feed })
    }

    /// Follows until something halts it.
    pub(super) fn follow(&mut self, lines: &mut Lines<'_>) -> Result<!, Halt> {
        let mut reported: Option<Instant> = None;
        loop {
            let newest = self.source.revision()?;
            self.catch_up(newest, lines)?;
            self.follow_compaction()?;
            self.follow_users(lines)?;

            if reported.is_none_or(|at| at.elapsed() >= CALM_REPORT_INTERVAL) {
                reported = Some(Instant::now());
                lines.say(&self.describe_lag()?);
            }
            let until = Instant::now() + SURVEY_INTERVAL;
            while Instant::now() < until {
                self.take(SURVEY_INTERVAL)?;
                self.source.link.driver.pause(GATHER)?;
            }
        }
    }

    fn describe_lag(&self) -> Result<String, Halt> {
        // The revisions of a prefix or a kine have gaps, so their difference says nothing.
        let lag = match self.source.kind {
            SourceKind::Etcd => {
                counted((self.source.revision()?.0 - self.target.revision.0).max(0), "revision")
            }
            SourceKind::Tenant | SourceKind::Kine => counted(self.feed.waiting(), "change"),
        };
        let revision = self.target.revision;
        Ok(format!("following at revision {revision}, {lag} behind; ready for --cut-over"))
    }

    /// Takes the changes up to `revision`, or from a prefix or a kine all that have arrived.
    pub(super) fn catch_up(
        &mut self,
        revision: Revision,
        lines: &mut Lines<'_>,
    ) -> Result<(), Halt> {
        if self.source.kind != SourceKind::Etcd {
            return self.take(Duration::ZERO).map(drop);
        }

        let first = self.target.revision;
        let mut job = None;
        let mut reported = Instant::now();
        while self.target.revision < revision {
            if self.take(SILENCE)?.is_none() {
                let url = &self.source.link.url;
                return Err(Halt::Outage(format!("{url}: the watch lacks revision {revision}")));
            }
            if reported.elapsed() >= SURVEY_INTERVAL {
                reported = Instant::now();
                let job = job.get_or_insert_with(|| lines.job("catching up", Unit::Revisions));
                let reached = self.target.revision.min(revision);
                job.update(reached.0.abs_diff(first.0), revision.0.abs_diff(first.0));
                let behind = counted(revision.0 - reached.0, "revision");
                let progress = summary(&job.estimate(), reported);
                lines.say(&format!("catching up: {progress} ({behind} behind)"));
            }
        }
        job.into_iter().for_each(observe::jobs::Job::finish);
        Ok(())
    }

    /// Waits at most `patience` for changes, and passes on all that have arrived. Returns `None` if
    /// there were none, and otherwise whether one of them was a put.
    pub(super) fn take(&mut self, patience: Duration) -> Result<Option<bool>, Halt> {
        let feed = &mut self.feed;
        let first = self.source.link.driver.wait(async { timeout(patience, feed.next()).await })?;
        let Ok(first) = first else { return Ok(None) };

        let mut reached = self.target.revision;
        let mut has_put = self.add(first?, &mut reached)?;
        for _ in 0..ROUND {
            let Some(changes) = self.feed.arrived()? else { break };
            has_put |= self.add(changes, &mut reached)?;
        }
        self.target.reach(reached)?;
        Ok(Some(has_put))
    }

    /// Adds the changes after `reached`, and moves that on. True if there was a put among them.
    fn add(&mut self, changes: Changes, reached: &mut Revision) -> Result<bool, Halt> {
        // The watch has begun before the snapshot was taken.
        let known = *reached;
        let mut has_put = false;
        for record in changes.records.into_iter().filter(|record| record.at.main > known) {
            // Every revision of etcd has an event, except after a restore that has raised it.
            if self.source.kind == SourceKind::Etcd && record.at.main > reached.next() {
                return Err(Halt::Behind);
            }
            *reached = record.at.main;
            has_put |= record.version.is_some();
            self.target.add(record)?;
        }
        Ok(has_put)
    }

    pub(super) fn follow_compaction(&mut self) -> Result<(), Halt> {
        let Target { compact_revision, revision, .. } = self.target;
        let compacted = self.source.compaction_after(compact_revision, revision)?;
        compacted.map_or(Ok(()), |revision| self.target.compact(revision))
    }

    /// False if the users of the source are known to differ from those that the store has noted.
    pub(super) fn has_users(&self, users: Users) -> bool {
        let noted = &self.target.intake;
        match users {
            Users::At { is_enabled, revision } => {
                (is_enabled, revision) == (noted.auth_enabled, noted.auth_revision.max(1))
            }
            Users::Unnumbered { exist } => !exist || noted.auth_revision > 1,
        }
    }

    pub(super) fn follow_users(&mut self, lines: &mut Lines<'_>) -> Result<(), Halt> {
        if self.source.kind == SourceKind::Etcd && !self.has_users(self.source.users()?) {
            self.copy_users(lines)?;
        }
        Ok(())
    }

    /// Only a snapshot has the hashes of the passwords.
    pub(super) fn copy_users(&mut self, lines: &mut Lines<'_>) -> Result<(), Halt> {
        lines.say("reading the users and roles again");
        copy::copy_users(&snapshot::fetch(&self.source.link, lines)?, &mut self.target)
    }
}
