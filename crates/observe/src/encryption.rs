//! The state of encryption for operators: log lines, metrics and the lines of `meridian status`.

use std::time::{Duration, Instant};

use basics::human_size;
use encryption::IDENTITY;
use encryption::rotation::{KeyState, Phase, Place, Status};
use parking_lot::Mutex;
use wire::doctor::Detail;

use super::exposition::Exposition;
use super::series;
use super::timestamp::timestamp;

/// The newest status of the key rotation. It is empty without `--encryption-config`.
#[derive(Debug, Default)]
pub struct EncryptionStatus {
    status: Mutex<Option<Status>>,
    /// When the phase last changed, which it does with every step of a rewrite too.
    advanced_at: Mutex<Option<Instant>>,
}

/// A key rotation that has not ended.
#[derive(Clone, Debug)]
pub struct Rotating {
    /// Its phase.
    pub phase: Phase,
    /// The phase in words.
    pub description: String,
    /// The time since it last made progress.
    pub unchanged_for: Duration,
}

impl EncryptionStatus {
    /// Stores `status` and logs the differences. Returns true if there are any.
    pub fn update(&self, status: Status) -> bool {
        let before = self.status.lock().replace(status.clone()).unwrap_or_default();
        for error in status.problems.iter().filter(|error| !before.problems.contains(error)) {
            tracing::warn!(error, "encryption keys need attention");
        }
        if (&status.write_key, &status.phase) != (&before.write_key, &before.phase) {
            let write_key = &status.write_key;
            let rotation = phase(&status.phase);
            tracing::info!(write_key, rotation, "encryption status");
        }

        let mut advanced_at = self.advanced_at.lock();
        if advanced_at.is_none() || status.phase != before.phase {
            *advanced_at = Some(Instant::now());
        }
        status != before
    }

    /// The rotation, until it is complete. `None` without encryption.
    pub fn rotating(&self) -> Option<Rotating> {
        let now = self.status.lock().as_ref()?.phase.clone();
        let unchanged_for = self.advanced_at.lock().as_ref()?.elapsed();
        (now != Phase::Complete).then(|| Rotating {
            description: phase(&now),
            phase: now,
            unchanged_for,
        })
    }

    /// True if the member is known to write with a key, and not in clear text.
    pub fn is_encrypting(&self) -> bool {
        self.status.lock().as_ref().is_some_and(|it| !matches!(&*it.write_key, "" | IDENTITY))
    }

    /// The bytes that the rotation still rewrites on this member; at least 1 while it does.
    pub fn bytes_to_rewrite(&self) -> u64 {
        match self.status.lock().as_ref().map(|status| &status.phase) {
            Some(Phase::Rewriting { written, estimate }) => {
                estimate.saturating_sub(*written).max(1)
            }
            _ => 0,
        }
    }

    /// The current failures of the KMS, the key file or the rotation.
    pub fn problems(&self) -> Vec<String> {
        self.status.lock().iter().flat_map(|status| status.problems.clone()).collect()
    }

    /// The write key, the rotation, the other keys and the problems, for people to read.
    pub fn details(&self) -> Vec<Detail> {
        let Some(status) = &*self.status.lock() else { return Vec::new() };
        let detail = |name: &str, text: &str| Detail {
            name: name.to_owned(),
            text: text.replace(char::is_control, " "),
        };

        let writing = match status.write_key.as_str() {
            IDENTITY => "writing clear text".to_owned(),
            key => format!("writing with {key}"),
        };
        let mut details =
            vec![detail("encryption", &writing), detail("rotation", &phase(&status.phase))];
        for (name, state) in status.keys().filter(|(name, _)| **name != status.write_key) {
            details.push(detail("key", &format!("{name} {}", verdict(name, state))));
        }
        details.extend(status.problems.iter().map(|problem| detail("warning", problem)));
        details
    }

    /// The [details](Self::details) as lines for `/readyz?verbose`.
    pub fn lines(&self) -> String {
        self.details().iter().map(|Detail { name, text }| format!("[i]{name}: {text}\n")).collect()
    }

    /// Writes the metrics of the key rotation; none without encryption.
    pub fn expose(&self, out: &mut Exposition) {
        let Some(status) = &*self.status.lock() else { return };
        let rotating = u8::from(status.phase != Phase::Complete);
        out.write(series::ENCRYPTION_ROTATING, rotating);
        out.write(series::ENCRYPTION_PROBLEMS, status.problems.len());
        out.begin(series::ENCRYPTION_KEY_NEEDED);
        for (key, state) in status.keys() {
            out.sample(
                series::ENCRYPTION_KEY_NEEDED,
                [key],
                u8::from(matches!(state, KeyState::Needed(_))),
            );
        }
    }
}

fn phase(phase: &Phase) -> String {
    match phase {
        Phase::Checking => "checking the stored data; keep all keys".to_owned(),
        Phase::Waiting(why) => format!("waiting: {why}; keep all keys"),
        Phase::Rewriting { written, estimate } => {
            let written = human_size(*written);
            format!("writing a checkpoint, {written} of about {}", human_size(*estimate))
        }
        Phase::Draining => "waiting for old checkpoints and entries to be removed".to_owned(),
        Phase::Complete => "complete".to_owned(),
    }
}

fn verdict(key: &str, state: &KeyState) -> String {
    let fate = if key == IDENTITY { "may be removed" } else { "may be destroyed" };
    match state {
        KeyState::Unused(since) => format!("{fate}: not needed since {}", timestamp(*since)),
        KeyState::Needed(places) => {
            format!("is needed by {}", places.iter().map(place).collect::<Vec<_>>().join(", "))
        }
    }
}

fn place(place: &Place) -> String {
    match place {
        Place::Writer(member) => format!("writes of member {member}"),
        Place::Journal => "the journal".to_owned(),
        Place::SharedCheckpoint => "a shared checkpoint".to_owned(),
        Place::Checkpoint(member) => format!("a checkpoint of member {member}"),
        Place::Preserved(member) => format!("checkpoints/lost of member {member}"),
        Place::Archive(None) => "the archive".to_owned(),
        Place::Archive(Some(until)) => format!("the archive until {}", timestamp(*until)),
    }
}
