//! Help, completion and man pages. These tests cover a new subcommand as soon as it is in the
//! table.

use std::fs;

use clap::Command;

use super::{Invocation, help, invoke, invoke_as, output};
use crate::cli::definition::{self, COMMANDS};
use crate::cli::from_process;
use crate::commands::contract::Purpose;

/// The words that name each subcommand and each of its actions.
fn all_commands() -> Vec<String> {
    let mut names = Vec::new();
    for entry in COMMANDS {
        names.push(entry.name.to_owned());
        let command = entry.command("meridian");
        let actions = command.get_subcommands().map(Command::get_name);
        names.extend(actions.map(|action| format!("{} {action}", entry.name)));
    }
    names
}

#[test]
fn the_definition_is_consistent() {
    definition::root("meridian", Purpose::Completion).debug_assert();
}

#[test]
fn short_help_fits_a_screen_and_its_examples_are_accepted() {
    for command in std::iter::once(String::new()).chain(all_commands()) {
        let text = help(&format!("{command} -h"));
        assert!(text.lines().count() <= 30, "{text}");
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");

        let (_, examples) = text.split_once("\nExamples:\n").expect(&text);
        let calls: Vec<_> =
            examples.lines().filter_map(|it| it.strip_prefix("  meridian ")).collect();
        assert!(!calls.is_empty(), "{text}");
        for call in calls {
            let call = call.split(['|', '>']).next().unwrap();
            let words = shlex::split(&format!("meridian {call}")).unwrap();
            let read = |_: &_| Ok("name: from-file".to_owned());
            // `first-start` runs only in a pod.
            let in_pod = [("KUBERNETES_SERVICE_HOST", "api"), ("KUBERNETES_SERVICE_PORT", "443")];
            let variables = in_pod.map(|(name, value)| (name.into(), value.into()));
            let invocation = from_process(words.into_iter().map(Into::into), variables, read);
            let is_accepted = matches!(
                invocation,
                Invocation::Run(..) | Invocation::Serve(..) | Invocation::Host(..)
            );
            assert!(is_accepted, "{call}: {invocation:?}");
        }
    }
}

#[test]
fn the_overview_names_every_command() {
    let text = help("-h");
    for entry in COMMANDS {
        assert!(text.contains(&format!(" {}", entry.name)), "{}", entry.name);
    }
    assert_eq!(help("help"), text);
}

#[test]
fn a_script_finds_every_flag_in_the_help() {
    let texts = |program, line| match invoke_as(program, line) {
        Invocation::Help(help) => [help.on_terminal, help.elsewhere].map(|text| text.to_string()),
        other => panic!("{line}: {other:?}"),
    };
    let has_flags = |text: String| text.contains(&config::flag_reference());

    assert_eq!(texts("meridian", "-h").map(has_flags), [false, false]);
    assert_eq!(texts("meridian", "--name n -help").map(has_flags), [false, true]);
    assert_eq!(texts("meridian", "--help-all").map(has_flags), [true, true]);
    assert_eq!(texts("etcd", "-h").map(has_flags), [false, true]);

    let [as_etcd, _] = texts("/usr/local/bin/etcd", "backup list -h");
    assert!(as_etcd.contains("Usage: etcd backup list") && !as_etcd.contains("meridian"));
}

#[test]
fn completion_and_man_pages_have_every_command_and_server_flag() {
    let directory = tempfile::tempdir().unwrap();
    output(&format!("SOURCE_DATE_EPOCH=86400 man {}", directory.path().display()));
    let page = |name: &str| {
        let file = directory.path().join(format!("{}.1", name.replace(' ', "-")));
        fs::read_to_string(file).expect(name).replace("\\-", "-")
    };
    for command in all_commands() {
        assert!(page(&format!("meridian {command}")).contains("1970-01-02"), "{command}");
    }
    assert!(page("meridian restore").contains("Take a file that has no checksum"));

    // A variable that selects JSON must not break the start of a shell.
    let script = |shell| output(&format!("ETCDCTL_WRITE_OUT=json completion {shell}"));
    for text in [page("meridian"), script("bash"), script("zsh"), script("fish")] {
        assert!(!text.starts_with('{'));
        let flags = config::flag_help().map(|flag| flag.name);
        for word in flags.chain(COMMANDS.iter().map(|entry| entry.name)) {
            assert!(text.contains(word), "{word}");
        }
    }
}

#[test]
fn version_is_that_of_the_flag_or_json() {
    let Invocation::Print(text) = invoke("--version") else { panic!("not printed") };
    assert_eq!(output("version"), text);

    let json: serde_json::Value = serde_json::from_str(&output("version -w json")).unwrap();
    assert!(
        text.starts_with(&format!("etcd Version: {}\n", json["etcd_version"].as_str().unwrap()))
    );
    assert_eq!(json["version"], env!("CARGO_PKG_VERSION"));
}
