//! The databases between which the journal of one store moves.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use journal::{Nonce, Slot};
use parking_lot::Mutex;

use super::database::Database;
use super::journal_message::JournalMessage;
use super::net::State;

/// The address of a database is this and its number.
const ADDRESS: &str = "s3://simulated/";

pub(crate) fn address(number: usize) -> String {
    format!("{ADDRESS}{number}")
}

fn number_of(address: &str) -> usize {
    let number = address.strip_prefix(ADDRESS).and_then(|rest| rest.trim_matches('/').parse().ok());
    number.expect("the address of a simulated database")
}

/// The databases that one store has had or may get. It begins in the first.
#[derive(Clone)]
pub(crate) struct Databases(Arc<[Arc<Mutex<Database>>]>);

impl Databases {
    pub(crate) fn new(count: usize) -> Self {
        Self((0..count).map(|number| Arc::new(Mutex::new(Database::numbered(number)))).collect())
    }

    /// The database that has this address.
    pub(crate) fn at(&self, address: &str) -> &Arc<Mutex<Database>> {
        &self.0[number_of(address)]
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Mutex<Database>>> {
        self.0.iter()
    }

    /// The database at the end of the chain of seals.
    pub(crate) fn present(&self) -> Arc<Mutex<Database>> {
        let mut database = &self.0[0];
        for _ in 0..self.0.len() {
            let Some(successor) = database.lock().successor() else { return Arc::clone(database) };
            database = self.at(&successor.0);
        }
        panic!("the seals lead in a circle");
    }

    /// The store's first free slot. The present database may still lack the last entries.
    pub(crate) fn tail(&self) -> Slot {
        self.iter().map(|database| database.lock().tail()).max().unwrap_or_default()
    }

    pub(crate) fn have_committed(&self, slot: Slot, nonce: Nonce) -> bool {
        self.iter().any(|database| database.lock().has_committed(slot, nonce))
    }

    /// The slot and body of every entry ever committed.
    ///
    /// # Errors
    /// If two databases differ in a slot. Even the target of a move that failed holds only copies.
    pub(crate) fn bodies(&self) -> Result<Vec<(Slot, Bytes)>, String> {
        let mut records = BTreeMap::new();
        for (number, database) in self.iter().enumerate() {
            for record in &database.lock().committed {
                let slot = record.slot;
                if records.entry(slot).or_insert_with(|| record.clone()) != record {
                    return Err(format!("database {number} has another entry in slot {slot}"));
                }
            }
        }
        Ok(records.into_values().map(|record| (record.slot, record.body)).collect())
    }

    pub(crate) fn arrive(&self, message: JournalMessage, net: &mut State) {
        let number = match &message {
            JournalMessage::Request { from, .. } => from.database,
            // Any database can pass a response on.
            JournalMessage::Response { .. } => 0,
        };
        self.0[number].lock().arrive(message, net);
    }
}
