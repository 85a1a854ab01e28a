//! The `meridian` binary: runs a subcommand, or runs a member and logs why it stopped. Only this
//! file ends the process.

use std::io::{IsTerminal, Write};
use std::process::ExitCode;

use meridian::cli::{self, Invocation};
use meridian::commands::output::Console;
use meridian::serve::serve;
use meridian::serve_host::serve_host;

/// Chosen for low fragmentation with millions of small values; see ADR 0003.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Returns freed memory to the system after half a second instead of ten: all values pass through
/// memory on their way to disk, and ten seconds of them would exceed `--memory-limit`.
#[allow(unsafe_code, reason = "jemalloc reads its settings from this symbol, a C string")]
#[unsafe(export_name = "_rjem_malloc_conf")]
static ALLOCATOR_SETTINGS: &[u8; 19] = b"dirty_decay_ms:500\0";

fn main() -> ExitCode {
    config::set_commit(env!("BUILT_FROM"));
    server::resolver::configure();
    server::descriptors::limit_value_files();
    let invocation = cli::this_process();
    if !matches!(invocation, Invocation::Serve(..) | Invocation::Host(..)) {
        abort_on_panic();
    }

    let out = &mut std::io::stdout();
    let err = &mut std::io::stderr();
    match invocation {
        Invocation::Serve(config, notices) => serve(config, notices),
        Invocation::Host(settings, notices) => serve_host(settings, notices),
        Invocation::Run(job, format) => job.run(&mut Console { format, out, err }).into(),
        Invocation::Help(help) => {
            let text = match (out.is_terminal(), wants_styles()) {
                (false, _) => help.elsewhere.to_string(),
                (true, false) => help.on_terminal.to_string(),
                (true, true) => help.on_terminal.ansi().to_string(),
            };
            drop(out.write_all(text.as_bytes()));
            ExitCode::SUCCESS
        }
        Invocation::Print(text) => {
            drop(out.write_all(text.as_bytes()));
            ExitCode::SUCCESS
        }
        Invocation::Refuse { exit_code, message, format } => {
            Console { format, out, err }.refusal(&message);
            exit_code.into()
        }
    }
}

/// Returns true if the terminal can show bold text, and its user has not turned that off.
fn wants_styles() -> bool {
    let can = std::env::var_os("TERM").is_some_and(|terminal| terminal != "dumb");
    can && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty())
}

/// A subcommand is one job, which must not go on without one of its threads.
fn abort_on_panic() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        std::process::abort();
    }));
}
