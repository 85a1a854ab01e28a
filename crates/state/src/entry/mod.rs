//! The encoding of a journal [`Entry`].
//!
//! The encoding of a released version never changes. A different one gets a new format number, and
//! all released formats stay readable.
//!
//! # Format
//!
//! **u** is an unsigned number, seven bits a byte, lowest first, the top bit set on all but the
//! last; at most ten bytes. **s** is signed, zigzag (0, -1, 1, -2, … become 0, 1, 2, 3, …) and then
//! **u**. A **string** is its length as **u**, then its bytes.
//!
//! ```text
//! 0xe5            an entry
//! 0x01            format version 1
//! u               epoch of the leader
//! u               the leader's clock, milliseconds since 1970
//! command …       each a tag byte, then its fields
//! 0x00            the end
//! u               number of commands; nothing follows
//! ```
//!
//! The tags, commands and fields:
//!
//! * `1` **put**: flags (1 `prev_kv`, 2 `ignore_value`, 4 `ignore_lease`, 8 has a lease), string
//!   key, string value, s lease if it has one
//! * `2` **delete range**: flags (1 `prev_kv`), key range
//! * `3` **txn**: u count and as many conditions; u count and operations of *success*; the same of
//!   *failure*
//! * `4` **compact**: s revision
//! * `5` **lease grant**: s id, s time to live in seconds
//! * `6` **lease revoke**: s id
//! * `7` **alarm**: byte action (0 raise, 1 disarm), u member, byte alarm (1 NOSPACE, 2 CORRUPT)
//! * `8` **claim**: u epoch, u member
//! * `9` **range, in a txn only**: flags (1 `keys_only`, 2 `count_only`, 4 has bounds), key range,
//!   s revision, s limit, byte order (0 none, 1 ascend, 2 descend), byte target (0 key, 1 version,
//!   2 create, 3 mod, 4 value); with bounds: s least and greatest mod, s least and greatest create
//!   revision
//! * `10` **change of users or roles**: see `auth`
//! * `11` **prefix: on behalf of a user**: string name, u auth revision at which it was known; the
//!   command follows
//! * `12` **prefix: on behalf of the server**: the command follows
//! * `13` **prefix: forwarded by another member**: u member, u session (which start of that
//!   member), u number the sender gave to the first command, u how many commands from this one on
//!   were forwarded; not 0. The commands follow
//! * `32` **member update**: u member, u count of peer URLs, a string for each
//! * `33` **downgrade**: byte 0 (cancel), or byte 1, u major, u minor of the version to go to
//! * `34` **member add**: u member, u count of peer URLs, a string for each; byte 1 if it is a
//!   learner, else 0
//! * `35` **member remove**: u member
//! * `36` **member promote**: u member
//! * `37` **member publish**: u member, u count of client URLs, a string for each; string name; u
//!   major, u minor + 65,536 × (its level − 1) of the newest version it speaks
//! * `38` **lease renew**: u count, for each s id
//! * `39` **digest due: of the state as this command leaves it**
//! * `40` **digest**: u slot of the entry with the 39 it answers, 4 bytes HashKV, 4 bytes digest of
//!   everything else, both little-endian
//! * `41` **level raise**: u level, 2 or more
//! * `42` **learner add**: u member, u count of peer URLs, a string for each; u with how many
//!   learners there is no room for it
//! * `43` **timeline**: s its first revision; byte 0 (no base), 1 (keys and leases from the base)
//!   or 2 (users and alarms too)
//! * `44` **member register**: u member, u number of the start, u process; byte 1 if the member is
//!   permanent, else 0
//! * `45` **member call**: u member
//! * `46` **member retire**: u member, u number of the start, u process
//! * `47` **step of an import**: see `import`
//! * `48` **members clear**
//!
//! A command without 11 or 12 comes from an anonymous client; while authentication is off, every
//! client is. Neither may precede itself, the other, a 13, or a claim.
//!
//! The commands after a 13, as many as it says, have consecutive numbers from the given one on.
//! Such runs do not overlap, do not reach beyond the last command, and their numbers do not
//! overflow. A 13 does not change what commands do: it tells the sender which outcomes are its own.
//! The number of commands does not include it. Names and URLs of members are UTF-8.
//!
//! An operation is 1, 2, 3 or 9 with its tag; transactions nest at most 256 deep. A key range is
//! two strings, key and range end. A condition is a key range; a byte for the operator (0 `=`, 1
//! `>`, 2 `<`, 3 `!=`, 4 another, followed by its number as s); a byte for the target (0 version, 1
//! create, 2 mod, 3 value, 4 lease, 5 another), followed by s, or by a string for a value.
//!
//! Example, put `key` = `v` on lease -1, then compact 64, by epoch 3 at clock 300:
//!
//! ```text
//! e5 01 03 ac02 | 01 08 03 6b6579 01 76 01 | 04 8001 | 00 02
//! ```
//!
//! A greater format version, a greater tag, one of 14 to 31, or a greater level in 41 means a newer
//! version. Anything else that does not fit is damage, reported with its offset. The journal has
//! the checksum.

mod auth;
mod compare;
mod compressed;
mod decode;
mod encode;
mod import;
mod presence;

use bytes::{BufMut, Bytes, BytesMut};

use crate::codec::{DecodeError, Reader, put_unsigned};
use crate::command::{Command, Entry, Origin};
use crate::ids::{Epoch, Timestamp};
use crate::timeline::Timeline;
use crate::version::Level;

const MAGIC: u8 = 0xe5;
const FORMAT: u8 = 1;

/// The first byte of each command. [`END`](tag::END) ends the entry.
mod tag {
    pub(super) const END: u8 = 0;
    pub(super) const PUT: u8 = 1;
    pub(super) const DELETE_RANGE: u8 = 2;
    pub(super) const TXN: u8 = 3;
    pub(super) const COMPACT: u8 = 4;
    pub(super) const LEASE_GRANT: u8 = 5;
    pub(super) const LEASE_REVOKE: u8 = 6;
    pub(super) const ALARM: u8 = 7;
    pub(super) const CLAIM: u8 = 8;
    /// Only inside a transaction.
    pub(super) const RANGE: u8 = 9;
    pub(super) const AUTH: u8 = 10;
    /// Only around another command.
    pub(super) const AS_USER: u8 = 11;
    pub(super) const AS_SERVER: u8 = 12;
    /// Only before a command: the origin of that command and those after it.
    pub(super) const FROM: u8 = 13;
    pub(super) const MEMBER_UPDATE: u8 = 32;
    pub(super) const DOWNGRADE: u8 = 33;
    pub(super) const MEMBER_ADD: u8 = 34;
    pub(super) const MEMBER_REMOVE: u8 = 35;
    pub(super) const MEMBER_PROMOTE: u8 = 36;
    pub(super) const MEMBER_PUBLISH: u8 = 37;
    pub(super) const LEASE_RENEW: u8 = 38;
    pub(super) const DIGEST_COMPUTE: u8 = 39;
    pub(super) const DIGEST_COMPARE: u8 = 40;
    pub(super) const LEVEL_RAISE: u8 = 41;
    pub(super) const LEARNER_ADD: u8 = 42;
    pub(super) const TIMELINE: u8 = 43;
    pub(super) const MEMBER_REGISTER: u8 = 44;
    pub(super) const MEMBER_CALL: u8 = 45;
    pub(super) const MEMBER_RETIRE: u8 = 46;
    pub(super) const IMPORT: u8 = 47;
    pub(super) const MEMBERS_CLEAR: u8 = 48;
    pub(super) const GREATEST: u8 = MEMBERS_CLEAR;

    /// True if this version knows the tag. 14 to 31 are reserved.
    pub(super) fn is_known(tag: u8) -> bool {
        matches!(tag, END..=FROM | MEMBER_UPDATE..=GREATEST)
    }
}

/// Encodes an entry command by command, so that a batch is not in memory twice.
#[derive(Debug)]
pub struct EntryWriter {
    out: BytesMut,
    commands: u64,
}

impl EntryWriter {
    /// Begins an entry.
    #[must_use]
    pub fn new(epoch: Epoch, clock: Timestamp) -> Self {
        let mut out = BytesMut::with_capacity(512);
        out.put_u8(MAGIC);
        out.put_u8(FORMAT);
        put_unsigned(&mut out, epoch.0);
        put_unsigned(&mut out, clock.0);
        Self { out, commands: 0 }
    }

    /// Appends a command.
    pub fn push(&mut self, command: &Command) {
        encode::command(&mut self.out, command);
        self.commands += 1;
    }

    /// Appends the origin of the next commands.
    fn origin(&mut self, origin: &Origin) {
        self.out.put_u8(tag::FROM);
        put_unsigned(&mut self.out, origin.member.0);
        put_unsigned(&mut self.out, origin.session);
        put_unsigned(&mut self.out, origin.first);
        put_unsigned(&mut self.out, origin.count);
    }

    /// The number of commands so far.
    #[must_use]
    pub fn commands(&self) -> u64 {
        self.commands
    }

    /// The number of bytes so far; [`EntryWriter::finish`] adds at most eleven.
    #[must_use]
    pub fn size(&self) -> usize {
        self.out.len()
    }

    /// The encoded entry.
    #[must_use]
    pub fn finish(mut self) -> Bytes {
        self.out.put_u8(tag::END);
        put_unsigned(&mut self.out, self.commands);
        self.out.freeze()
    }
}

impl Entry {
    /// The lowest level that supports all of the entry's commands.
    #[must_use]
    pub fn level(&self) -> Level {
        self.commands.iter().map(Command::level).max().unwrap_or_default()
    }

    /// The timeline that the entry asks for. Like any command it has no effect if the entry's epoch
    /// is over, or if it is refused.
    #[must_use]
    pub fn timeline(&self) -> Option<Timeline> {
        self.commands.iter().find_map(|command| match command.bare() {
            Command::Timeline(timeline) => Some(*timeline),
            _ => None,
        })
    }

    /// Encodes the entry.
    ///
    /// # Panics
    /// If the origins are not in the order of their commands, or one has no command: the member
    /// that forwarded it would not receive the outcomes.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut writer = EntryWriter::new(self.epoch, self.clock);
        let mut origins = self.origins.iter().peekable();
        for (at, command) in self.commands.iter().enumerate() {
            if let Some(origin) = origins.next_if(|origin| origin.at == at) {
                writer.origin(origin);
            }
            writer.push(command);
        }
        assert!(origins.next().is_none(), "origins are in the order of the commands");
        writer.finish()
    }

    /// Decodes an entry, which may be compressed. Keys and values share its bytes.
    ///
    /// # Errors
    /// [`DecodeError::Newer`] if a newer version wrote it, otherwise [`DecodeError::Damaged`].
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let bytes = Self::expand(bytes)?;
        let mut reader = Reader::new(&bytes);
        if reader.byte()? != MAGIC {
            return Err(DecodeError::Damaged { what: "not an entry", offset: 0 });
        }
        let format = reader.byte()?;
        if format == 0 {
            return Err(DecodeError::Damaged { what: "format 0", offset: 1 });
        }
        if format > FORMAT {
            let found = u64::from(format);
            let understood = u64::from(FORMAT);
            return Err(DecodeError::Newer { what: "entry format", found, understood, offset: 1 });
        }

        let epoch = Epoch(reader.unsigned()?);
        let clock = Timestamp(reader.unsigned()?);
        let mut commands = Vec::new();
        let mut origins = Vec::new();
        loop {
            if let Some(origin) = decode::origin(&mut reader, commands.len())? {
                origins.push(origin);
            }
            let Some(command) = decode::command(&mut reader)? else { break };
            commands.push(command);
        }

        // Each run of forwarded commands must end before the next one begins, and the last one with
        // the entry.
        let ends = origins.iter().map(|origin: &Origin| origin.at as u64 + origin.count);
        let begins = origins.iter().skip(1).map(|origin| origin.at as u64);
        if ends.zip(begins.chain([commands.len() as u64])).any(|(end, begin)| end > begin) {
            return reader.damaged("an origin of more commands than there are");
        }
        if reader.unsigned()? != commands.len() as u64 {
            return reader.damaged("the number of commands does not match");
        }
        if reader.remaining() != 0 {
            return reader.damaged("bytes after the end");
        }
        Ok(Self { epoch, clock, commands, origins })
    }
}
