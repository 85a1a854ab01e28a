//! Asks for the password of a `--user` that has none, as etcdctl does.

use std::io::{self, IsTerminal, Write};

use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};

/// Reads a line from the terminal without showing it; `None` if there is no terminal.
pub(super) fn ask() -> Option<String> {
    let mut screen = io::stderr();
    let keyboard = io::stdin();
    if !screen.is_terminal() {
        return None;
    }

    let before = tcgetattr(&keyboard).ok()?;
    let mut silent = before.clone();
    silent.local_modes.remove(LocalModes::ECHO);
    silent.local_modes.insert(LocalModes::ECHONL);
    tcsetattr(&keyboard, OptionalActions::Now, &silent).ok()?;

    let mut line = String::new();
    let read = write!(screen, "Password: ").and_then(|()| keyboard.read_line(&mut line));
    tcsetattr(&keyboard, OptionalActions::Now, &before).ok()?;
    read.ok()?;
    Some(line.strip_suffix('\n')?.to_owned())
}
