//! The schedule of one host, with attempts that end as a test says.

use std::sync::Arc;
use std::time::Duration;

use account::{Account, AccountId, Change, Contents, Document, Host, Phase, Presence};
use server::hosted::StoreName;
use tokio::time::Instant;

use super::*;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_hours(1);
const DAY: Duration = Duration::from_hours(24);
const WEEK: u64 = 7 * 24 * 60 * 60;
const SHOP: AccountId = AccountId(1);
const BANK: AccountId = AccountId(2);

struct Rig {
    schedule: Schedule,
    contents: Contents,
    now: Instant,
}

fn host(name: &str, presence: Presence) -> Change {
    Change::Host(Host { presence, ..Host::named(name) })
}

fn account(id: AccountId, phase: Phase) -> Account {
    let document = Document::new(format!("a{}", id.0).parse().unwrap());
    Account { id, phase, is_founded: true, ..Account::new(document, 0) }
}

fn deleted_at(at: u64) -> Phase {
    Phase::Deleted { at, erase_at: at + WEEK, waited: 0 }
}

impl Rig {
    fn new() -> Self {
        let now = Instant::now();
        let settings = Settings {
            host: "h1".to_owned(),
            has_bucket_archive: true,
            test_interval: Some(DAY),
            keeps_former_journal: HOUR,
        };
        let schedule = Schedule::new(settings, now);
        let mut rig = Self { schedule, contents: Contents::default(), now };
        rig.apply(&host("h1", Presence::Up));
        rig.schedule.observe_service(now, |service| service.archive = Some(Arc::default()));
        rig
    }

    fn apply(&mut self, change: &Change) {
        self.contents.apply(change);
        self.schedule.follow(Arc::new(self.contents.clone()), self.now);
    }

    fn put(&mut self, id: AccountId, phase: Phase) {
        self.apply(&Change::account(account(id, phase)));
    }

    /// Notes a survey that has found the backup complete, and then has `adjust` say otherwise.
    fn survey(&mut self, id: AccountId, adjust: impl FnOnce(&mut Backup)) {
        let mut found = Backup {
            stamp: self.schedule.observed(id).unwrap().stamp(self.now),
            is_listed: true,
            is_attended: false,
            is_complete: true,
            test_at: None,
            expiry_at: None,
            comparison: None,
        };
        adjust(&mut found);
        self.schedule.observe_backup(id, self.now, found);
    }

    fn due(&self, id: Option<AccountId>) -> Vec<Task> {
        let of_store = self.schedule.statuses(self.now).into_iter().filter(|job| job.id == id);
        of_store.map(|job| job.task).collect()
    }

    fn status(&self, task: Task) -> JobStatus {
        self.schedule.statuses(self.now).into_iter().find(|job| job.task == task).unwrap()
    }

    /// The attempts in other lanes never end.
    fn begin(&mut self, lane: Lane) -> Option<Attempt> {
        std::iter::from_fn(|| self.schedule.begin(self.now).ok()).find(|it| it.lane == lane)
    }

    fn end(&mut self, attempt: &Attempt, ending: &Ending) {
        self.schedule.end(attempt, ending, self.now);
    }
}

#[test]
fn checkpoints_count_as_checked_only_when_no_doubt_is_left() {
    let mut rig = Rig::new();
    let now = rig.now;
    rig.put(SHOP, Phase::Active);
    rig.put(BANK, Phase::Erasing);
    assert!(!rig.schedule.has_checked_checkpoints(), "the doubts are not known");

    for id in [SHOP, BANK] {
        rig.schedule.observe(id, now, |it| it.checkpoint = Checkpoint::Doubted);
    }
    rig.schedule.observe_service(now, |service| service.knows_stranded = true);
    assert!(!rig.schedule.has_checked_checkpoints());

    // No survey will look at the other account.
    rig.schedule.observe(SHOP, now, |it| it.checkpoint = Checkpoint::LackingAt(now));
    assert!(rig.schedule.has_checked_checkpoints());
    assert!(rig.due(Some(SHOP)).contains(&Task::Checkpoint));
}

#[test]
fn the_urgent_task_goes_first_but_an_account_that_fails_starves_no_other() {
    let mut rig = Rig::new();
    let now = rig.now;
    rig.put(SHOP, Phase::Active);
    rig.put(BANK, Phase::Active);
    rig.survey(SHOP, |found| found.test_at = Some(now));
    rig.survey(BANK, |found| found.is_complete = false);

    let turn = rig.begin(Lane::Turn).unwrap();
    assert_eq!(turn.store, StoreName::Account(BANK.0));
    assert!(rig.begin(Lane::Turn).is_none(), "one account is loaded at a time");
    rig.end(&turn, &Ending::Failed("no room".to_owned()));
    let failed = rig.status(Task::Backup);
    assert_eq!((failed.obstacle.as_deref(), failed.is_overdue), (Some("no room"), true));

    rig.now += HOUR;
    for id in [SHOP, BANK] {
        let turn = rig.begin(Lane::Turn).unwrap();
        assert_eq!(turn.store, StoreName::Account(id.0));
        rig.schedule.observe(id, rig.now, |observed| observed.note_done(turn.tasks[0]));
        rig.end(&turn, &Ending::Done);
        assert_eq!(rig.due(Some(id)), []);
    }
}

#[test]
fn the_pause_after_a_failed_turn_doubles_up_to_an_hour() {
    let mut rig = Rig::new();
    rig.put(SHOP, Phase::Active);
    rig.survey(SHOP, |found| found.is_complete = false);

    let mut turn = rig.begin(Lane::Turn).unwrap();
    for seconds in [10, 20, 40, 80, 160, 320, 640, 1280, 2560, 3600, 3600] {
        rig.end(&turn, &Ending::Failed("away".to_owned()));
        rig.now += (seconds - 1) * SECOND;
        assert!(rig.begin(Lane::Turn).is_none(), "{seconds}");
        rig.now += SECOND;
        turn = rig.begin(Lane::Turn).unwrap();
    }
}

#[test]
fn a_turn_that_runs_out_of_time_is_followed_by_a_longer_one() {
    let mut rig = Rig::new();
    rig.put(SHOP, Phase::Active);
    rig.survey(SHOP, |found| found.is_complete = false);
    let first = rig.begin(Lane::Turn).unwrap();
    rig.end(&first, &Ending::OutOfTime);

    rig.survey(SHOP, |found| found.is_attended = true);
    rig.now += 10 * SECOND;
    let second = rig.begin(Lane::Turn).unwrap();
    assert_eq!((second.tasks, second.limit), (vec![Task::Backup], 2 * first.limit));
}

#[test]
fn a_member_at_work_is_left_to_itself_but_surveyed_when_its_test_is_due() {
    let mut rig = Rig::new();
    let test_at = Some(rig.now + HOUR);
    rig.put(SHOP, Phase::Active);
    rig.survey(SHOP, |found| (found.is_attended, found.test_at) = (true, test_at));
    assert_eq!(rig.due(Some(SHOP)), []);

    rig.now += HOUR;
    assert_eq!(rig.due(Some(SHOP)), [Task::Survey(Subject::Backup)]);
    rig.survey(SHOP, |found| found.test_at = test_at);
    assert_eq!(rig.due(Some(SHOP)), [Task::RestoreTest]);
}

#[test]
fn a_change_during_a_survey_makes_the_next_one_due() {
    let mut rig = Rig::new();
    rig.put(SHOP, Phase::Active);
    let stamp = rig.schedule.observed(SHOP).unwrap().stamp(rig.now);
    rig.schedule.observe(SHOP, rig.now, Observed::outdate);
    rig.survey(SHOP, |found| found.stamp = stamp);
    assert_eq!(rig.due(Some(SHOP)), [Task::Survey(Subject::Backup)]);
}

#[test]
fn a_survey_that_hangs_becomes_overdue() {
    let mut rig = Rig::new();
    rig.put(SHOP, Phase::Active);
    assert!(rig.begin(Lane::Turn).is_none());
    assert!(!rig.status(Task::Survey(Subject::Backup)).is_overdue);
    rig.now += HOUR;
    assert!(rig.status(Task::Survey(Subject::Backup)).is_overdue);
}

#[test]
fn a_deleted_account_without_a_backup_is_reported_and_not_loaded() {
    let mut rig = Rig::new();
    rig.put(SHOP, deleted_at(0));
    rig.survey(SHOP, |found| found.is_complete = false);
    assert_eq!(rig.due(Some(SHOP)), [Task::Backup]);
    assert!(rig.begin(Lane::Turn).is_none());

    rig.put(SHOP, Phase::Active);
    assert_eq!(rig.begin(Lane::Turn).unwrap().tasks, [Task::Backup]);
}

#[test]
fn an_account_is_erased_after_its_retention_whatever_the_clock_said_at_its_deletion() {
    for at in [0, 1 << 40] {
        let mut rig = Rig::new();
        let start = rig.now;
        rig.put(SHOP, deleted_at(at));
        while !rig.due(Some(SHOP)).contains(&Task::Erasure) {
            rig.now += HOUR - SECOND;
            assert!(step_over(rig.schedule.observed(SHOP).unwrap(), rig.now).is_none());
            rig.now += SECOND;
            assert!(rig.due(Some(SHOP)).contains(&Task::Countdown));
            let step = step_over(rig.schedule.observed(SHOP).unwrap(), rig.now).unwrap();
            rig.put(SHOP, step.after);
        }
        assert_eq!((rig.now - start).as_secs(), WEEK);

        rig.apply(&Change::Protection { id: SHOP, is_protected: true });
        assert!(!rig.due(Some(SHOP)).contains(&Task::Erasure));
    }
}

#[test]
fn a_step_goes_on_until_the_phase_changes() {
    let mut rig = Rig::new();
    let counts = |rig: &Rig| rig.due(Some(SHOP)).contains(&Task::Countdown);
    rig.put(SHOP, deleted_at(0));
    rig.now += HOUR / 2;
    rig.put(SHOP, deleted_at(0));
    rig.now += HOUR / 2;
    assert!(counts(&rig));

    rig.put(SHOP, deleted_at(5));
    assert!(!counts(&rig));
    rig.put(SHOP, Phase::Active);
    rig.now += HOUR;
    assert!(!counts(&rig));
}

#[test]
fn an_erasure_and_a_survey_of_one_account_never_overlap() {
    let over = || Phase::Deleted { at: 0, erase_at: WEEK, waited: WEEK };
    let mut rig = Rig::new();
    rig.put(SHOP, deleted_at(0));
    let surveys = std::iter::from_fn(|| rig.begin(Lane::Survey));
    let survey = surveys.filter(|it| it.store == StoreName::Account(SHOP.0)).last().unwrap();

    rig.put(SHOP, over());
    assert!(rig.begin(Lane::Erasure).is_none());
    rig.end(&survey, &Ending::Done);
    assert!(rig.begin(Lane::Erasure).is_some());

    rig.put(BANK, over());
    assert_eq!(rig.due(Some(BANK)), [Task::Erasure]);
}

#[test]
fn a_slow_erasure_says_what_it_waits_for() {
    let mut rig = Rig::new();
    rig.put(SHOP, Phase::Erasing);
    let attempt = rig.begin(Lane::Erasure).unwrap();
    rig.schedule.report(&attempt, JobProgress::new("a host", rig.now));
    assert_eq!(rig.status(Task::Erasure).obstacle, None);
    rig.now += 15 * SECOND;
    assert_eq!(rig.status(Task::Erasure).obstacle.unwrap(), "it waits for a host");

    rig.apply(&Change::RemoveAccount("a1".parse().unwrap()));
    rig.end(&attempt, &Ending::Done);
    assert_eq!(rig.due(None), [Task::Survey(Subject::Service)]);
}

#[test]
fn the_mark_of_an_erased_account_stays_until_every_host_has_been_up_for_a_day() {
    let mut rig = Rig::new();
    let seen = |rig: &Rig| marks_seen(rig.schedule.service(), rig.now);
    rig.apply(&host("h2", Presence::Down));
    rig.apply(&Change::Erased(SHOP));
    rig.now += 400 * DAY;
    assert!(!rig.due(None).contains(&Task::Pruning));

    rig.apply(&host("h2", Presence::Up));
    rig.now += DAY - SECOND;
    rig.apply(&Change::Erased(BANK));
    assert!(seen(&rig).is_empty());
    rig.now += SECOND;
    assert!(rig.due(None).contains(&Task::Pruning));
    assert_eq!(seen(&rig), [SHOP].into());

    rig.apply(&Change::RemoveErased(SHOP));
    assert!(seen(&rig).is_empty());
    rig.now += DAY;
    assert_eq!(seen(&rig), [BANK].into());
}

#[test]
fn an_account_has_one_claim_and_a_host_four() {
    let Rig { mut schedule, now, .. } = Rig::new();
    let mut claim = |name: &str| schedule.claim(&name.parse().unwrap(), Task::Branch, now);
    assert!(["a", "b", "c", "d"].into_iter().all(|name| claim(name).is_ok()));
    assert!(matches!(claim("a"), Err(Refusal::UnderWay(_))));
    assert!(matches!(claim("e"), Err(Refusal::Limit(4))));
}
