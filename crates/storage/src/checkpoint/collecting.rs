//! Finds the packs that no checkpoint needs any more, beside the journal or in the archive.
//!
//! Each of the two decides which of its checkpoints stay. Only their manifests tell which packs
//! they need. A manifest never changes, so what it says is remembered, and it is read only while a
//! pack is left that it could name. One that cannot be read keeps all such packs.

use std::collections::{BTreeMap, BTreeSet};

/// The manifests of the checkpoints in one place.
pub trait Manifests {
    /// Names a checkpoint. Later ones are greater.
    type Checkpoint: Copy + Ord;
    /// Names a pack.
    type Pack: Ord;
    /// Why a manifest was not read.
    type Error;

    /// False if the two names alone show that `checkpoint` does not need `pack`.
    fn may_name(&self, checkpoint: Self::Checkpoint, pack: &Self::Pack) -> bool;

    /// The packs that `checkpoint` names. A full one names none.
    fn packs_of(
        &self,
        checkpoint: Self::Checkpoint,
    ) -> impl Future<Output = Result<Vec<Self::Pack>, Self::Error>> + Send;
}

/// What the manifests say that have been read, for checkpoints `C` and packs `P`.
#[derive(Debug)]
pub struct Collector<C, P> {
    read: BTreeSet<C>,
    /// For each pack, the newest checkpoint that is known to name it.
    last_users: BTreeMap<P, C>,
}

impl<C, P> Default for Collector<C, P> {
    fn default() -> Self {
        Self { read: BTreeSet::new(), last_users: BTreeMap::new() }
    }
}

impl<C: Copy + Ord, P: Ord> Collector<C, P> {
    /// Leaves only those of the `packs` that none of the `staying` checkpoints needs.
    ///
    /// # Errors
    /// If a manifest cannot be read. The packs that are left may be deleted even then.
    pub async fn retain_unused<M: Manifests<Checkpoint = C, Pack = P>>(
        &mut self,
        manifests: &M,
        staying: &BTreeSet<C>,
        packs: &mut BTreeSet<P>,
    ) -> Result<(), M::Error> {
        // If a pack's last user is gone and an earlier one stays, that has to be read again.
        if let Some(&gone) = self.read.difference(staying).last() {
            self.read.retain(|checkpoint| *checkpoint > gone);
            self.last_users.retain(|_, user| *user > gone);
        }
        packs.retain(|pack| !self.last_users.contains_key(pack));

        let mut result = Ok(());
        for &checkpoint in staying {
            let may_name = |pack: &P| manifests.may_name(checkpoint, pack);
            if self.read.contains(&checkpoint) || !packs.iter().any(may_name) {
                continue;
            }

            match manifests.packs_of(checkpoint).await {
                Ok(named) => {
                    self.note(checkpoint, named);
                    packs.retain(|pack| !self.last_users.contains_key(pack));
                }
                Err(error) => {
                    packs.retain(|pack| !may_name(pack));
                    result = Err(error);
                }
            }
        }
        result
    }

    fn note(&mut self, checkpoint: C, named: Vec<P>) {
        for pack in named {
            let user = self.last_users.entry(pack).or_insert(checkpoint);
            *user = checkpoint.max(*user);
        }
        self.read.insert(checkpoint);
    }
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use parking_lot::Mutex;

    use super::*;

    /// Checkpoint n names the packs n and n - 1, and may name n - 2.
    #[derive(Default)]
    struct Chain {
        unreadable: Option<u8>,
        reads: Mutex<Vec<u8>>,
    }

    impl Manifests for Chain {
        type Checkpoint = u8;
        type Pack = u8;
        type Error = ();

        fn may_name(&self, checkpoint: u8, pack: &u8) -> bool {
            (*pack..=pack + 2).contains(&checkpoint)
        }

        async fn packs_of(&self, checkpoint: u8) -> Result<Vec<u8>, ()> {
            self.reads.lock().push(checkpoint);
            (self.unreadable != Some(checkpoint))
                .then(|| vec![checkpoint - 1, checkpoint])
                .ok_or(())
        }
    }

    /// Those of the packs 1 to 5 that may go.
    fn unused(collector: &mut Collector<u8, u8>, chain: &Chain, staying: &[u8]) -> Vec<u8> {
        let staying = staying.iter().copied().collect();
        let mut packs = (1..=5).collect();
        let result = block_on(collector.retain_unused(chain, &staying, &mut packs));
        assert_eq!(result.is_err(), chain.unreadable.is_some());
        packs.into_iter().collect()
    }

    #[test]
    fn a_manifest_is_read_once_and_only_if_it_can_keep_a_pack() {
        let chain = Chain::default();
        let mut collector = Collector::default();
        assert_eq!(unused(&mut collector, &chain, &[4, 5, 9]), [1, 2]);
        assert_eq!(unused(&mut collector, &chain, &[5, 9]), [1, 2, 3]);
        assert_eq!(*chain.reads.lock(), [4, 5]);
    }

    #[test]
    fn a_manifest_that_cannot_be_read_keeps_all_packs_that_it_may_name() {
        let mut collector = Collector::default();
        let failing = Chain { unreadable: Some(4), ..Chain::default() };
        assert_eq!(unused(&mut collector, &failing, &[4]), [1, 5]);
        assert_eq!(unused(&mut collector, &Chain::default(), &[4]), [1, 2, 5]);
    }

    #[test]
    fn a_checkpoint_keeps_the_packs_that_it_has_shared_with_a_later_one_that_is_lost() {
        let chain = Chain::default();
        let mut collector = Collector::default();
        assert_eq!(unused(&mut collector, &chain, &[4, 5]), [1, 2]);
        assert_eq!(unused(&mut collector, &chain, &[4]), [1, 2, 5]);
    }
}
