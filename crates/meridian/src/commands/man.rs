//! `meridian man`: writes the man pages of the server and of every subcommand.

use std::fs;
use std::io::{self, Write};
use std::path::PathBuf;

use backup::timestamp;
use basics::counted;
use clap::{Arg, Command, ValueHint};
use clap_mangen::Man;
use clap_mangen::roff::{Roff, roman};
use engine::{Clock, SystemClock};
use serde_json::json;
use state::Timestamp;

use super::contract::{Job, Purpose, Sources, Subcommand, UsageError};
use super::output::Console;

const EXAMPLES: &str = "\
Examples:
  meridian man ~/.local/share/man/man1";

/// The files of the package, which the server's page names.
const FILES: [(&str, &str); 2] = [
    ("/etc/meridian/meridian.env", "Settings of meridian.service."),
    ("/var/lib/meridian", "Its data, which is kept when the package is removed."),
];

/// Write the man pages into a directory
///
/// There is one page for the server with all its flags, and one for each command. Pages that exist
/// are replaced. They bear the date of SOURCE_DATE_EPOCH, if that is set.
///
/// Exit code: 0 if all pages were written, 1 if not, 2 for wrong usage.
#[derive(clap::Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct ManFlags {
    /// The directory, which is created if it is missing
    #[arg(value_hint = ValueHint::DirPath)]
    directory: PathBuf,
}

/// What `meridian man` is asked to do.
#[derive(Debug)]
pub(crate) struct Arguments {
    directory: PathBuf,
    root: Command,
    /// As in 2026-03-01.
    date: String,
}

impl Subcommand for ManFlags {
    type Job = Arguments;

    fn resolve(self, sources: &Sources<'_>) -> Result<Arguments, UsageError> {
        let epoch = sources.env.iter().find(|(name, _)| name == "SOURCE_DATE_EPOCH");
        let seconds = epoch.and_then(|(_, value)| value.to_str()?.parse::<u32>().ok());
        let time = match seconds {
            Some(seconds) => Timestamp((u64::from(seconds) * 1000) as _),
            None => SystemClock::new().wall(),
        };

        let time = timestamp::format(time);
        let date = time.split('T').next().unwrap_or_default().to_owned();

        let root = (sources.definition)(sources.program, Purpose::Help);
        let mut root = for_man(root).disable_help_subcommand(true);
        root.build();
        Ok(Arguments { directory: self.directory, root, date })
    }
}

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        let directory = self.directory.display();
        match self.write_pages() {
            Ok(files) => {
                let text = format!("wrote {} to {directory}", counted(files.len(), "page"));
                console.result(&text, &json!({ "files": files }));
                0
            }
            Err(error) => {
                console.error(&format!("cannot write to {directory}: {error}"));
                1
            }
        }
    }
}

impl Arguments {
    /// Returns the names of the files.
    fn write_pages(&self) -> io::Result<Vec<String>> {
        fs::create_dir_all(&self.directory)?;

        let mut files = Vec::new();
        let mut commands = vec![&self.root];
        while let Some(command) = commands.pop() {
            let mut page = Vec::new();
            self.render(command, &mut page)?;
            let file = format!("{}.1", page_name(command));
            fs::write(self.directory.join(&file), page)?;

            files.push(file);
            commands.extend(command.get_subcommands());
        }
        files.sort();
        Ok(files)
    }

    fn render(&self, command: &Command, page: &mut dyn Write) -> io::Result<()> {
        let man = Man::new(command.clone())
            .title(page_name(command).to_uppercase())
            .date(&self.date)
            .source(concat!("Meridian ", env!("CARGO_PKG_VERSION")))
            .manual("Meridian Manual");
        man.render_title(page)?;
        man.render_name_section(page)?;
        man.render_synopsis_section(page)?;
        man.render_description_section(page)?;
        if command.has_subcommands() {
            man.render_subcommands_section(page)?;
        }
        man.render_options_section(page)?;

        // `Man` would call the examples "EXTRA" and run their lines together.
        let mut rest = Roff::new();
        rest.control("SH", ["EXAMPLES"]).control("nf", []);
        for example in command.get_after_help().unwrap_or_default().to_string().lines().skip(1) {
            rest.text([roman(example.trim())]);
        }
        rest.control("fi", []);

        let program = self.root.get_name();
        if command.get_name() == program {
            rest.control("SH", ["FILES"]);
            for (path, purpose) in FILES {
                rest.control("TP", []).control("I", [path]).text([roman(purpose)]);
            }
        } else {
            rest.control("SH", ["SEE ALSO"]).control("BR", [program, "(1)"]);
        }
        rest.to_writer(page)
    }
}

/// Works around `Man`, which gives no description to a flag that `-h` hides, and lists the possible
/// values of a flag in a form that `mandoc` warns of.
fn for_man(command: Command) -> Command {
    let adapt = |flag: Arg| {
        let values = flag.get_value_parser().possible_values().into_iter().flatten();
        let values: Vec<_> = values.collect();
        let names: Vec<&str> = values.iter().map(|value| value.get_name()).collect();
        let has_value = flag.get_action().takes_values();
        let mut help = flag.get_long_help().or(flag.get_help()).unwrap_or_default().to_string();
        if has_value && !names.is_empty() {
            help += &format!(" [one of: {}]", names.join(", "));
        }
        flag.long_help(help).hide_short_help(false).hide_possible_values(has_value)
    };
    command.mut_args(adapt).mut_subcommands(for_man)
}

/// As in `meridian-backup-list`.
fn page_name(command: &Command) -> &str {
    command.get_display_name().unwrap_or(command.get_name())
}
