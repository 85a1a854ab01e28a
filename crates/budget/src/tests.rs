use proptest::prelude::*;

use super::*;

/// A pool with 128 MiB of room.
fn pool() -> MemoryPool {
    MemoryPool::new(Some(160 * MIB))
}

/// Grows the data of a new account until it is refused.
fn greedy(pool: &MemoryPool) -> (MemoryBudget, Seat) {
    let budget = pool.budget();
    let seat = budget.admit(0).unwrap();
    while budget.may_grow(0) {
        budget.record(budget.data_bytes() + 16 * KIB, 0);
    }
    (budget, seat)
}

fn charges_until_refused(budget: &MemoryBudget, purpose: Purpose) -> Vec<Charge> {
    std::iter::from_fn(|| budget.charge(purpose, 4 << 10)).collect()
}

#[test]
fn an_account_gets_a_quarter_and_later_ones_leave_room_for_smaller_ones() {
    let pool = pool();
    let accounts: Vec<_> = (0..6).map(|_| greedy(&pool)).collect();
    let sizes: Vec<_> = accounts.iter().map(|(budget, _)| budget.data_bytes() / MIB).collect();
    assert_eq!(sizes, [32, 32, 32, 16, 8, 4]);

    assert!(pool.budget().admit(5 * MIB).is_none());
    assert!(pool.budget().admit(4 * MIB).is_some());
}

#[test]
fn an_account_that_does_not_grow_keeps_its_claim_on_a_full_host() {
    let pool = pool();
    let quiet = pool.budget();
    let _seat = quiet.admit(0).unwrap();
    quiet.record(20 * MIB, 0);
    quiet.record(12 * MIB, 0);

    let _others: Vec<_> = (0..8).map(|_| greedy(&pool)).collect();
    quiet.record(20 * MIB, 0);
    assert!(quiet.may_grow(2 * MIB));
    assert!(!quiet.may_grow(5 * MIB));
}

#[test]
fn a_full_account_grows_again_after_a_deletion_or_with_a_higher_limit() {
    let (budget, _seat) = greedy(&pool());
    budget.record(64 * MIB, 40 * MIB);
    assert!(budget.may_grow(0));

    budget.record(40 * MIB, 0);
    assert!(!budget.may_grow(0));
    budget.set_limit(50 * MIB);
    assert!(budget.may_grow(0));
    budget.set_limit(30 * MIB);
    assert!(!budget.may_grow(0));
}

#[test]
fn a_load_ends_where_the_room_does_and_past_its_limit_where_the_reserve_does() {
    for (limit, most) in [(200 * MIB, 128 * MIB), (100 * MIB, 148 * MIB)] {
        let budget = pool().budget();
        budget.set_limit(limit);
        let _seat = budget.admit(MIB).unwrap();
        assert!(budget.admit_more(most));
        assert!(!budget.admit_more(most + MIB));
        assert_eq!(budget.data_bytes(), most + MIB);
    }
}

fn range(range_bytes: u64) -> Deletion {
    Deletion { named_bytes: 0, range_bytes, is_compacted: false }
}

#[test]
fn large_deletions_share_what_the_process_has_not_used() {
    let pool = pool();
    let first = pool.budget().reserve_tombstones(range(100 * MIB)).unwrap();
    assert!(pool.budget().reserve_tombstones(range(20 * MIB)).is_none());

    drop(first);
    assert_eq!(pool.claimed(), 0);
    pool.record_use(132 * MIB);
    assert!(pool.budget().reserve_tombstones(range(20 * MIB)).is_none());
    assert!(pool.budget().reserve_tombstones(range(10 * MIB)).is_some());
}

#[test]
fn small_deletions_of_full_accounts_end_at_half_of_the_reserve_and_leave_each_a_way_out() {
    let pool = pool();
    let accounts: Vec<_> = (0..6).map(|_| greedy(&pool)).collect();
    let (first, _) = &accounts[0];
    let (second, _) = &accounts[1];

    // Nobody compacts, so the tombstones stay.
    let key = Deletion { named_bytes: 64 * KIB, ..range(0) };
    for deletion in [range(MIB), key] {
        for _ in 0..100 {
            let Some(reservation) = first.reserve_tombstones(deletion) else { break };
            first.record(first.data_bytes() + deletion.named_bytes + deletion.range_bytes, 0);
            drop(reservation);
        }
    }
    assert_eq!(pool.claimed().div_ceil(MIB), 138);
    assert!(second.charge(Purpose::Call, 64 << 10).is_some());

    let compacted = |deletion| Deletion { is_compacted: true, ..deletion };
    assert!(second.reserve_tombstones(range(MIB)).is_none());
    assert!(second.reserve_tombstones(compacted(range(2 * MIB))).is_none());
    assert!(second.reserve_tombstones(compacted(key)).is_some());
    let _one_at_a_time = second.reserve_tombstones(compacted(range(MIB))).unwrap();
    assert!(second.reserve_tombstones(compacted(range(MIB))).is_none());
}

/// The holdings of six full accounts, of which the first has deleted until it was refused.
fn holdings_of_a_full_host() -> Vec<Holding> {
    let pool = pool();
    let accounts: Vec<_> = (0..6).map(|_| greedy(&pool)).collect();
    let (first, _) = &accounts[0];
    while first.reserve_tombstones(range(MIB)).is_some() {
        first.record(first.data_bytes() + MIB, 0);
    }
    assert!(pool.claimed() > pool.room());
    accounts.iter().map(|(budget, _)| budget.holding()).collect()
}

proptest! {
    #[test]
    fn kept_claims_are_loaded_in_any_order_however_much_the_first_grow(
        holdings in Just(holdings_of_a_full_host()).prop_shuffle(),
    ) {
        let pool = pool();
        let budgets = Vec::from_iter(holdings.iter().map(|_| pool.budget()));
        let _kept = Vec::from_iter(budgets.iter().zip(&holdings).map(|(it, held)| it.keep(*held)));
        let claimed = pool.claimed();
        pool.record_use(200 * MIB);

        let mut seats = Vec::new();
        for (budget, held) in budgets.iter().zip(&holdings) {
            let bytes = held.claim + held.excess;
            drop(budget.admit(bytes).expect("a load that fails"));
            seats.push(budget.admit(bytes).expect("its next attempt"));
            prop_assert!(budget.admit_more(MIB) && budget.admit_more(bytes));
            budget.record(bytes, 0);

            prop_assert!(!budget.may_grow(0));
            prop_assert_eq!((budget.holding(), pool.claimed()), (*held, claimed));
        }
    }
}

#[test]
fn a_kept_store_may_have_gained_what_deletions_could_add_but_its_claim_stays() {
    let pool = pool();
    let budget = pool.budget();
    budget.set_limit(200 * MIB);
    let holding = |claim, excess| Holding { claim: claim * MIB, excess: excess * MIB };
    assert!(budget.keep(holding(120, 24)).is_none());

    let _kept = budget.keep(holding(120, 0)).unwrap();
    let _seat = budget.admit(MIB).unwrap();
    assert!(!budget.admit_more(144 * MIB));
    assert!(budget.admit_more(143 * MIB));
    assert_eq!(budget.holding(), holding(120, 23));
}

#[test]
fn a_kept_claim_ends_with_its_guard_or_with_the_store_that_has_come() {
    let pool = pool();
    let budget = pool.budget();
    let holding = Holding { claim: 20 * MIB, excess: MIB };
    let kept = budget.keep(holding).unwrap();
    assert_eq!(pool.claimed(), 21 * MIB);
    drop(kept);
    assert_eq!(pool.claimed(), 0);

    let _kept = budget.keep(holding).unwrap();
    let seat = budget.admit(MIB).unwrap();
    budget.record(MIB, 0);
    drop(seat);
    assert_eq!(pool.claimed(), 0);
}

#[test]
fn tombstones_count_from_their_deletion_until_the_next_measurement() {
    let pool = pool();
    pool.record_use(160 * MIB);
    let is_admitted = || pool.budget().reserve_tombstones(range(4 * MIB)).is_some();

    assert_eq!([is_admitted(), is_admitted(), is_admitted()], [true, true, false]);
    pool.record_use(160 * MIB);
    assert!(is_admitted());
}

#[test]
fn an_account_that_may_grow_deletes_whatever_the_process_uses() {
    let pool = pool();
    let budget = pool.budget();
    let seat = budget.admit(0).unwrap();
    pool.record_use(200 * MIB);

    let reservation = budget.reserve_tombstones(range(MIB)).unwrap();
    drop(seat);
    assert_eq!(pool.claimed(), MIB);
    drop(reservation);
    assert_eq!(pool.claimed(), 0);
}

#[test]
fn leaked_streams_leave_room_for_connections_and_those_for_calls() {
    let budget = pool().budget();
    let charges = [Purpose::Stream, Purpose::Connection, Purpose::Call]
        .map(|purpose| charges_until_refused(&budget, purpose));
    assert_eq!(charges.each_ref().map(|charges| charges.len() as u64 * 4 * KIB / MIB), [12, 2, 2]);
    assert_eq!(budget.refusals(), 3);

    let mut buffer = budget.empty_charge(Purpose::Call);
    assert!(buffer.force(2 << 20));
    assert!(!buffer.force(3 << 20));
    assert!(buffer.force(5 << 19), "it has shrunk");
}

#[derive(Clone, Debug)]
enum Step {
    Load(u64),
    Unload,
    Grow(u64),
    Shrink,
    Charge(usize),
    Release,
}

fn step() -> impl Strategy<Value = (usize, Step)> {
    let step = prop_oneof![
        (0..60 * MIB).prop_map(Step::Load),
        Just(Step::Unload),
        (0..20 * MIB).prop_map(Step::Grow),
        Just(Step::Shrink),
        (0..12_usize << 20).prop_map(Step::Charge),
        Just(Step::Release),
    ];
    (0..8_usize, step)
}

proptest! {
    #[test]
    fn the_claims_never_exceed_the_pool(steps in prop::collection::vec(step(), 0..300)) {
        let pool = pool();
        let mut accounts: Vec<_> = (0..8).map(|_| (pool.budget(), None, Vec::new())).collect();
        for (nth, step) in steps {
            let (budget, seat, charges) = &mut accounts[nth];
            match step {
                Step::Load(bytes) if seat.is_none() => {
                    *seat = budget.admit(bytes);
                    budget.record(bytes, 0);
                }
                Step::Grow(bytes) if budget.may_grow(bytes) => {
                    budget.record(budget.data_bytes() + bytes, 0);
                }
                Step::Unload => *seat = None,
                Step::Shrink => budget.record(budget.data_bytes() / 3, 0),
                Step::Charge(bytes) => charges.extend(budget.charge(Purpose::Call, bytes)),
                Step::Release => drop(charges.pop()),
                Step::Load(_) | Step::Grow(_) => {}
            }

            let data: u64 = accounts.iter().map(|(budget, ..)| budget.data_bytes()).sum();
            let is_past_limit = accounts.iter().any(|(it, ..)| it.data_bytes() > it.limit());
            prop_assert!(data <= pool.room() || is_past_limit);
            prop_assert!(pool.claimed() <= pool.room_with_reserve());
        }

        accounts.clear();
        prop_assert_eq!(pool.claimed(), 0);
    }
}

#[test]
fn calls_that_take_far_more_than_their_charge_stop_near_the_limit() {
    let pool = pool();
    let flooding = pool.budget();
    let mut used = 32 * MIB;
    let mut calls = Vec::new();
    while let Some(call) = flooding.charge(Purpose::Call, 4 << 10) {
        calls.push(call);
        used += 40 * KIB;
        pool.record_use(used);
    }

    assert!(used > 128 * MIB && used < 168 * MIB, "{} MiB", used / MIB);
    pool.record_use(190 * MIB);
    assert!(pool.budget().charge(Purpose::Call, 1 << 20).is_some(), "a small account is served");
}

#[test]
fn a_host_past_its_limit_lends_and_loads_nothing_until_its_use_falls() {
    let pool = pool();
    let quiet = pool.budget();
    let _seat = quiet.admit(0).unwrap();

    pool.record_use(161 * MIB);
    assert_eq!(quiet.value_share(), 0);
    assert!(pool.budget().admit(0).is_none());
    assert!(quiet.may_grow(MIB));

    pool.record_use(100 * MIB);
    assert!(quiet.value_share() > 0);
    assert!(pool.budget().admit(0).is_some());
}

#[test]
fn a_guarantee_holds_while_the_store_is_not_loaded_and_ends_with_its_budget() {
    let pool = MemoryPool::new(Some(1024 * MIB));
    let paid = pool.budget();
    paid.set_limit(200 * MIB);
    paid.guarantee(200 * MIB);
    drop(paid.admit(MIB));

    let neighbours = Vec::from_iter((0..6).map(|_| greedy(&pool)));
    let seat = paid.admit(100 * MIB).unwrap();
    assert!(paid.may_grow(199 * MIB) && !paid.is_starved());
    assert!(neighbours[5].0.is_starved() && !neighbours[0].0.is_starved());

    let late = pool.budget();
    late.guarantee(200 * MIB);
    assert_eq!(late.guaranteed(), 0);
    drop((seat, paid, neighbours));
    assert_eq!(pool.claimed(), 0);
}

#[test]
fn however_many_neighbours_grow_a_small_store_keeps_its_equal_share() {
    let pool = MemoryPool::new(Some(1024 * MIB));
    let small = pool.budget();
    let _seat = small.admit(0).unwrap();
    let others = Vec::from_iter((0..19).map(|_| pool.budget()));
    let _seats = Vec::from_iter(others.iter().map(|other| other.admit(0).unwrap()));
    others.iter().chain([&small]).for_each(MemoryBudget::renew_share);

    for other in &others {
        while other.may_grow(64 * KIB) {
            other.record(other.data_bytes() + 64 * KIB, 0);
        }
    }
    assert!(small.may_grow(pool.room() / 16 / 20 - KIB));
}
