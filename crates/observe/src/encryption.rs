//! The state of encryption for operators: log lines, metrics and the lines of `meridian status`.

use basics::human_size;
use encryption::IDENTITY;
use encryption::rotation::{KeyState, Phase, Place, Status};
use parking_lot::Mutex;

use super::exposition::Exposition;
use super::exposition::Type::Gauge;
use super::timestamp::timestamp;

/// The newest status of the key rotation. It is empty without `--encryption-config`.
#[derive(Debug, Default)]
pub struct EncryptionStatus(Mutex<Option<Status>>);

impl EncryptionStatus {
    /// Stores `status` and logs the differences. Returns true if there are any.
    pub fn update(&self, status: Status) -> bool {
        let before = self.0.lock().replace(status.clone()).unwrap_or_default();
        for error in status.problems.iter().filter(|error| !before.problems.contains(error)) {
            tracing::warn!(error, "encryption keys need attention");
        }
        if (&status.write_key, &status.phase) != (&before.write_key, &before.phase) {
            let write_key = &status.write_key;
            let rotation = phase(&status.phase);
            tracing::info!(write_key, rotation, "encryption status");
        }
        status != before
    }

    /// True while stored data is known to need a rewrite with the first key.
    pub fn is_rotating(&self) -> bool {
        let settled = |status: &Status| matches!(status.phase, Phase::Checking | Phase::Complete);
        !self.0.lock().as_ref().is_none_or(settled)
    }

    /// The bytes that the rotation still rewrites on this member; at least 1 while it does.
    pub fn bytes_to_rewrite(&self) -> u64 {
        match self.0.lock().as_ref().map(|status| &status.phase) {
            Some(Phase::Rewriting { written, estimate }) => {
                estimate.saturating_sub(*written).max(1)
            }
            _ => 0,
        }
    }

    /// The current failures of the KMS, the key file or the rotation.
    pub fn problems(&self) -> Vec<String> {
        self.0.lock().iter().flat_map(|status| status.problems.clone()).collect()
    }

    /// The lines for `/readyz?verbose`.
    pub fn lines(&self) -> String {
        let Some(status) = &*self.0.lock() else { return String::new() };
        let mut lines = vec![
            match status.write_key.as_str() {
                IDENTITY => "encryption: writing clear text".to_owned(),
                key => format!("encryption: writing with {key}"),
            },
            format!("rotation: {}", phase(&status.phase)),
        ];
        let others = status.keys().filter(|(name, _)| **name != status.write_key);
        lines.extend(others.map(|(name, state)| format!("key: {name} {}", verdict(name, state))));
        lines.extend(status.problems.iter().map(|problem| format!("warning: {problem}")));
        lines.iter().map(|line| format!("[i]{}\n", line.replace(char::is_control, " "))).collect()
    }

    /// Writes the metrics of the key rotation; none without encryption.
    pub fn expose(&self, out: &mut Exposition) {
        let Some(status) = &*self.0.lock() else { return };
        let help = "1 until the journal and all checkpoints have the first key.";
        let rotating = u8::from(status.phase != Phase::Complete);
        out.single("meridian_encryption_rotating", Gauge, help, rotating);
        let help = "Current failures of the KMS, the key file or the rotation.";
        out.single("meridian_encryption_problems", Gauge, help, status.problems.len());
        let name = "meridian_encryption_key_needed";
        out.head(name, Gauge, "1 if stored data needs the key, 0 if it may be destroyed.");
        for (key, state) in status.keys() {
            out.value(name, &[("key", key)], u8::from(matches!(state, KeyState::Needed(_))));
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
