//! Plans, from states that are built here.

use bytes::Bytes;
use state::{
    AuthChange, Command, DeleteRange, Entry, KeyRange, LeaseId, PasswordHash, Put, Revision, State,
    Timestamp,
};

use crate::kubernetes::Election;
use crate::partial::{Partial, Previewed, Scope};
use crate::remains::{Loss, Origin, Remains};
use crate::{Changes, Content, Plan, Present, Revisions, Source, plan};

const MANAGER: &str = "/registry/leases/kube-system/kube-controller-manager";

fn put(key: &str, value: impl Into<Bytes>, lease: i64) -> Command {
    let key = key.to_owned().into();
    Command::Put(Put { key, value: value.into(), lease: LeaseId(lease), ..Put::default() })
}

fn delete(key: &str) -> Command {
    let range = KeyRange::point(key.to_owned().into());
    Command::DeleteRange(DeleteRange { range, prev_kv: false })
}

fn grant(id: i64) -> Command {
    Command::LeaseGrant { id: LeaseId(id), ttl: 30 }
}

/// The state after the commands of `first`, and that after those of `then` too.
fn history(first: &[Command], then: &[Command]) -> [State; 2] {
    [first.to_vec(), [first, then].concat()].map(|commands| {
        let mut state = State::new();
        let clock = Timestamp(commands.len() as u64);
        let entry = Entry { epoch: state.epoch(), clock, commands, origins: Vec::new() };
        let outcomes = state.apply(state.slot().next(), &entry);
        assert!(outcomes.iter().all(|outcome| outcome.result.is_ok()), "{outcomes:?}");
        state
    })
}

fn back(earlier: State, present: Present) -> Plan {
    plan(Source::of(Content::Whole(earlier)), present, Revisions::NewTimeline).unwrap()
}

fn leases_of(plan: &Plan) -> Vec<i64> {
    let Content::Whole(state) = &plan.source.content else { panic!("no state") };
    state.leases().iter().map(|(id, _)| id.0).collect()
}

#[track_caller]
fn assert_warns(warnings: &[String], words: &[&str]) {
    let has_all = |warning: &String| words.iter().all(|word| warning.contains(word));
    assert!(warnings.iter().any(has_all), "no {words:?} in {warnings:#?}");
}

/// A field of protobuf with bytes, text or a message.
fn field(number: u32, content: impl AsRef<[u8]>) -> Vec<u8> {
    let mut out = Vec::new();
    prost::encoding::bytes::encode(number, &content.as_ref().to_vec(), &mut out);
    out
}

fn object(uid: &str, spec: &[Vec<u8>]) -> Vec<u8> {
    let parts = [field(1, field(5, uid)), field(2, spec.concat())].concat();
    [b"k8s\0".to_vec(), field(1, field(2, "Kind")), field(2, parts)].concat()
}

fn lease(holder: &str, seconds: u8) -> Vec<u8> {
    object("lease", &[field(1, holder), vec![2 << 3, seconds], field(3, "")])
}

#[test]
fn a_rollback_ends_the_leases_of_all_holders_of_locks_and_no_others() {
    let mut first = Vec::from_iter((1..=7).map(grant));
    first.extend([put("kept/1", "", 1), put("released/2", "", 2), put("service", "", 5)]);
    first.extend([put("worker", "", 4), put("also", "", 3)]);
    let then = [
        delete("released/2"),
        put("taken/3", "", 3),
        put("briefly/4", "", 4),
        delete("briefly/4"),
        put("second-service", "", 5),
        put("own-lock", "", 6),
    ];
    let [earlier, present] = history(&first, &then);

    let plan = back(earlier, Present::Served(present.checkpoint()));
    assert_eq!(leases_of(&plan), [5, 7]);
    assert_eq!(plan.difference().rest.unwrap().leases.removed, 5);
    assert_warns(plan.warnings(), &["takes 2 keys of locks", "waits 11 s", "kept/1, taken/3"]);
}

#[test]
fn a_replacement_keeps_a_lock_from_others_until_its_holder_has_noticed() {
    let [earlier, present] = history(&[grant(1), put("lock/1", "", 1)], &[put("a", "", 0)]);
    let plan = back(earlier, Present::Stored(present.checkpoint()));
    let Content::Whole(state) = &plan.source.content else { panic!("no state") };

    let stand_in = state.view().get(b"lock/1").unwrap().lease;
    assert_ne!(stand_in, LeaseId(1));
    assert_eq!(Vec::from_iter(state.leases().iter()), [(stand_in, 11)]);
}

#[test]
fn a_state_that_only_adds_lost_writes_leaves_the_holders_of_locks_alone() {
    let [journal, member] = history(&[grant(1), put("lock/1", "", 1)], &[put("a", "", 0)]);
    assert_eq!(leases_of(&keep(Origin::Member, &journal, member)), [1]);
}

/// The plan for a `journal` that lacks entries of a `member`.
fn keep(origin: Origin, journal: &State, member: State) -> Plan {
    let source = remains(journal, member).choose(origin).unwrap();
    plan(source, Present::Stored(journal.checkpoint()), Revisions::NewTimeline).unwrap()
}

fn remains(journal: &State, member: State) -> Remains {
    let journal = Some(journal.checkpoint());
    Remains { journal, member: Some(member), is_journal_behind: true, ..Remains::default() }
}

#[test]
fn each_state_is_told_what_it_lacks_of_the_other() {
    let losses = |first: &[Command], of_journal: &[Command], of_member: &[Command]| {
        let [_, journal] = history(first, of_journal);
        let [_, member] = history(first, of_member);
        let candidates = remains(&journal, member).candidates();
        Vec::from_iter(candidates.into_iter().map(|it| it.losses.first().map(|(_, loss)| *loss)))
    };
    let revisions =
        |first, last| Some(Loss::Revisions { first: Revision(first), last: Revision(last) });
    let first = [put("a", "", 0)];
    let lost = [put("b", "", 0), put("c", "", 0), put("d", "", 0)];
    let compact = |revision| Command::Compact { revision: Revision(revision) };

    assert_eq!(losses(&first, &[], &lost), [revisions(3, 5), None]);
    assert_eq!(losses(&first, &[put("x", "", 0)], &lost), [revisions(3, 5), revisions(3, 3)]);
    assert_eq!(losses(&first, &[], &enable()), [Some(Loss::Access), None]);

    // After a compaction an old copy still loses nothing, but one that has gone on since does.
    let compacted = [&lost[..], &[compact(5)]].concat();
    assert_eq!(losses(&first, &[], &compacted), [Some(Loss::Keys(3)), None]);
    let later = [put("x", "", 0), grant(1), grant(2), grant(3), grant(4)];
    assert_eq!(losses(&first, &later, &compacted), [Some(Loss::Keys(4)); 2]);
}

#[test]
fn a_state_that_the_archive_has_not_had_is_no_old_copy() {
    let first = [put("a", "", 0)];
    let [_, journal] = history(&first, &[put("x", "", 0)]);
    let later = ["b", "c", "d"].map(|key| put(key, "", 0));
    let compact = Command::Compact { revision: Revision(5) };
    let later = [&later[..], &[compact]].concat();

    for (is_archived, is_loss, is_doubt) in
        [(Some(false), true, false), (Some(true), false, false), (None, false, true)]
    {
        let [_, archive] = history(&first, &later);
        let remains = Remains {
            journal: Some(journal.checkpoint()),
            archive: Some(archive),
            is_archived: is_archived.map(|it| (Origin::Journal, it)).into_iter().collect(),
            ..Remains::default()
        };
        let [journal, archive] = &remains.candidates()[..] else { panic!("there are two states") };
        assert_eq!(!archive.losses.is_empty(), is_loss, "{is_archived:?}");
        assert_eq!(archive.may_lack_writes_of(journal), is_doubt, "{is_archived:?}");
    }
}

#[test]
fn without_the_present_state_only_idle_users_of_locks_lose_their_leases() {
    let first = [grant(1), grant(2), grant(3), put("a/1", "", 1), put("b/2", "", 2), delete("b/2")];
    let [earlier, _] = history(&first, &[]);
    assert_eq!(leases_of(&back(earlier, Present::Nothing)), [1, 3]);
}

fn add_user(name: &str) -> Command {
    let change = AuthChange::UserAdd {
        name: name.into(),
        password: PasswordHash::default(),
        no_password: true,
    };
    Command::Auth(change).by(state::Identity::Server)
}

fn enable() -> Vec<Command> {
    let grant = AuthChange::UserGrantRole { user: "root".into(), role: "root".into() };
    vec![add_user("root"), Command::Auth(grant), Command::Auth(AuthChange::Enable)]
}

#[track_caller]
fn assert_stays_on(plan: &Plan) {
    assert!(plan.difference().rest.unwrap().authentication_after);
    assert_warns(plan.warnings(), &["authentication stays on"]);
}

#[test]
fn no_state_turns_authentication_off_unless_its_own_history_has() {
    let [open, closed] = history(&[], &enable());
    assert_stays_on(&back(open, Present::Stored(closed.checkpoint())));

    // The state of another store is no continuation, however late it is.
    let [_, stranger] = history(&[], &Vec::from_iter((1..9).map(grant)));
    assert_stays_on(&back(stranger, Present::Stored(closed.checkpoint())));

    // The journal has lost the entry that turned it on, and has gone on since.
    let [_, journal] = history(&[], &Vec::from_iter((1..9).map(grant)));
    assert_stays_on(&keep(Origin::Journal, &journal, closed));

    let disable = Command::Auth(AuthChange::Disable).by(state::Identity::Server);
    let [closed, opened] = history(&enable(), &[disable]);
    let rest = keep(Origin::Member, &closed, opened).difference().rest.unwrap();
    assert!(rest.authentication_before && !rest.authentication_after);
}

#[test]
fn users_who_come_back_are_named() {
    let first = [enable(), vec![add_user("anna"), add_user("ben")]].concat();
    let as_root = |change| Command::Auth(change).by(state::Identity::Server);
    let then = [
        as_root(AuthChange::UserDelete { name: "anna".into() }),
        as_root(AuthChange::UserGrantRole { user: "ben".into(), role: "root".into() }),
    ];
    let [earlier, present] = history(&first, &then);
    let plan = back(earlier, Present::Stored(present.checkpoint()));
    let [returning, changed] = plan.warnings() else { panic!("{:#?}", plan.warnings()) };
    assert!(returning.contains("come back") && returning.ends_with(": anna"), "{returning}");
    assert!(changed.ends_with("other roles: ben"), "{changed}");
}

#[test]
fn clients_that_watch_are_named_unless_only_kubernetes_changes() {
    let warning = |key: &str| {
        let first = [put("/registry/namespaces/kube-system", "", 0)];
        let [earlier, present] = history(&first, &[put(key, "", 0), put("compact_rev_key", "", 0)]);
        let difference = back(earlier, Present::Served(present.checkpoint())).difference();
        crate::watchers::warning(&["minio@10.0.0.7".to_owned()], &present.view(), &difference)
    };
    assert_eq!(warning("/registry/pods/shop/web"), None);
    let words = ["minio@10.0.0.7", "with --prefix config/iam/"];
    assert_warns(warning("config/iam/users/anna").as_slice(), &words);
}

#[test]
fn a_partial_rollback_does_not_give_a_leased_key_back_to_its_former_holder() {
    let first = [grant(1), grant(2), put("a/leader", "one", 1), put("a/config", "old", 0)];
    let states = history(&first, &[put("a/leader", "two", 2), put("a/config", "bad", 0)]);
    let planned = partial(&states, &Scope::Prefix("a/".to_owned()), None).unwrap();
    assert_eq!(planned.difference.total, Changes { changed: 1, ..Changes::default() });
    assert_warns(&planned.warnings, &["former holder", "a/leader"]);
}

#[test]
fn the_preview_names_what_kubernetes_needs() {
    let first = [
        put("/registry/namespaces/kube-system", "", 0),
        put(MANAGER, lease("a", 15), 0),
        put("/registry/leases/ops/sealed", "k8s:enc:aesgcm", 0),
        put("/registry/leases/kube-node-lease/old", "k8s:enc:aesgcm", 0),
        put("/registry/leases/ops/heartbeat", object("", &[field(1, "b")]), 0),
    ];
    let [earlier, present] = history(&first, &[put("/registry/minions/new", "", 0)]);
    let plan = back(earlier, Present::Served(present.checkpoint()));
    let [restart, stop, nodes] = plan.warnings() else { panic!("{:#?}", plan.warnings()) };
    assert!(restart.ends_with("15 s, and they restart: kube-system/kube-controller-manager"));
    assert!(stop.ends_with("before the rollback: ops/sealed"), "{stop}");
    assert!(nodes.ends_with("kubelets: new"), "{nodes}");

    let [earlier, present] = history(&first[..1], &[]);
    let plan = back(earlier, Present::Served(present.checkpoint()));
    assert_warns(plan.warnings(), &["without leader election"]);
}

#[test]
fn a_lease_that_is_taken_keeps_its_other_fields() {
    let taken = Election::read(&lease("a", 2)).unwrap().held_by("b", Timestamp(1_500));
    let renewed = [vec![1 << 3, 1], vec![2 << 3, 0x80, 0xca, 0xb5, 0xee, 1]].concat();
    let spec = [field(1, "b"), vec![2 << 3, 15], field(3, ""), field(4, renewed)];
    assert_eq!(taken, object("lease", &spec));
    assert!(!Election::read(&Election::read(&taken).unwrap().released()).unwrap().is_held());
}

fn partial(
    [earlier, present]: &[State; 2],
    scope: &Scope,
    since: Option<i64>,
) -> Result<Partial, String> {
    let revision = since.map_or(present.revision(), Revision);
    let previewed = Previewed { revision, view: present.checkpoint().view().clone() };
    Partial::plan(earlier, &present.checkpoint(), scope, &previewed).map_err(|it| it.0)
}

#[test]
fn a_partial_rollback_leaves_out_locks_and_later_changes_unless_those_are_beside_a_lock() {
    let with_lock = |lock: &'static str| {
        let first = [grant(1), put("a/1", "old", 0), put("a/2", "old", 0), put("a/3", "old", 0)];
        let before_preview = [put("a/1", "bad", 0), put(lock, "", 1), put("b", "", 0)];
        let after_preview = [put("a/2", "new", 0), delete("a/3"), put("a/4", "new", 0)];
        history(&first, &[before_preview, after_preview].concat())
    };
    let scope = Scope::Prefix("a/".to_owned());

    let beside = partial(&with_lock("a/lock/1"), &scope, Some(7)).unwrap();
    assert_eq!(beside.difference.total, Changes { added: 1, changed: 2, removed: 1 });
    assert_warns(&beside.warnings, &["former holder", "a/lock/1"]);
    assert_warns(&beside.warnings, &["also takes back"]);

    let states = with_lock("other/lock/1");
    let planned = partial(&states, &scope, Some(7)).unwrap();
    assert_eq!(planned.difference.total, Changes { changed: 1, ..Changes::default() });
    assert_warns(&planned.warnings, &["3 keys since the preview", "a/2, a/3, a/4"]);

    let all = partial(&states, &scope, None).unwrap();
    assert_eq!(all.difference.total, Changes { added: 1, changed: 2, removed: 1 });
    let mistyped = partial(&states, &Scope::Prefix("c/".to_owned()), None);
    assert!(mistyped.err().unwrap().contains("check the spelling"));
}

#[test]
fn a_second_run_finds_where_the_first_began_and_takes_no_write_of_a_client_for_that() {
    let first = [put("a/1", "old", 0), put("a/2", "old", 0), put("a/same", "old", 0)];
    let before_preview = [put("a/1", "bad", 0), put("a/2", "bad", 0), put("a/3", "bad", 0)];
    let of_clients = [put("a/same", "old", 0), delete("a/3"), put("a/4", "new", 0)];
    let scope = Scope::Prefix("a/".to_owned());
    let begun = |of_first_run: &[Command]| {
        let states = history(&first, &[&before_preview, &of_clients, of_first_run].concat());
        partial(&states, &scope, Some(7)).unwrap().begun
    };

    assert_eq!(begun(&[]), None);
    assert_eq!(begun(&[put("a/1", "old", 0)]), Some(Revision(10)));
    assert_eq!(begun(&[put("a/1", "old", 0), put("a/2", "old", 0)]), Some(Revision(10)));
}

#[test]
fn a_key_that_was_written_and_deleted_since_the_preview_stays_away() {
    let states =
        history(&[put("a/1", "old", 0)], &[delete("a/1"), put("a/1", "new", 0), delete("a/1")]);
    let planned = partial(&states, &Scope::Prefix("a/".to_owned()), Some(3)).unwrap();
    assert_eq!(planned.difference.total.sum(), 0);
    assert_warns(&planned.warnings, &["1 key since the preview", "a/1"]);
}

#[test]
fn a_namespace_goes_back_only_once_its_deletion_has_ended_or_stalled() {
    let [namespace, first, second] =
        ["namespaces/shop", "pods/shop/1", "pods/shop/2"].map(|path| format!("/registry/{path}"));
    let objects = [&namespace, &first, &second].map(|key| put(key, object("", &[]), 0));
    let scope = Scope::Namespace { name: "shop".to_owned(), root: None };
    let after = |seconds_ago: i64, steps: usize, previewed| {
        let mut time = Vec::new();
        prost::encoding::int64::encode(1, &-seconds_ago, &mut time);
        let terminating = [&b"k8s\0"[..], &field(2, field(1, field(9, time)))].concat();
        let deletion =
            [put(&namespace, terminating, 0), delete(&first), delete(&second), delete(&namespace)];
        partial(&history(&objects, &deletion[..steps]), &scope, previewed)
    };

    assert!(after(5, 2, None).err().unwrap().contains("is deleting the namespace"));
    assert_warns(&after(600, 2, None).unwrap().warnings, &["is being deleted"]);
    for (steps, previewed) in [(3, 6), (4, 6), (2, 4)] {
        let refusal = after(600, steps, Some(previewed)).err().unwrap();
        assert!(refusal.contains("has deleted parts"), "{refusal}");
    }
    assert_eq!(after(5, 4, None).unwrap().difference.total.added, 3);
}

#[test]
fn the_preview_of_a_namespace_names_what_does_not_come_back() {
    let claim = |uid, volume| object(uid, &[field(3, volume)]);
    let volume = |uid, policy| object("", &[field(4, field(4, uid)), field(5, policy)]);
    let service = |ip| object("", &[field(18, ip)]);
    let objects = [
        ("namespaces/shop", object("", &[])),
        ("persistentvolumeclaims/shop/retained", claim("1", "kept")),
        ("persistentvolumeclaims/shop/gone", claim("2", "deleted")),
        ("persistentvolumeclaims/shop/reused", claim("3", "given")),
        ("services/specs/shop/free", service("10.0.0.1")),
        ("services/specs/shop/taken", service("10.0.0.2")),
        ("example.com/widgets/shop/w", b"{}".to_vec()),
    ];
    let key = |name| format!("/tenant/{name}");
    let mut first = vec![put("/tenant/namespaces/kube-system", "", 0)];
    first.extend(objects.iter().map(|(name, value)| put(&key(name), value.clone(), 0)));
    let mut then = Vec::from_iter(objects.iter().map(|(name, _)| delete(&key(name))));
    then.extend([
        put("/tenant/persistentvolumes/kept", volume("1", "Retain"), 0),
        put("/tenant/persistentvolumes/given", volume("4", "Delete"), 0),
        put("/tenant/persistentvolumeclaims/shop/later", claim("4", "given"), 0),
        put("/tenant/services/specs/blog/web", service("10.0.0.2"), 0),
    ]);

    let scope = Scope::Namespace { name: "shop".to_owned(), root: None };
    let planned = partial(&history(&first, &then), &scope, None).unwrap();
    assert_eq!(planned.difference.total, Changes { added: 7, changed: 0, removed: 1 });
    assert_warns(&planned.warnings, &["does not come back: shop/gone, shop/reused"]);
    assert_warns(&planned.warnings, &["with the data: shop/later"]);
    assert_warns(&planned.warnings, &["anew afterwards: shop/taken"]);
    assert_warns(&planned.warnings, &["applied again: widgets/shop/w"]);
}
