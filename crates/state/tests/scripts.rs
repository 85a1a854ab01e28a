//! Golden scripts: requests to the state machine and its responses.
//!
//! A line of `tests/scripts/*.txt` is a request; the lines after it that begin with `>` are the
//! responses, `#` begins a comment. Add a file or a line, run `REWRITE=1 cargo test -p state
//! scripts`, and read the diff: the new responses must be those of etcd. Each command is validated
//! as in the server (`refused … by validation`) and applied as an entry of its own. A store begins
//! at revision 1.
//!
//! ```text
//! put KEY [VALUE] [lease=N] [prev_kv] [ignore_value] [ignore_lease]
//! del KEY [END] [prev_kv]
//! txn [if COND, …] [then OP; …] [else OP; …]
//!   OP: get, range, put, del, or (txn …) in parentheses
//!   COND: TARGET(KEY [END]) OPERATOR VALUE
//!   TARGET: version create mod lease value unknown
//!   OPERATOR: = != < > ?                          (? and unknown: numbers that etcd does not know)
//! compact REV | grant ID [ttl=N] | revoke ID
//! alarm on|off nospace|corrupt MEMBER | claim EPOCH MEMBER
//! member ID [URL …]                               its peer URLs
//! downgrade VERSION | downgrade off
//! add ID [URL …] [learner|learners=N] | remove ID | promote ID | raise LEVEL
//! publish ID NAME VERSION [level=N] [URL …]       attributes of a member; its client URLs
//! renew ID … | digest_due | digest_is SLOT KEYS REST
//! get KEY | range KEY END
//!   [limit= rev= sort=none|asc|desc:key|version|create|mod|value]
//!   [keys_only count_only min_mod= max_mod= min_create= max_create=]
//! read txn …                                      a read-only transaction on a view
//! events [from=REV] | lease ID | leases | alarms | cluster | hash [rev=REV] | digest | where
//! epoch N | clock N                               epoch or clock of the following entries
//! max_txn_ops N                                   the limit of operations, 128 at the beginning
//! maintain                                        removes the compacted versions
//! reload                                          continues with the state from a checkpoint
//! ```
//!
//! Strings with special bytes are quoted: `"\0"`, `"\xff"`, `"two words"`, `""`.

use std::path::{Path, PathBuf};
use std::{env, fs};

use crate::script;

#[test]
fn scripts_give_the_recorded_responses() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let mut files: Vec<PathBuf> = fs::read_dir(&folder)
        .expect("the folder of the scripts")
        .map(|file| file.expect("a file").path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "txt"))
        .collect();
    files.sort();
    assert!(files.len() >= 10, "scripts are missing from {}", folder.display());

    let rewrite = env::var_os("REWRITE").is_some();
    let mut wrong = Vec::new();
    for file in files {
        let written = fs::read_to_string(&file).expect("a script");
        let name = file.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let said = script::run(&name, &written);
        if said == written {
            continue;
        }
        if rewrite {
            fs::write(&file, said).expect("a script that can be written");
        } else {
            wrong.push(difference(&name, &written, &said));
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

fn difference(name: &str, written: &str, said: &str) -> String {
    let mut written_lines = written.lines();
    let mut said_lines = said.lines();
    for line in 1.. {
        let pair = (written_lines.next(), said_lines.next());
        if pair.0 != pair.1 {
            let [expected, got] = [pair.0, pair.1].map(|side| side.unwrap_or("(the end)"));
            return format!("{name}:{line}:\n  expected: {expected}\n  got:      {got}");
        }
    }
    unreachable!("called for different texts only");
}
