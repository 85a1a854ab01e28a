//! The memory of one account: its limit, and its claims for data and for clients.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use parking_lot::Mutex;

use crate::pool::{Ledger, MIN_LIMIT, MemoryPool};
use crate::{KIB, MIB};

/// The memory of a member whose store is empty.
pub const MEMBER_BYTES: u64 = 256 * KIB;
/// A claim exceeds the use by this and by an eighth.
const HEADROOM: u64 = 64 * KIB;
/// A store that is compacted may always delete this part of its data. All stores of a host together
/// then stay within its reserve.
const LAST_RESORT_DIVISOR: u64 = 32;

/// One account's part of a [`MemoryPool`]. Clones are the same budget.
///
/// Lock order: `data`, then the pool's ledger.
#[derive(Clone, Debug)]
pub struct MemoryBudget(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    pool: MemoryPool,
    /// The most that the data may claim.
    limit: AtomicU64,
    data: Mutex<Data>,
    /// The sum of the charges.
    charged: AtomicU64,
    /// The claim for them. It changes only under the ledger's lock.
    clients_claim: AtomicU64,
    refusals: AtomicU64,
    /// See [`MemoryBudget::shortages`].
    shortages: AtomicU64,
}

#[derive(Debug, Default)]
struct Data {
    /// False while the account has no [`Seat`], and so no data.
    is_seated: bool,
    used: u64,
    /// The part of `used` that goes away by itself once the store takes a write.
    passing: u64,
    /// The sum of the [`Reservation`]s.
    reserved: u64,
    claim: u64,
    /// What a [`KeptClaim`] holds, until the store is loaded.
    kept: Option<Holding>,
    /// See [`MemoryBudget::guarantee`]. It outlasts a [`Seat`].
    guaranteed: u64,
    /// What it lacks of its [equal share](MemoryPool::equal_share), as the ledger has it.
    unused_share: u64,
}

impl Data {
    /// What the pool counts. The use can exceed the claim, because an entry that is in the journal
    /// has to be applied.
    fn counted(&self) -> u64 {
        let kept = self.kept.map_or(0, Holding::total);
        self.claim.max(self.used + self.reserved).max(kept).max(self.guaranteed)
    }
}

/// The memory that the pool counts for the data of one store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Holding {
    /// The size up to which the store may grow, whatever its neighbours do.
    pub claim: u64,
    /// What it uses beyond that, mostly for deletions that are not compacted yet.
    pub excess: u64,
}

impl Holding {
    const fn total(self) -> u64 {
        self.claim.saturating_add(self.excess)
    }
}

/// The memory that a store had before its host restarted, set aside until it is loaded again.
/// Dropping this frees the memory if the store has not come.
#[derive(Debug)]
pub struct KeptClaim(MemoryBudget);

/// The presence of an account's store in the pool. Dropping it gives up the claim for the data.
#[derive(Debug)]
pub struct Seat(MemoryBudget);

/// A request that deletes keys. Their tombstones take memory until they are compacted.
#[derive(Clone, Copy, Debug)]
pub struct Deletion {
    /// The memory of the tombstones of keys that it names one by one.
    pub named_bytes: u64,
    /// The same for the keys in its ranges.
    pub range_bytes: u64,
    /// True if the store has no history that a compaction could free first.
    pub is_compacted: bool,
}

impl Deletion {
    /// Ranges up to this size count as a part of a larger job. They may take a host past its limit.
    pub const PART_BYTES: u64 = 4 * MIB;
}

/// Memory for the tombstones of a [`Deletion`] until it is applied. Dropping it gives that back.
#[derive(Debug)]
pub struct Reservation {
    budget: MemoryBudget,
    bytes: u64,
}

const fn with_headroom(bytes: u64) -> u64 {
    bytes + bytes / 8 + HEADROOM
}

impl MemoryPool {
    /// The budget of one more account. It claims nothing yet.
    #[must_use]
    pub fn budget(&self) -> MemoryBudget {
        MemoryBudget::new(self.clone())
    }

    /// Sets `bytes` aside for work of the host's own, which may use the reserve. `None` if they are
    /// not free.
    #[must_use]
    pub fn reserve(&self, bytes: u64) -> Option<Seat> {
        let budget = self.budget();
        budget.set_limit(0);
        budget.admit(bytes)
    }
}

impl MemoryBudget {
    fn new(pool: MemoryPool) -> Self {
        Self(Arc::new(Shared {
            limit: AtomicU64::new(pool.default_limit()),
            pool,
            data: Mutex::default(),
            charged: AtomicU64::new(0),
            clients_claim: AtomicU64::new(0),
            refusals: AtomicU64::new(0),
            shortages: AtomicU64::new(0),
        }))
    }

    /// The pool of which this is a part.
    #[must_use]
    pub fn pool(&self) -> &MemoryPool {
        &self.0.pool
    }

    /// The most that the data may take.
    #[must_use]
    pub fn limit(&self) -> u64 {
        self.0.limit.load(Relaxed)
    }

    /// Changes the limit. Data that is beyond it stays, and cannot grow.
    pub fn set_limit(&self, limit: u64) {
        self.0.limit.store(limit, Relaxed);
    }

    /// The part of that limit for users and roles. They are listed in one piece, for which the
    /// clients' budget must have room.
    #[must_use]
    pub fn users_limit(&self) -> u64 {
        self.limit() / 16
    }

    /// The most that the clients may take.
    #[must_use]
    pub fn clients_limit(&self) -> u64 {
        (self.limit().max(self.pool().default_limit()) / 2).max(MIN_LIMIT)
    }

    /// What the data takes now.
    #[must_use]
    pub fn data_bytes(&self) -> u64 {
        self.0.data.lock().used
    }

    /// What the pool counts for the data and the clients together.
    #[must_use]
    pub fn claimed(&self) -> u64 {
        self.0.data.lock().counted() + self.clients_claim()
    }

    /// What a later process needs for [`MemoryBudget::keep`].
    #[must_use]
    pub fn holding(&self) -> Holding {
        let data = self.0.data.lock();
        Holding { claim: data.claim, excess: data.used.saturating_sub(data.claim) }
    }

    /// What the clients take now.
    #[must_use]
    pub fn client_bytes(&self) -> u64 {
        self.0.charged.load(Relaxed)
    }

    /// How often a connection, a call or a watcher has found no memory.
    #[must_use]
    pub fn refusals(&self) -> u64 {
        self.0.refusals.load(Relaxed)
    }

    /// How often clients were refused memory that is within their account's limits.
    #[must_use]
    pub fn shortages(&self) -> u64 {
        self.0.shortages.load(Relaxed)
    }

    /// True if the data cannot grow although it is below its limit, because the pool is used up.
    #[must_use]
    pub fn is_starved(&self) -> bool {
        !self.has_room() && self.data_bytes() < self.limit() / 16 * 15
    }

    /// Keeps `bytes` for the data, whether or not the store is loaded. It may grow to that size
    /// whatever its neighbours do. Nothing changes if the pool does not have them free.
    pub fn guarantee(&self, bytes: u64) {
        let mut data = self.0.data.lock();
        let pool = self.pool();
        let mut ledger = pool.ledger();
        let before = data.counted();
        if bytes <= before + pool.room().saturating_sub(ledger.claimed) {
            data.guaranteed = bytes;
            pool.exchange(&mut ledger, before, data.counted());
        }
    }

    /// The memory that [`MemoryBudget::guarantee`] has kept.
    #[must_use]
    pub fn guaranteed(&self) -> u64 {
        self.0.data.lock().guaranteed
    }

    /// Adapts what the other stores leave for this one to their number. Call it now and then.
    pub fn renew_share(&self) {
        self.note_share(&mut self.0.data.lock(), &mut self.pool().ledger());
    }

    fn note_share(&self, data: &mut Data, ledger: &mut Ledger) {
        let share = if data.is_seated { self.pool().equal_share(ledger) } else { 0 };
        let unused = share.min(self.limit()).saturating_sub(data.counted());
        ledger.unused_shares = ledger.unused_shares - data.unused_share + unused;
        data.unused_share = unused;
    }

    /// Sets aside what the store held in an earlier process. `None` if it is loaded already, or the
    /// pool could not have held that much. The caller sees to it that the claims fit into the room.
    #[must_use]
    pub fn keep(&self, holding: Holding) -> Option<KeptClaim> {
        let mut data = self.0.data.lock();
        let pool = self.pool();
        let mut ledger = pool.ledger();
        let fits = holding.total() <= pool.room_with_deletions().saturating_sub(ledger.claimed);
        if data.is_seated || !fits {
            return None;
        }

        let before = data.counted();
        data.kept = Some(holding);
        pool.exchange(&mut ledger, before, data.counted());
        Some(KeptClaim(self.clone()))
    }

    /// True if memory is set aside for the store, so that its load takes none from others.
    #[must_use]
    pub fn is_kept(&self) -> bool {
        self.0.data.lock().kept.is_some()
    }

    /// Makes room for a store that is expected to take `bytes`. `None` if they are not free. The
    /// limit does not apply, because only a store that is loaded can be emptied.
    #[must_use]
    pub fn admit(&self, bytes: u64) -> Option<Seat> {
        let mut data = self.0.data.lock();
        assert!(!data.is_seated, "an account has one member on a host");

        // A store that is past its own limit may use the reserve, as may the host's own work.
        let is_expected = data.kept.is_some() || bytes.max(MEMBER_BYTES) <= data.guaranteed;
        if bytes <= self.limit() && !is_expected && self.pool().is_overrun() {
            return None;
        }
        if !self.take_free(&mut data, bytes.max(MEMBER_BYTES)) {
            return None;
        }

        data.is_seated = true;
        let mut ledger = self.pool().ledger();
        ledger.stores += 1;
        self.note_share(&mut data, &mut ledger);
        self.pool().exchange(&mut ledger, 0, 0);
        Some(Seat(self.clone()))
    }

    /// Notes that a store which is being loaded has reached `bytes`. False if they are not free,
    /// and the load must end.
    #[must_use]
    pub fn admit_more(&self, bytes: u64) -> bool {
        let mut data = self.0.data.lock();
        if !data.is_seated {
            return false;
        }
        let fits = bytes <= data.counted() || self.take_free(&mut data, bytes);
        self.edit(&mut data, |data| data.used = bytes);
        fits
    }

    fn take_free(&self, data: &mut Data, bytes: u64) -> bool {
        // Deletions take a full store past its limit, and may take its host past the room. It must
        // load again there, or it could never be compacted.
        let pool = self.pool();
        let room = match data.kept {
            _ if bytes > self.limit() => pool.room_with_reserve(),
            Some(_) => pool.room_with_deletions(),
            None => pool.room(),
        };

        let mut ledger = pool.ledger();
        let before = data.counted();
        let is_set_aside = bytes <= data.kept.map_or(0, Holding::total).max(data.guaranteed);
        let is_free = ledger.claimed - before + bytes <= room;
        if !is_set_aside && !is_free && !basics::planted("loads-not-admitted") {
            return false;
        }

        // An excess does not become a claim, or the store could grow into the reserve later.
        if let Some(kept) = &mut data.kept {
            kept.excess = kept.excess.max(bytes.saturating_sub(kept.claim));
        }
        data.claim = data.kept.map_or(bytes, |kept| kept.claim);
        pool.exchange(&mut ledger, before, data.counted());
        true
    }

    /// Notes what the data takes now, and renews the claim before it is used up. The `passing` part
    /// of it refuses no write. Cheap enough for every entry.
    pub fn record(&self, used: u64, passing: u64) {
        let mut data = self.0.data.lock();
        if !data.is_seated {
            return;
        }

        // A claim shrinks late, so that it outlasts the ups and downs between two compactions.
        let most = with_headroom(2 * used).min(self.limit());
        self.edit(&mut data, |data| {
            data.used = used;
            data.passing = passing;
            data.claim = data.claim.min(most);
            data.kept = None;
        });
        if used + used / 16 + HEADROOM / 2 > data.claim {
            self.extend(&mut data, used);
        }
    }

    /// True if the data may grow by `bytes`.
    #[must_use]
    pub fn may_grow(&self, bytes: u64) -> bool {
        let mut data = self.0.data.lock();
        let wanted = data.used.saturating_sub(data.passing) + bytes;
        if data.is_seated && wanted >= data.claim {
            self.extend(&mut data, wanted);
        }
        wanted < data.claim.min(self.limit())
    }

    /// True if [`MemoryBudget::may_grow`] would allow a small write now. This claims nothing.
    #[must_use]
    pub fn has_room(&self) -> bool {
        let data = self.0.data.lock();
        let attainable = self.attainable(&data, &self.pool().ledger());
        data.used.saturating_sub(data.passing) < attainable.max(data.claim).min(self.limit())
    }

    /// Sets memory aside for a deletion. `None` if the host cannot afford it, and the client has to
    /// compact and delete less at a time.
    #[must_use]
    pub fn reserve_tombstones(&self, deletion: Deletion) -> Option<Reservation> {
        let bytes = deletion.named_bytes + deletion.range_bytes;
        let is_part = deletion.range_bytes <= Deletion::PART_BYTES;

        // An account that could also have written so much does not depend on its neighbours.
        let mut data = self.0.data.lock();
        let wanted = data.used + data.reserved + bytes;
        if is_part && data.is_seated && wanted > data.claim {
            self.extend(&mut data, wanted);
        }
        let is_claimed = is_part && wanted <= data.claim;

        // Whatever the neighbours do, a full store needs a way out. Each such step adds little, and
        // the compaction before the next one frees as much.
        let is_last_resort = is_part
            && deletion.is_compacted
            && data.reserved == 0
            && deletion.range_bytes <= data.used / LAST_RESORT_DIVISOR;

        // Checked and taken under one lock, or several accounts would get the same bytes.
        let pool = self.pool();
        let mut ledger = pool.ledger();
        let most = if is_part { pool.largest_part(&ledger) } else { pool.largest_range(&ledger) };
        if bytes > most && !is_claimed && !is_last_resort {
            if is_part && wanted <= self.limit() {
                self.count_shortage();
            }
            return None;
        }

        let before = data.counted();
        data.reserved += bytes;
        pool.exchange(&mut ledger, before, data.counted());
        Some(Reservation { budget: self.clone(), bytes })
    }

    /// Raises the claim to `wanted` and some headroom, as far as limit and pool allow.
    fn extend(&self, data: &mut Data, wanted: u64) {
        if data.claim >= self.limit() {
            return;
        }

        let pool = self.pool();
        let mut ledger = pool.ledger();
        let before = data.counted();
        let granted = with_headroom(wanted).min(self.attainable(data, &ledger));
        data.claim = data.claim.max(granted);
        pool.exchange(&mut ledger, before, data.counted());
        self.note_share(data, &mut ledger);
    }

    /// The largest claim that limit and pool would grant now.
    fn attainable(&self, data: &Data, ledger: &Ledger) -> u64 {
        let available = self.pool().room().saturating_sub(ledger.claimed - data.counted());

        // Beyond its own share, a store leaves the others theirs.
        let of_others = (ledger.unused_shares - data.unused_share).min(self.pool().room() / 8);
        let fair = available.saturating_sub(of_others).max(self.pool().equal_share(ledger));
        self.pool().largest_claim(available).min(fair).max(data.guaranteed).min(self.limit())
    }

    fn edit(&self, data: &mut Data, edit: impl FnOnce(&mut Data)) {
        let before = data.counted();
        edit(data);
        if data.counted() != before {
            self.pool().exchange(&mut self.pool().ledger(), before, data.counted());
        }
    }

    /// The bytes that the store may borrow for values. Some of them are keys, which stay when their
    /// values move to disk, so this shrinks as the data nears its limit.
    #[must_use]
    pub fn value_share(&self) -> u64 {
        let left = self.limit().saturating_sub(self.data_bytes());
        (left / 4).min(*self.pool().value_share().borrow())
    }

    /// Waits until other accounts have made that share smaller than `bytes`, and than it is now.
    pub fn share_shrinks_below(&self, bytes: u64) -> impl Future<Output = ()> + use<> {
        let mut shares = self.pool().value_share().subscribe();
        let bytes = bytes.min(*shares.borrow());
        async move { drop(shares.wait_for(|share| *share < bytes).await) }
    }

    /// Adds to the charges, and returns their sum.
    pub(crate) fn add_charged(&self, bytes: u64) -> u64 {
        self.0.charged.fetch_add(bytes, Relaxed) + bytes
    }

    pub(crate) fn remove_charged(&self, bytes: u64) {
        let left = self.0.charged.fetch_sub(bytes, Relaxed) - bytes;
        if self.clients_claim() > with_headroom(4 * left) {
            let mut ledger = self.pool().ledger();
            let claim = with_headroom(2 * self.client_bytes()).min(self.clients_claim());
            self.pool().exchange(&mut ledger, self.0.clients_claim.swap(claim, Relaxed), claim);
        }
    }

    pub(crate) fn clients_claim(&self) -> u64 {
        self.0.clients_claim.load(Relaxed)
    }

    /// Raises the claim of the clients towards `wanted`. True if it covers that.
    pub(crate) fn cover_clients(&self, wanted: u64) -> bool {
        if wanted <= self.clients_claim() {
            return true;
        }

        let pool = self.pool();
        let mut ledger = pool.ledger();
        let before = self.clients_claim();
        let most = pool.largest_clients_claim(&ledger, before).min(self.clients_limit());
        let claim = with_headroom(wanted).min(most).max(before);
        self.0.clients_claim.store(claim, Relaxed);
        pool.exchange(&mut ledger, before, claim);
        wanted <= claim
    }

    pub(crate) fn count_shortage(&self) {
        self.0.shortages.fetch_add(1, Relaxed);
    }

    pub(crate) fn count_refusal(&self) {
        self.0.refusals.fetch_add(1, Relaxed);
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        let pool = self.0.pool();
        let mut data = self.0.0.data.lock();
        let before = data.counted();

        // A call that holds a reservation may outlast the store, and a failed load is tried again.
        let Data { reserved, kept, guaranteed, unused_share, .. } = *data;
        *data = Data { reserved, kept, guaranteed, ..Data::default() };
        let mut ledger = pool.ledger();
        ledger.unused_shares -= unused_share;
        ledger.stores -= 1;
        pool.exchange(&mut ledger, before, data.counted());
    }
}

impl Drop for KeptClaim {
    fn drop(&mut self) {
        self.0.edit(&mut self.0.0.data.lock(), |data| data.kept = None);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        // New records count as data only once they have moved to a value file. Deletions in quick
        // succession would otherwise all find the same memory free.
        self.budget.pool().ledger().assume_use(self.bytes);
        self.budget.edit(&mut self.budget.0.data.lock(), |data| data.reserved -= self.bytes);
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        let held = *self.clients_claim.get_mut() + self.data.get_mut().counted();
        self.pool.exchange(&mut self.pool.ledger(), held, 0);
    }
}
