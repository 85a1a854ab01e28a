//! Tests from the words of a command line to the job, the help or the refusal.

mod compatibility;
mod describing;
mod mistakes;
mod reference;

use std::ffi::OsString;

use super::{Invocation, from_process};
use crate::commands::output::{Console, Format};

/// Parses a line as a shell would pass it. Words such as `NAME=VALUE` before the first other word
/// are variables, and `''` is an empty word.
fn invoke_as(program: &str, line: &str) -> Invocation {
    let mut words = line.split_whitespace().peekable();
    let mut env = Vec::new();
    while let Some(word) = words.next_if(|word| word.starts_with(char::is_uppercase)) {
        let (name, value) = word.split_once('=').expect("a variable");
        env.push((name.into(), value.into()));
    }
    let args = std::iter::once(program).chain(words).map(|word| word.replace("''", ""));
    from_process(args.map(OsString::from), env, |_| Ok("name: from-file".to_owned()))
}

fn invoke(line: &str) -> Invocation {
    invoke_as("/usr/bin/meridian", line)
}

/// All that the line has decided, as text.
#[track_caller]
fn job(line: &str) -> String {
    match invoke(line) {
        Invocation::Run(job, format) => format!("{job:?} {format:?}"),
        other => panic!("{line}: {other:?}"),
    }
}

/// The help that a pipe gets.
#[track_caller]
fn help(line: &str) -> String {
    match invoke(line) {
        Invocation::Help(help) => help.elsewhere.to_string(),
        other => panic!("{line}: {other:?}"),
    }
}

#[track_caller]
fn refusal(line: &str) -> (u8, String, Format) {
    match invoke(line) {
        Invocation::Refuse { exit_code, message, format } => (exit_code, message, format),
        other => panic!("{line}: {other:?}"),
    }
}

/// Runs a command that must succeed, and returns its standard output.
#[track_caller]
fn output(line: &str) -> String {
    let Invocation::Run(job, format) = invoke(line) else { panic!("{line} is no job") };
    let mut out = Vec::new();
    assert_eq!(job.run(&mut Console { format, out: &mut out, err: &mut Vec::new() }), 0, "{line}");
    String::from_utf8(out).expect("text")
}
