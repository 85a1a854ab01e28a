//! Finds the password. It is read for each connection, so it can be rotated without a restart, and
//! is never kept, printed or logged.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use address::postgres::{Host, Passwords};
use parking_lot::Mutex;

/// The password settings of the environment.
pub(crate) struct PasswordEnvironment {
    pub(crate) password: Option<Vec<u8>>,
    pub(crate) passfile: Option<PathBuf>,
}

impl PasswordEnvironment {
    pub(crate) fn of_process() -> Self {
        let home = || std::env::var_os("HOME").map(|home| Path::new(&home).join(".pgpass"));
        Self {
            password: std::env::var_os("PGPASSWORD")
                .map(OsString::into_vec)
                .filter(|password| !password.is_empty()),
            passfile: std::env::var_os("PGPASSFILE").map(PathBuf::from).or_else(home),
        }
    }

    /// The password for this host, if there is one: `password_file`, `PGPASSWORD`, `passfile`,
    /// `PGPASSFILE`, `~/.pgpass`, in this order. The error names the file, never what is in it.
    pub(crate) fn find(
        &self,
        files: &Passwords,
        host: &Host,
        database: &str,
        user: &str,
    ) -> Result<Option<Vec<u8>>, String> {
        if let Some(path) = &files.file {
            let password = text::read_secret(path);
            return password.map(Some).map_err(|error| format!("password_file {error}"));
        }
        if let Some(password) = &self.password {
            return Ok(Some(password.clone()));
        }
        let Some(path) = files.passfile.as_ref().or(self.passfile.as_ref()) else {
            return Ok(None);
        };

        // As in libpq, a file that cannot be used is no error: the server may not ask for a
        // password.
        match read_passfile(path) {
            Ok(text) => Ok(lookup(&text, host, database, user)),
            Err(_) if files.passfile.is_none() && !path.exists() => Ok(None),
            Err(why) => {
                warn_once(why);
                Ok(None)
            }
        }
    }
}

fn read_passfile(path: &Path) -> Result<String, String> {
    let name = path.display();
    let metadata = fs::metadata(path).map_err(|error| format!("{name}: {error}"))?;
    if !metadata.is_file() {
        return Err(format!("{name} is not a plain file"));
    }
    if metadata.permissions().mode() & 0o077 != 0 {
        return Err(format!("{name} has group or world access: chmod 0600 it"));
    }
    text::read(path).map_err(|error| error.to_string())
}

/// The file is read for every connection, and a member that reconnects opens many.
fn warn_once(why: String) {
    static WARNED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if WARNED.lock().insert(why.clone()) {
        tracing::warn!(why, "the passfile is ignored");
    }
}

/// The first line `host:port:database:user:password` that fits; `*` fits everything.
fn lookup(text: &str, host: &Host, database: &str, user: &str) -> Option<Vec<u8>> {
    let port = host.port.to_string();
    let name = if host.name.starts_with('/') { "localhost" } else { &host.name };
    text.lines().filter(|line| !line.starts_with('#')).find_map(|line| {
        let fields = fields(line);
        let [h, p, d, u, password] = fields.as_slice() else { return None };
        let fits = |field: &str, value: &str| field == "*" || field == value;
        let ours = (fits(h, name) || fits(h, &host.name))
            && fits(p, &port)
            && fits(d, database)
            && fits(u, user);
        ours.then(|| password.clone().into_bytes())
    })
}

/// Splits a line into five colon-separated fields, the last up to the end. A backslash escapes the
/// next character.
fn fields(line: &str) -> Vec<String> {
    let mut fields = vec![String::new()];
    let mut rest = line.chars();
    while let Some(letter) = rest.next() {
        match letter {
            '\\' => fields.last_mut().expect("one").extend(rest.next()),
            ':' if fields.len() < 5 => fields.push(String::new()),
            letter => fields.last_mut().expect("one").push(letter),
        }
    }
    fields
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOTHING: PasswordEnvironment = PasswordEnvironment { password: None, passfile: None };

    fn host() -> Host {
        Host { name: "h1".into(), port: 5433 }
    }

    fn find(
        passwords: &Passwords,
        environment: &PasswordEnvironment,
    ) -> Result<Option<Vec<u8>>, String> {
        environment.find(passwords, &host(), "db", "me")
    }

    #[test]
    fn a_password_file_is_read_each_time_and_comes_first() {
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("token");
        let passwords = Passwords { file: Some(path.clone()), passfile: None };
        assert!(find(&passwords, &NOTHING).expect_err("absent").contains("token"));
        fs::write(&path, " one\n").expect("written");
        let environment = PasswordEnvironment { password: Some("other".into()), passfile: None };
        assert_eq!(find(&passwords, &environment), Ok(Some(b" one".to_vec())));
        fs::write(&path, "two").expect("written");
        assert_eq!(find(&passwords, &environment), Ok(Some(b"two".to_vec())));
        fs::write(&path, b"\xef\xbb\xbfthree \r\n").expect("written");
        assert_eq!(find(&passwords, &environment), Ok(Some(b"three ".to_vec())));
        fs::write(&path, b"\xff\xfe4\0\r\0\n\0").expect("written");
        assert_eq!(find(&passwords, &environment), Ok(Some(b"4".to_vec())));
        fs::write(&path, "\n").expect("written");
        assert!(find(&passwords, &environment).expect_err("empty").contains("empty"));
    }

    #[test]
    fn a_passfile_has_lines_that_fit_and_is_private() {
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("pgpass");
        let text = "# h1:5433:db:me:no\nh1:1:db:me:port\nh1:5433:db:you:user\n\
                    *:*:db:me:a\\:b\\\\c:d\nh1:5433:db:me:late\n";
        fs::write(&path, text).expect("written");
        let passwords = Passwords { file: None, passfile: Some(path.clone()) };
        fs::set_permissions(&path, fs::Permissions::from_mode(0o644)).expect("chmod");
        assert_eq!(find(&passwords, &NOTHING), Ok(None));
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).expect("chmod");
        assert_eq!(find(&passwords, &NOTHING), Ok(Some(b"a:b\\c:d".to_vec())));
        let environment = PasswordEnvironment { password: None, passfile: Some(path) };
        assert_eq!(find(&Passwords::default(), &environment), Ok(Some(b"a:b\\c:d".to_vec())));
        assert_eq!(find(&Passwords::default(), &NOTHING), Ok(None));
    }
}
