//! Checks a password against a bcrypt hash, in steps of bounded length.
//!
//! Whoever stores a hash chooses its cost, and the highest takes more than a day. The `bcrypt`
//! crate does all rounds in one call, which can neither give way to others nor be canceled. So its
//! loop is repeated here, on the same cipher.

use aws_lc_rs::constant_time::verify_slices_are_equal;
use base64::Engine;
use bcrypt::{BASE_64, HashParts};
use blowfish::Blowfish;

/// bcrypt's input limit.
pub(super) const MAX_BYTES: usize = 72;
/// As many as a hash of the default cost has, which thus takes one step.
const ROUNDS_PER_STEP: u32 = 1 << 10;
/// bcrypt's result is this text, encrypted 64 times and without its last byte.
const PLAINTEXT: &[u8; 24] = b"OrpheanBeholderScryDoubt";
/// Where that result begins in a hash, after the version, the cost and the salt.
const RESULT_OFFSET: usize = 29;

/// The comparison of one password with one hash, as far as it has come.
pub(super) struct PasswordCheck {
    cipher: Box<Blowfish>,
    key: Vec<u8>,
    salt: [u8; 16],
    rounds_left: u32,
    /// In base64.
    expected: String,
}

/// What a step leaves.
pub(super) enum Progress {
    Unfinished(PasswordCheck),
    Finished { matches: bool },
}

impl PasswordCheck {
    /// Returns `None` if `hash` is malformed.
    pub(super) fn new(password: &str, hash: &[u8]) -> Option<Self> {
        let hash = std::str::from_utf8(hash).ok()?;
        let parts: HashParts = hash.parse().ok()?;
        if !(4..=31).contains(&parts.get_cost()) {
            return None;
        }

        let key: Vec<u8> = password.bytes().chain([0]).take(MAX_BYTES).collect();
        let salt = parts.get_salt_raw();
        let mut cipher = Box::new(Blowfish::bc_init_state());
        cipher.salted_expand_key(&salt, &key);

        let expected = hash.get(RESULT_OFFSET..)?.to_owned();
        Some(Self { cipher, key, salt, rounds_left: 1 << parts.get_cost(), expected })
    }

    /// Computes for at most about 0.1 s.
    pub(super) fn step(mut self) -> Progress {
        let rounds = self.rounds_left.min(ROUNDS_PER_STEP);
        for _ in 0..rounds {
            self.cipher.bc_expand_key(&self.key);
            self.cipher.bc_expand_key(&self.salt);
        }
        self.rounds_left -= rounds;
        if self.rounds_left > 0 {
            return Progress::Unfinished(self);
        }

        let equality = verify_slices_are_equal(self.result().as_bytes(), self.expected.as_bytes());
        Progress::Finished { matches: equality.is_ok() }
    }

    fn result(&self) -> String {
        let (words, _) = PLAINTEXT.as_chunks();
        let mut result = Vec::new();
        for pair in words.chunks(2) {
            let mut block = [u32::from_be_bytes(pair[0]), u32::from_be_bytes(pair[1])];
            for _ in 0..64 {
                block = self.cipher.bc_encrypt(block);
            }
            result.extend(block.into_iter().flat_map(u32::to_be_bytes));
        }
        result.pop();
        BASE_64.encode(result)
    }
}
