//! The table of subcommands, and the clap definition that is made from it. Parsing, help,
//! suggestions, completion and man pages all come from here.

use std::ffi::{OsStr, OsString};

use clap::builder::PossibleValuesParser;
use clap::error::{ContextKind, ContextValue, Error, ErrorKind};
use clap::{Arg, ArgAction, ArgMatches, Args, Command, ValueHint};
use config::{FlagHelp, Placeholder};

use self::Group::{Backups, Migration, Other, Running, Service};
use crate::commands::contract::{Job, Purpose, Sources, Subcommand, UsageError, parse_switch};
use crate::commands::output::OutputFlags;
use crate::commands::remote_flags::RemoteFlags;
use crate::commands::{
    account, backup, check, completion, cosmos, dashboard, doctor, drill, first_start, hosts,
    import, man, moves, probe, recover, repair, restore, revert, rollback, salvage, status,
    test_backend, version,
};

/// Every subcommand, in the order of `meridian -h`. A new one needs a line here, and nothing else
/// outside its own module.
pub(super) const COMMANDS: &[Entry] = &[
    Entry::new::<status::StatusFlags>("status", Running),
    Entry::new::<doctor::DoctorFlags>("doctor", Running).with_server_flags(),
    Entry::new::<dashboard::DashboardFlags>("dashboard", Running),
    Entry::new::<backup::BackupFlags>("backup", Backups),
    Entry::new::<rollback::RollbackFlags>("rollback", Backups),
    Entry::new::<restore::RestoreFlags>("restore", Backups),
    Entry::new::<drill::DrillFlags>("drill", Backups),
    Entry::new::<recover::RecoverFlags>("recover", Backups).with_server_flags(),
    Entry::new::<check::CheckFlags>("check", Backups),
    Entry::new::<salvage::SalvageFlags>("salvage", Backups),
    Entry::new::<repair::RepairFlags>("repair", Backups).with_server_flags(),
    Entry::new::<import::ImportFlags>("import", Migration),
    Entry::new::<moves::MoveFlags>("move", Migration),
    Entry::new::<revert::RevertFlags>("revert", Migration),
    Entry::new::<hosts::HostFlags>("host", Service),
    Entry::new::<account::AccountFlags>("account", Service),
    Entry::new::<probe::ProbeFlags>("probe", Other),
    Entry::new::<test_backend::TestBackendFlags>("test-backend", Other),
    Entry::new::<cosmos::CosmosFlags>("cosmos", Other),
    Entry::new::<first_start::FirstStartFlags>("first-start", Other),
    Entry::new::<completion::CompletionFlags>("completion", Other),
    Entry::new::<man::ManFlags>("man", Other),
    Entry::new::<version::VersionFlags>("version", Other),
];

/// The heading under which `meridian -h` lists a subcommand.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Group {
    Running,
    Backups,
    Migration,
    Service,
    /// Listed by name alone, so that the help fits a screen.
    Other,
}

impl Group {
    pub(super) fn heading(self) -> &'static str {
        match self {
            Running => "Look at a running cluster",
            Backups => "Use backups, and recover",
            Migration => "Move in and out",
            Service => "Serve many stores",
            Other => "Also",
        }
    }
}

const ABOUT: &str = env!("CARGO_PKG_DESCRIPTION");

/// What is to be known about all flags of the server.
pub(super) const SETTINGS: &str = "\
Every flag of the server is also an environment variable: --data-dir is
ETCD_DATA_DIR, and Meridian's own flags have their own prefix, so --journal is
MERIDIAN_JOURNAL. A flag that is given in both places is refused. With
--config-file FILE, all settings come from a YAML or JSON file, and etcd's other
flags and variables are ignored.

Lists are separated by commas. Sizes and durations may have units, as in 8GiB,
100ms or 7d.";

const EXAMPLES: &str = "\
Examples:
  meridian --data-dir data --archive file:///mnt/backup";

const HELP_WIDTH: usize = 80;

type Resolved = Result<Box<dyn Job>, UsageError>;

/// A [`Subcommand`] without its type.
pub(super) struct Entry {
    pub(super) name: &'static str,
    pub(super) group: Group,
    pub(super) usage_exit_code: u8,
    /// The server's flags may follow, so completion offers them.
    pub(super) takes_server_flags: bool,
    add_flags: fn(Command) -> Command,
    respell: fn(Vec<OsString>) -> Vec<OsString>,
    pub(super) resolve: fn(&ArgMatches, &Sources<'_>) -> Resolved,
}

impl Entry {
    const fn new<S: Subcommand>(name: &'static str, group: Group) -> Self {
        Self {
            name,
            group,
            usage_exit_code: S::USAGE_EXIT_CODE,
            takes_server_flags: false,
            add_flags: S::augment_args,
            respell: S::respell,
            resolve: resolve::<S>,
        }
    }

    const fn with_server_flags(self) -> Self {
        Self { takes_server_flags: true, ..self }
    }

    /// The subcommand as help shows it.
    pub(super) fn command(&self, program: &str) -> Command {
        let command = (self.add_flags)(OutputFlags::augment_args(Command::new(self.name)));
        with_examples_for(program, command)
            .bin_name(format!("{program} {}", self.name))
            .disable_help_subcommand(true)
            .max_term_width(HELP_WIDTH)
    }

    /// Reads the words after the subcommand's name. `--help` is a switch among the matches.
    pub(super) fn parse(
        &self,
        line: Vec<OsString>,
        program: &str,
    ) -> clap::error::Result<ArgMatches> {
        let line = (self.respell)(line);
        let help = Arg::new("help").short('h').long("help").global(true).action(ArgAction::SetTrue);
        let command = self.command(program).no_binary_name(true).disable_help_flag(true).arg(help);
        let parser = with_rules_of_etcdctl(command);

        // An argument that may begin with `-` would swallow every mistyped flag. So it may do that
        // only in a second attempt, and never with two dashes.
        match without_dashed_arguments(parser.clone()).try_get_matches_from(&line) {
            Err(error) if !is_unknown_long_flag(&error) => {
                parser.try_get_matches_from(&line).map_err(|_| error)
            }
            result => result,
        }
    }
}

fn is_unknown_long_flag(error: &Error) -> bool {
    let is_long = |argument: &ContextValue| argument.to_string().starts_with("--");
    error.kind() == ErrorKind::UnknownArgument
        && error.get(ContextKind::InvalidArg).is_some_and(is_long)
}

pub(super) fn find(name: &OsStr) -> Option<&'static Entry> {
    COMMANDS.iter().find(|entry| name == entry.name)
}

fn resolve<S: Subcommand>(matches: &ArgMatches, sources: &Sources<'_>) -> Resolved {
    let flags = S::from_arg_matches(matches).map_err(|error| error.kind().to_string())?;
    Ok(Box::new(flags.resolve(sources)?))
}

/// The flags that may stand before the name of a subcommand.
pub(super) fn leading_flags() -> Command {
    OutputFlags::augment_args(RemoteFlags::augment_args(Command::new("leading")))
}

/// The whole program: the server's flags and all subcommands. It is for describing, not for
/// parsing.
pub(super) fn root(program: &str, purpose: Purpose) -> Command {
    let help_all = Arg::new("help-all").long("help-all").action(ArgAction::SetTrue);
    let root = Command::new(program.to_owned())
        .about(ABOUT)
        .long_about(format!(
            "{ABOUT}. Without a command it is the server, and takes the flags of etcd. Keys, \
             leases, users and members are managed with etcdctl.\n\n{SETTINGS}"
        ))
        .override_usage(format!("{program} [FLAGS]\n{program} COMMAND [FLAGS]"))
        .after_help(EXAMPLES)
        .arg(help_all.help("Print help, with every flag of the server"))
        .args(config::flag_help().map(server_flag));

    let subcommand = |entry: &Entry| {
        let command = entry.command(program);
        if purpose == Purpose::Help || !entry.takes_server_flags {
            return command;
        }
        let is_new = |flag: &FlagHelp| super::words::long_flag(&command, flag.name).is_none();
        let flags: Vec<Arg> = config::flag_help().filter(is_new).map(server_flag).collect();
        command.args(flags)
    };
    with_examples_for(program, root).subcommands(COMMANDS.iter().map(subcommand))
}

fn server_flag(flag: FlagHelp) -> Arg {
    let description = match (flag.value, flag.default) {
        (_, "") | (None, "false") => flag.description,
        (_, default) => format!("{} [default: {default}]", flag.description),
    };
    let heading = format!("Server flags: {}", flag.section);
    let arg = Arg::new(flag.name).long(flag.name).help(description).help_heading(heading);

    match flag.value {
        None => arg.action(ArgAction::SetTrue),
        Some(Placeholder::Path) => arg.value_name("PATH").value_hint(ValueHint::AnyPath),
        Some(Placeholder::Named(name)) => arg.value_name(name).value_hint(ValueHint::Other),
        Some(Placeholder::OneOf(words)) => {
            arg.value_name("WORD").value_parser(PossibleValuesParser::new(words))
        }
    }
}

/// Makes the examples use the name under which the program was started.
fn with_examples_for(program: &str, command: Command) -> Command {
    let examples = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let examples = examples.replace("  meridian ", &format!("  {program} "));
    command.after_help(examples).mut_subcommands(|action| with_examples_for(program, action))
}

/// Makes clap accept what Go's `pflag` accepts. Help is made without these rules, because it would
/// show every switch with an optional value.
fn with_rules_of_etcdctl(command: Command) -> Command {
    let adapt = |flag: Arg| match flag.get_action() {
        ArgAction::SetTrue => flag
            .action(ArgAction::Set)
            .num_args(0..=1)
            .require_equals(true)
            .default_value("false")
            .default_missing_value("true")
            .value_parser(parse_switch),
        _ if flag.is_positional() || flag.is_require_equals_set() => flag,
        _ => flag.allow_hyphen_values(true),
    };
    command.args_override_self(true).mut_args(adapt).mut_subcommands(with_rules_of_etcdctl)
}

fn without_dashed_arguments(command: Command) -> Command {
    let adapt = |arg: Arg| if arg.is_positional() { arg.allow_hyphen_values(false) } else { arg };
    command.mut_args(adapt).mut_subcommands(without_dashed_arguments)
}
