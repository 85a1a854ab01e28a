//! Log output in journald's native protocol: one datagram per line, with its priority. As in etcd,
//! a line that cannot be sent goes to standard error.

use std::io::{self, Write};
use std::os::unix::net::UnixDatagram;
use std::path::Path;

use config::LogLevel;

pub(super) const SOCKET: &str = "/run/systemd/journal/socket";

/// A connected, non-blocking socket to journald.
pub(super) struct Journald {
    socket: UnixDatagram,
    program: String,
}

impl Journald {
    pub(super) fn open(socket: &Path) -> io::Result<Self> {
        let datagrams = UnixDatagram::unbound()?;
        datagrams.connect(socket).map_err(|error| {
            let what = format!(
                "--log-outputs=systemd/journal: can't find journal ({}: {error})",
                socket.display()
            );
            io::Error::new(error.kind(), what)
        })?;
        // A full socket buffer must not block the server.
        datagrams.set_nonblocking(true)?;
        let program = std::env::args().next().unwrap_or_default();
        let program = Path::new(&program).file_name().unwrap_or_default().to_string_lossy();
        Ok(Self { socket: datagrams, program: program.into_owned() })
    }

    /// Sends one line. `caller` is its source location.
    pub(super) fn line(&self, level: LogLevel, caller: &str, line: &str) {
        let package = caller.rsplit_once('/').map_or(".", |(folder, _)| folder);
        let mut message = Vec::with_capacity(line.len() + 100);
        for (name, value) in [
            ("PRIORITY", priority(level)),
            ("MESSAGE", line.trim_end()),
            ("PACKAGE", package),
            ("SYSLOG_IDENTIFIER", &self.program),
        ] {
            field(&mut message, name, value);
        }
        if self.socket.send(&message).is_err() {
            drop(io::stderr().write_all(line.as_bytes()));
        }
    }
}

/// Appends a field. A multi-line value is length-prefixed.
fn field(out: &mut Vec<u8>, name: &str, value: &str) {
    out.extend_from_slice(name.as_bytes());
    if value.contains('\n') {
        out.push(b'\n');
        out.extend_from_slice(&(value.len() as u64).to_le_bytes());
    } else {
        out.push(b'=');
    }
    out.extend_from_slice(value.as_bytes());
    out.push(b'\n');
}

/// Maps a level to its syslog priority.
fn priority(level: LogLevel) -> &'static str {
    match level {
        LogLevel::Debug => "7",
        LogLevel::Info => "6",
        LogLevel::Warn => "4",
        LogLevel::Error => "3",
        LogLevel::Dpanic | LogLevel::Panic | LogLevel::Fatal => "2",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_a_datagram_with_its_level() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("socket");
        assert!(Journald::open(&path).err().unwrap().to_string().contains("can't find journal"));
        let journal = UnixDatagram::bind(&path).unwrap();
        let log = Journald::open(&path).unwrap();
        log.line(LogLevel::Warn, "serve/accept.rs:12", "{\"level\":\"warn\"}\n");
        let mut received = [0; 512];
        let length = journal.recv(&mut received).unwrap();
        let received = std::str::from_utf8(&received[..length]).unwrap();
        let rest = received
            .strip_prefix("PRIORITY=4\nMESSAGE={\"level\":\"warn\"}\nPACKAGE=serve\n")
            .expect("in this order");
        assert!(rest.starts_with("SYSLOG_IDENTIFIER=") && rest.ends_with('\n'), "{rest}");
        drop(journal);
        log.line(LogLevel::Info, "a", "without journald this line goes to standard error\n");
    }

    #[test]
    fn multi_line_values_are_length_prefixed() {
        let mut out = Vec::new();
        field(&mut out, "MESSAGE", "a\nb");
        assert_eq!(out, b"MESSAGE\n\x03\0\0\0\0\0\0\0a\nb\n");
    }
}
