//! The store that is filled, during one session of the import.

use remote::Failure;
use state::{
    Command, Entry, Epoch, ImportCommand, ImportStep, ImportedRecord, Revision, Timestamp,
};
use wire::grpc::Code;
use wire::import::{self as pb, PositionResponse};

use super::driver::Link;
use super::halt::Halt;

pub(super) const POSITION: &str = "meridian.import.v1.Import/Position";
const STEP: &str = "meridian.import.v1.Import/Step";
/// A member takes a message of this size whatever its `--max-request-bytes`.
const BATCH_BYTES: usize = 480 << 10;
/// The most that the fields of a record take beside its key and value.
const RECORD_OVERHEAD: usize = 56;

/// A session. After any error it must not be used again, because a step of unknown outcome can
/// still arrive. The next session rules that out, and reads where the store stands.
pub(super) struct Target<'a> {
    pub(super) link: Link<'a>,
    /// The import as the session has found it.
    pub(super) intake: pb::Intake,
    pub(super) revision: Revision,
    pub(super) compact_revision: Revision,
    /// Records that are not sent yet, and their size.
    batch: Vec<ImportedRecord>,
    batch_bytes: usize,
}

pub(super) fn position(link: &Link<'_>) -> Result<PositionResponse, Halt> {
    link.call_if_known(POSITION, &())?.ok_or_else(|| {
        Halt::Refused(format!(
            "{} is no Meridian that can import: check --to, and that it runs this version",
            link.url
        ))
    })
}

/// True if `link` leads to the store of this import, which has taken over an address of the source.
pub(super) fn is_store_of(link: &Link<'_>, intake: &pb::Intake) -> bool {
    position(link).is_ok_and(|position| position.intake.is_some_and(|it| it.id == intake.id))
}

impl<'a> Target<'a> {
    /// Begins session number `session` of the import of `source`.
    pub(super) fn begin(link: Link<'a>, source: &str, session: u64) -> Result<Self, Halt> {
        let begin = ImportStep::Begin { source: source.to_owned(), id: rand::random() };
        send(&link, session, begin)?;

        let PositionResponse { revision, compact_revision, intake, .. } = position(&link)?;
        Ok(Self {
            link,
            intake: intake.filter(|intake| intake.session == session).ok_or(Halt::Displaced)?,
            revision: Revision(revision),
            compact_revision: Revision(compact_revision),
            batch: Vec::new(),
            batch_bytes: 0,
        })
    }

    pub(super) fn step(&self, step: ImportStep) -> Result<(), Halt> {
        send(&self.link, self.intake.session, step)
    }

    /// Adds the next record of the history. It may be held back until [`Target::reach`].
    pub(super) fn add(&mut self, record: ImportedRecord) -> Result<(), Halt> {
        let bytes = record.bytes() + RECORD_OVERHEAD;
        if self.batch_bytes + bytes > BATCH_BYTES && !self.batch.is_empty() {
            // More of the new record's revision may follow, and none of an earlier one.
            self.send_batch(Revision(record.at.main.0 - 1))?;
        }
        self.batch.push(record);
        self.batch_bytes += bytes;
        Ok(())
    }

    /// Sends what is held back. All records up to `revision` have been added, and no others.
    pub(super) fn reach(&mut self, revision: Revision) -> Result<(), Halt> {
        if revision > self.revision { self.send_batch(revision) } else { Ok(()) }
    }

    fn send_batch(&mut self, upto: Revision) -> Result<(), Halt> {
        self.batch_bytes = 0;
        let records = std::mem::take(&mut self.batch);
        self.step(ImportStep::Records { records, upto })?;
        self.revision = upto;
        Ok(())
    }

    /// Compacts at `revision`, unless the store is compacted that far.
    pub(super) fn compact(&mut self, revision: Revision) -> Result<(), Halt> {
        if revision > self.compact_revision {
            self.step(ImportStep::Compact(revision))?;
            self.compact_revision = revision;
        }
        Ok(())
    }
}

fn send(link: &Link<'_>, session: u64, step: ImportStep) -> Result<(), Halt> {
    let commands = vec![Command::Import(Box::new(ImportCommand { session, step }))];
    let entry = Entry { epoch: Epoch(0), clock: Timestamp(0), commands, origins: Vec::new() };
    let request = pb::StepRequest { entry: entry.encode() };
    match link.driver.wait(link.try_call::<pb::StepResponse>(STEP, &request))? {
        Ok(_) => Ok(()),
        // Another run has come between, or the store's database has gone back in time.
        Err(Failure::Status(Code::Aborted, why)) => match position(link)?.intake {
            Some(intake) if intake.session > session => Err(Halt::Displaced),
            _ => Err(Halt::Outage(why)),
        },
        Err(failure) => Err(link.failed(&failure)),
    }
}
