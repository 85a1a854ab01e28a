//! `--help` and `--version`, in etcd's layout because scripts parse them.

use super::gates::GATES;
use super::table::{self, Effect, Flag, SECTIONS};
use super::value::ValueType;

/// The version of etcd that clients see.
pub(crate) const ETCD_VERSION: &str = "3.7.1";

pub(crate) fn version() -> String {
    let arch = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    format!(
        "etcd Version: {ETCD_VERSION}\n\
         Git SHA: none (Meridian, not etcd's own source)\n\
         Go Version: none (Meridian is written in Rust)\n\
         Go OS/Arch: {}/{arch}\n\
         Meridian Version: {}\n",
        std::env::consts::OS,
        env!("CARGO_PKG_VERSION"),
    )
}

pub(crate) fn help(program: &str) -> String {
    let mut text = format!(
        "Usage:\n\n  \
         {program} [flags]\n    Start a server.\n\n  \
         {program} --version\n    Show the version.\n\n  \
         {program} probe http://HOST:PORT/readyz\n    \
         Fetch a health endpoint; exit with 0 on status 200.\n\n  \
         {program} restore URL|SNAPSHOT|DIRECTORY --data-dir DIR\n    \
         Create a data directory from an archive, snapshot or data directory; \
         see {program} restore --help.\n\n  \
         {program} backup list|verify|export URL\n    \
         Inspect an archive, or export an etcd snapshot from it.\n\n  \
         {program} check DIRECTORY\n    \
         Verify every file in the data directory of a stopped server.\n\n  \
         {program} rollback --to TIME\n    \
         Take a running store back to an earlier state; see {program} rollback --help.\n\n  \
         {program} salvage DATA-DIR [--yes]\n    \
         List damaged values, or give them up; see {program} salvage --help.\n\n  \
         {program} repair [--keep=database|member] FLAGS\n    \
         Recover after the journal's database has lost entries; see {program} repair --help.\n\n  \
         {program} doctor [--endpoints URL,...]\n    \
         Find problems in a cluster, its database and its clients; \
         see {program} doctor --help.\n\n  \
         {program} status [http://HOST:PORT]\n    \
         Summarize a running server, with request charges if its backend has any.\n\n  \
         {program} cosmos init cosmos://ACCOUNT/DATABASE/CONTAINER\n    \
         Create the database and container for a journal in Azure Cosmos DB; \
         see {program} cosmos --help.\n\n  \
         {program} -h | --help\n    Show this text.\n\n  \
         {program} --{} FILE\n    \
         Read all settings from a YAML or JSON file; other flags of etcd and its environment\n    \
         variables are then ignored. Durations in a file are whole nanoseconds.\n\n\
         Every flag can be given as an environment variable as well: --data-dir is ETCD_DATA_DIR,\n\
         and Meridian's own flags have their own prefix: --journal is MERIDIAN_JOURNAL.\n\
         A flag given in both places is refused. Lists are comma-separated.\n",
        table::CONFIG_FILE
    );
    for (heading, flags) in SECTIONS {
        text += &format!("\n{heading}:\n");
        flags.iter().for_each(|flag| text += &entry(flag));
    }
    text
}

fn entry(flag: &Flag) -> String {
    let default = match (flag.kind, flag.default) {
        (ValueType::Bool, "false") => String::new(),
        (_, default) => format!(" '{default}'"),
    };
    let mut text = format!("  --{}{default}\n    {}\n", flag.name, description(flag.effect));
    if flag.kind == ValueType::Gates {
        for gate in GATES {
            text += &format!(
                "    {}=true|false (default={}; no effect: {})\n",
                gate.name, gate.default, gate.reason
            );
        }
    }
    text
}

fn description(effect: Effect) -> String {
    match effect {
        Effect::Used(text) => text.to_owned(),
        Effect::Shared(text) => format!("With a shared journal: {text}"),
        Effect::Ignored(why) => format!("No effect: {why}."),
        Effect::Refused(why) => format!("Refused: {why}."),
    }
}
