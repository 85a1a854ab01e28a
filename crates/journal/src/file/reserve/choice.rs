//! Decides which pieces the reserve should have, and who may use which. No I/O.

/// The size of a piece for the journal: room for some thousands of deletes.
pub(crate) const JOURNAL_PIECE: u64 = 1 << 20;

/// Whom a reserve serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Users {
    /// One member.
    One,
    /// All accounts of a host. They take turns with the pieces for checkpoints and value files.
    Many,
}

impl Users {
    const fn journal_pieces(self) -> usize {
        match self {
            // The journal writes to one piece while a checkpoint frees the other.
            Self::One => 2,
            Self::Many => 16,
        }
    }

    /// The stores that can write their first checkpoint on a full disk.
    pub(super) const fn spare_folders(self) -> usize {
        match self {
            Self::One => 1,
            Self::Many => 16,
        }
    }
}

/// The largest files that a member may have to write before it can free space.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Needs {
    /// The room to hold for the next checkpoint.
    pub checkpoint: u64,
    /// The size that it would have now. A piece of this size is enough when there is no better.
    pub expected_checkpoint: u64,
    /// The size of the largest value file; 0 if there is none.
    pub value_file: u64,
}

/// What a file is written for. That decides which pieces it may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A segment of the journal. Unless it can wait for a checkpoint, it may use every piece,
    /// because without an entry nothing is ever deleted or compacted.
    Journal,
    /// A checkpoint. It leaves the journal's pieces alone.
    Checkpoint,
    /// A value file that replaces others. It also leaves the piece for the checkpoint, without
    /// which the replaced files cannot be removed.
    Rewrite,
    /// A file that frees no disk space. It gets no piece.
    Growth,
}

impl Needs {
    /// The sizes of the pieces, largest first.
    pub(super) fn pieces(self, users: Users) -> Vec<u64> {
        let mut sizes = vec![JOURNAL_PIECE; users.journal_pieces()];
        sizes.extend([self.checkpoint, self.value_file].into_iter().filter(|size| *size > 0));
        sizes.sort_unstable_by(|a, b| b.cmp(a));
        sizes
    }

    /// What serves either of the two.
    pub(super) fn covering(self, other: Self) -> Self {
        Self {
            checkpoint: self.checkpoint.max(other.checkpoint),
            expected_checkpoint: self.expected_checkpoint.max(other.expected_checkpoint),
            value_file: self.value_file.max(other.value_file),
        }
    }
}

/// The indexes of the pieces that `purpose` may use. `sizes` and the result are largest first.
/// `needs` is unknown during a start.
pub(super) fn usable(
    sizes: &[u64],
    needs: Option<Needs>,
    users: Users,
    purpose: Purpose,
) -> Vec<usize> {
    let all: Vec<usize> = (0..sizes.len()).collect();
    let expected = needs.map_or(u64::MAX, |needs| needs.expected_checkpoint);
    let holds_segment = |index: &usize| sizes[*index] >= JOURNAL_PIECE;

    // The journal has the smallest pieces that hold a segment, but never the largest of all.
    let journal: Vec<usize> =
        (1..sizes.len()).filter(holds_segment).rev().take(users.journal_pieces()).collect();
    let others: Vec<usize> = (0..sizes.len()).filter(|index| !journal.contains(index)).collect();
    let checkpoint = best_fit(sizes, &others, expected);

    let may_use = |index: &usize| match purpose {
        // The largest piece is the journal's last resort.
        Purpose::Journal if journal.is_empty() => holds_segment(index),
        Purpose::Journal => journal.contains(index),
        Purpose::Checkpoint => !journal.contains(index),
        Purpose::Rewrite => !journal.contains(index) && Some(*index) != checkpoint,
        Purpose::Growth => false,
    };
    all.into_iter().filter(may_use).collect()
}

/// The smallest of `candidates` that holds `bytes`, or else the largest.
pub(super) fn best_fit(sizes: &[u64], candidates: &[usize], bytes: u64) -> Option<usize> {
    let fitting = candidates.iter().rfind(|index| sizes[**index] >= bytes);
    fitting.or(candidates.first()).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn no_file_takes_the_piece_of_the_step_that_frees_it() {
        let needs =
            Needs { checkpoint: 20 * MIB, expected_checkpoint: 16 * MIB, value_file: 64 * MIB };
        let sizes = needs.pieces(Users::One);
        assert_eq!(sizes, [64 * MIB, 20 * MIB, MIB, MIB]);

        let usable = |sizes: &[u64], purpose| usable(sizes, Some(needs), Users::One, purpose);
        assert_eq!(usable(&sizes, Purpose::Journal), [2, 3]);
        assert_eq!(usable(&sizes, Purpose::Checkpoint), [0, 1]);
        assert_eq!(usable(&sizes, Purpose::Rewrite), [0]);
        assert!(usable(&sizes, Purpose::Growth).is_empty());

        assert!(usable(&sizes[1..], Purpose::Rewrite).is_empty());
        assert_eq!(usable(&[20 * MIB, MIB], Purpose::Checkpoint), [0]);
        assert_eq!(usable(&[20 * MIB, 4096], Purpose::Journal), [0]);
    }
}
