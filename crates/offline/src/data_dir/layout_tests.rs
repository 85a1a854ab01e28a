//! Takes real directories from one layout to the other, and interrupts that after every step.

use std::collections::BTreeMap;
use std::os::unix::fs::symlink;

use config::Identity;
use state::Level;
use tempfile::TempDir;

use super::*;

const IDS: Identity = Identity { member_id: 7, cluster_id: 1 };
const SERVE: Intent = Intent::Serve(Member {
    is_shared: false,
    is_hosted: false,
    cluster_id: IDS.cluster_id,
    founding: Founding::Allowed,
});

fn store(layout: Layout) -> (TempDir, DataDir) {
    let folder = tempfile::tempdir().unwrap();
    let dir = DataDir::at(folder.path());
    dir.arrange(layout).unwrap();

    fs::create_dir(dir.checkpoints()).unwrap();
    for name in ["1.journal", "2.journal", "LOCK", "checkpoints/1.checkpoint"] {
        fs::write(dir.folder().join(name), name).unwrap();
    }
    fs::write(dir.path().join("notes.txt"), "somebody else's").unwrap();
    dir.set_role(&Role::File(IDS)).unwrap();
    (folder, dir)
}

/// Every path below `folder`, with the contents of the files.
fn tree(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for name in RealDisk.list(folder).unwrap_or_default() {
        let path = folder.join(&name);
        found.insert(PathBuf::from(&name), fs::read(&path).unwrap_or_default());
        found.extend(tree(&path).into_iter().map(|(it, bytes)| (Path::new(&name).join(it), bytes)));
    }
    found
}

fn tree_of(layout: Layout) -> BTreeMap<PathBuf, Vec<u8>> {
    tree(store(layout).1.path())
}

#[test]
fn an_interruption_at_any_step_leads_to_either_layout_whole() {
    let (_kept, nested) = store(Layout::Nested);
    let whole = tree(&nested.folder());

    for (from, to) in [(Layout::Flat, Layout::Nested), (Layout::Nested, Layout::Flat)] {
        let count = store(from).1.steps_to(to).len();
        assert_eq!(count, 8, "five files, and three steps around them");

        for (taken, next) in (0..=count).flat_map(|taken| [(taken, from), (taken, to)]) {
            let case = format!("to {to:?}, after {taken} steps, then to {next:?}");
            let (_kept, dir) = store(from);
            dir.take(&dir.steps_to(to)[..taken]).unwrap();

            let member = dir.path().join("member");
            let is_flat = dir.path().join("identity").exists() && !dir.is_rearranging();
            assert!(guard::is_present(dir.path()), "etcd could start {case}");
            assert!(is_flat || guard::is_folder(&member), "an old release could start {case}");
            let copied = tree(&member.join("meridian"));
            assert!(copied.is_empty() || copied == whole, "a copy has a part {case}");

            let facts = dir.survey().unwrap();
            assert_eq!(decide(&facts, &SERVE), Ok(Start::Resume), "{case}");
            assert_eq!(facts.record.ids(), Some(IDS), "{case}");
            assert_eq!(dir.of_file_store().is_err(), dir.is_rearranging(), "{case}");

            dir.arrange(next).unwrap();
            assert_eq!(tree(dir.path()), tree_of(next), "{case}");
        }
    }
}

#[test]
fn a_start_leaves_a_member_only_if_that_holds_the_store() {
    // An earlier release writes a file `member`, and may find the guard of this one beside it.
    for guards in [&["proxy"][..], &["member"], &["member", "proxy"]] {
        for layout in [Layout::Flat, Layout::Nested] {
            let (_kept, dir) = store(Layout::Flat);
            let guard = tree(dir.path()).into_values().find(|it| it.starts_with(b"This is"));
            drop(fs::remove_file(dir.path().join("proxy")));
            for name in guards {
                fs::write(dir.path().join(name), guard.as_ref().unwrap()).unwrap();
            }

            dir.arrange(layout).unwrap();
            dir.set_role(&Role::File(IDS)).unwrap();

            let case = format!("from {guards:?} to {layout:?}");
            assert_eq!(dir.path().join("member").exists(), layout == Layout::Nested, "{case}");
            assert_eq!(tree(dir.path()), tree_of(layout), "{case}");
        }
    }
}

#[test]
fn a_guard_from_a_full_disk_gets_its_text_or_goes() {
    for layout in [Layout::Flat, Layout::Nested] {
        let (_kept, dir) = store(Layout::Flat);
        fs::write(dir.path().join("proxy"), "").unwrap();

        dir.arrange(layout).unwrap();
        dir.set_role(&Role::File(IDS)).unwrap();
        assert_eq!(tree(dir.path()), tree_of(layout));
    }
}

#[test]
fn a_file_of_the_operator_with_the_name_of_a_guard_stays() {
    for name in ["proxy", "proxy/notes.txt"] {
        let (_kept, dir) = store(Layout::Nested);
        let file = dir.path().join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(&file, "somebody else's").unwrap();

        for layout in [Layout::Nested, Layout::Flat, Layout::Nested] {
            dir.arrange(layout).unwrap();
            dir.set_role(&Role::File(IDS)).unwrap();
            assert_eq!(fs::read_to_string(&file).unwrap(), "somebody else's");
            assert_eq!(dir.path().join("member").exists(), layout == Layout::Nested, "{name}");
        }
    }
}

#[test]
fn a_guard_that_was_left_unfinished_is_no_obstacle() {
    for layout in [Layout::Flat, Layout::Nested] {
        let (_kept, dir) = store(Layout::Flat);
        fs::create_dir_all(dir.path().join("member.next/snap")).unwrap();
        fs::write(dir.path().join("member.next/snap/db.unfinished"), "").unwrap();

        dir.arrange(layout).unwrap();
        assert_eq!(tree(dir.path()), tree_of(layout));
    }
}

#[test]
fn a_new_directory_stays_new_until_it_has_a_role() {
    let folder = tempfile::tempdir().unwrap();
    let dir = DataDir::at(folder.path());
    for layout in [Layout::Nested, Layout::Flat] {
        dir.arrange(layout).unwrap();
        assert_eq!(decide(&dir.survey().unwrap(), &SERVE), Ok(Start::Create));
    }
}

#[test]
fn files_that_are_in_use_or_cannot_be_moved_stay() {
    let (_kept, dir) = store(Layout::Flat);
    let lock = File::open(dir.path().join("LOCK")).unwrap();
    lock.lock().unwrap();
    dir.arrange(Layout::Nested).unwrap();
    assert_eq!(tree(dir.path()), tree_of(Layout::Flat));
    drop(lock);

    symlink("../elsewhere", dir.path().join("reserve")).unwrap();
    let before = tree(dir.path());
    dir.arrange(Layout::Nested).unwrap();
    assert_eq!(tree(dir.path()), before);
}

#[test]
fn only_one_process_opens_a_directory() {
    let (_kept, dir) = store(Layout::Flat);
    let _opening = dir.arrange(Layout::Flat).unwrap();
    assert!(dir.arrange(Layout::Nested).unwrap_err().0.contains("in use"));
}

#[test]
fn a_backup_that_is_unpacked_over_a_store_is_refused() {
    let (_kept, dir) = store(Layout::Flat);
    let (_backup, backup) = store(Layout::Nested);
    fs::rename(backup.path().join("member"), dir.path().join("member")).unwrap();

    assert_eq!(decide(&dir.survey().unwrap(), &SERVE), Err(Refusal::TwoStores));
}

#[test]
fn what_etcd_writes_in_the_place_of_a_guard_is_noticed() {
    for name in ["snap/db", "wal/0000000000000000-0000000000000000.wal", "wal/1-2.wal"] {
        let (_kept, dir) = store(Layout::Nested);
        assert_eq!(dir.survey().unwrap().etcd, Etcd::None);

        fs::write(dir.path().join("member").join(name), "etcd's").unwrap();
        assert_eq!(dir.survey().unwrap().etcd, Etcd::Mixed, "{name}");
    }
}

#[test]
fn a_part_of_a_directory_can_be_read_but_not_served() {
    let (_kept, dir) = store(Layout::Nested);
    for part in ["member", "member/meridian"].map(|it| DataDir::at(&dir.path().join(it))) {
        assert_eq!(part.of_file_store().unwrap().ids(), Some(IDS));
        let decided = decide(&part.survey().unwrap(), &SERVE);
        assert_eq!(decided, Err(Refusal::Etcd(Etcd::MemberFolder)));
    }
}

#[test]
fn a_member_of_a_cluster_stays_flat_until_the_level_has_risen() {
    let (_kept, dir) = store(Layout::Flat);
    assert_eq!(dir.layout_in_cluster(Level::NEWEST), Layout::Flat);

    dir.announce_nesting().unwrap();
    assert_eq!(dir.layout_in_cluster(Level::NEWEST), Layout::Nested);
    assert_eq!(dir.layout_in_cluster(Level::COMPRESSION), Layout::Flat);
}
