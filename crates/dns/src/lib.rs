//! Resolves the names of peers and databases, also while DNS fails.
//!
//! A failover needs new connections, and its cause often takes a name server along. Kubernetes
//! goes on sending queries to the DNS pod of a lost node for most of a minute, and each of those
//! waits five seconds. So the process remembers the last answer for each name, and uses that if a
//! new one is late or an error, much as in RFC 8767.
//!
//! It always asks first, so a name that has moved is followed at once while DNS works. An address
//! that is out of date does no more harm than a connection that has stayed open: every caller
//! checks whom it has reached.

use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// The wait for a new answer if there is an old one. It leaves half of a peer connection's time.
const PATIENCE: Duration = Duration::from_millis(500);

/// Far more than a process has peers and databases. Beyond it, one name is forgotten for each new.
const MAX_NAMES: usize = 1024;

static ANSWERS: Answers = Answers::new();

/// The addresses of a host, which may itself be one. It has no time limit of its own.
///
/// # Errors
/// That of the system's resolver, if the name has never had an answer.
pub async fn resolve(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if let Ok(ip) = host.parse() {
        return Ok(vec![SocketAddr::new(ip, port)]);
    }

    // The thread goes on if the caller gives up, so a late answer still serves the next one.
    let name = (host.to_owned(), port);
    let asked = name.clone();
    let lookup = spawn_blocking(move || {
        let addresses: Vec<_> = asked.to_socket_addrs()?.collect();
        ANSWERS.remember(asked, addresses.clone());
        Ok(addresses)
    });
    ANSWERS.new_or_last(&name, async { lookup.await? }).await
}

/// A host and a port.
type Name = (String, u16);

/// The last answer for each name.
struct Answers(Mutex<BTreeMap<Name, Vec<SocketAddr>>>);

impl Answers {
    const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    fn remember(&self, name: Name, addresses: Vec<SocketAddr>) {
        let mut answers = self.0.lock();
        if answers.len() >= MAX_NAMES && !answers.contains_key(&name) {
            answers.pop_first();
        }
        answers.insert(name, addresses);
    }

    async fn new_or_last(
        &self,
        name: &Name,
        lookup: impl Future<Output = io::Result<Vec<SocketAddr>>>,
    ) -> io::Result<Vec<SocketAddr>> {
        let Some(last) = self.0.lock().get(name).cloned() else { return lookup.await };
        match timeout(PATIENCE, lookup).await {
            Ok(Ok(new)) => Ok(new),
            Ok(Err(_)) | Err(_) => Ok(last),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use tokio::time::sleep;

    use super::*;

    fn name() -> Name {
        ("db".to_owned(), 5432)
    }

    fn at(last_byte: u8) -> Vec<SocketAddr> {
        vec![SocketAddr::from(([192, 0, 2, last_byte], 5432))]
    }

    fn knowing(addresses: Vec<SocketAddr>) -> Answers {
        let answers = Answers::new();
        answers.remember(name(), addresses);
        answers
    }

    fn failure() -> io::Result<Vec<SocketAddr>> {
        Err(io::Error::other("no name server"))
    }

    #[tokio::test(start_paused = true)]
    async fn a_name_that_has_moved_is_followed() {
        assert_eq!(knowing(at(1)).new_or_last(&name(), ready(Ok(at(2)))).await.unwrap(), at(2));
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_answer_stands_in_for_silence_and_for_an_error() {
        let answers = knowing(at(1));
        assert_eq!(answers.new_or_last(&name(), pending()).await.unwrap(), at(1));
        assert_eq!(answers.new_or_last(&name(), ready(failure())).await.unwrap(), at(1));
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_name_waits_for_its_answer_or_error() {
        let late = async {
            sleep(10 * PATIENCE).await;
            Ok(at(2))
        };
        assert_eq!(Answers::new().new_or_last(&name(), late).await.unwrap(), at(2));
        assert!(Answers::new().new_or_last(&name(), ready(failure())).await.is_err());
    }

    #[tokio::test]
    async fn the_answers_of_the_system_are_remembered() {
        let found = resolve("localhost", 5432).await.unwrap();
        let name = ("localhost".to_owned(), 5432);
        assert_eq!(ANSWERS.new_or_last(&name, ready(failure())).await.unwrap(), found);
    }

    #[test]
    fn the_names_are_limited() {
        let answers = Answers::new();
        for number in 0..=MAX_NAMES {
            answers.remember((number.to_string(), 1), at(1));
        }
        assert_eq!(answers.0.lock().len(), MAX_NAMES);
    }
}
