//! Copies between a client and the link to its member, and saves the calls for a host that fails.
//!
//! Nobody knows whether a call that was passed to a frozen host will be carried out, so its client
//! cannot send it again. Calls therefore wait here while that host is silent. If it answers again,
//! they go on, and a wrong suspicion has cost nothing. If it is given up, a GOAWAY tells the client
//! which streams have never left this host, and gRPC sends those again on its next connection.

use std::future::poll_fn;
use std::io;
use std::task::ready;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::timeout;

use super::frames::Frames;
use super::pass_through::Direction;
use crate::detector::times::LONGEST_WAIT;

/// The time in which a client has to take the last bytes and close its end.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// The connection of one client that this host forwards.
pub(crate) struct Relay<S> {
    client: S,
    requests: Direction,
    responses: Direction,
    frames: Frames,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Calls {
    Pass,
    Wait,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Relay<S> {
    pub(crate) fn new(client: S) -> Self {
        let (requests, responses) = Default::default();
        Self { client, requests, responses, frames: Frames::default() }
    }

    /// Copies until `link` has ended, or either stream fails. The other host is silent while
    /// `is_silent` holds for the `verdicts`. Call [`Relay::close`] when this ends or is dropped.
    pub(crate) async fn run<V>(
        &mut self,
        mut link: S,
        mut verdicts: watch::Receiver<V>,
        is_silent: impl Fn(&V) -> bool,
    ) -> io::Result<()> {
        loop {
            // Only a new silence counts, because the link is newer than the verdict. And where
            // nobody gives the host up, this link may be working although the probes are not.
            let falls_silent = async {
                drop(verdicts.wait_for(|it| !is_silent(it)).await);
                drop(verdicts.wait_for(&is_silent).await);
            };
            tokio::select! {
                biased;
                () = falls_silent => {}
                ended = self.copy(&mut link, Calls::Pass) => return ended,
            }

            let answers = async { drop(verdicts.wait_for(|it| !is_silent(it)).await) };
            tokio::select! {
                biased;
                ended = self.copy(&mut link, Calls::Wait) => return ended,
                _ = timeout(LONGEST_WAIT, answers) => {}
            }
        }
    }

    async fn copy(&mut self, link: &mut S, calls: Calls) -> io::Result<()> {
        let Self { client, requests, responses, frames } = self;
        poll_fn(|cx| {
            // A link that has ended is noticed first, so that no further call is written to it.
            let back = responses.poll_copy(cx, link, client, |it| frames.responses.note(it))?;
            if back.is_pending() && calls == Calls::Pass {
                // A client that has ended its half still gets the responses.
                ready!(requests.poll(cx, client, link, |it| frames.requests.note(it)))?;
            }
            back.map(Ok)
        })
        .await
    }

    /// Ends the client's connection. `sent` is called once the client has been sent everything.
    pub(crate) async fn close(self, sent: impl FnOnce()) {
        let Self { mut client, responses, frames, .. } = self;
        let mut last = responses.into_unwritten();
        last.extend(frames.go_away().unwrap_or_default());

        let close = async {
            client.write_all(&last).await?;
            client.shutdown().await?;
            sent();

            // A socket that is closed with unread calls is reset, which may discard the GOAWAY.
            tokio::io::copy(&mut client, &mut tokio::io::sink()).await
        };
        drop(timeout(CLOSE_TIMEOUT, close).await);
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, DuplexStream, duplex};
    use tokio::sync::oneshot;
    use tokio::time::{Instant, sleep};

    use super::*;

    const SETTINGS: [u8; 9] = [0, 0, 0, 4, 0, 0, 0, 0, 0];

    const fn call(stream: u8) -> [u8; 9] {
        [0, 0, 0, 1, 4, 0, 0, 0, stream]
    }

    /// The two ends of a connection whose first call has passed.
    struct Ends {
        client: DuplexStream,
        member: DuplexStream,
        is_silent: watch::Sender<bool>,
        /// Dropping it gives the member's host up.
        trust: oneshot::Sender<()>,
    }

    async fn connect(is_silent: bool) -> Ends {
        let (mut client, entrance) = duplex(100);
        let (link, mut member) = duplex(100);
        let (is_silent, verdicts) = watch::channel(is_silent);
        let (trust, given_up) = oneshot::channel();
        tokio::spawn(async move {
            let mut relay = Relay::new(entrance);
            tokio::select! {
                biased;
                _ = relay.run(link, verdicts, |it| *it) => {}
                _ = given_up => {}
            }
            relay.close(|| {}).await;
        });

        client.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
        client.write_all(&call(1)).await.unwrap();
        member.read_exact(&mut [0; 24 + 9]).await.unwrap();
        member.write_all(&SETTINGS).await.unwrap();
        client.read_exact(&mut [0; 9]).await.unwrap();
        Ends { client, member, is_silent, trust }
    }

    async fn rest_of(mut stream: DuplexStream) -> Vec<u8> {
        let mut rest = Vec::new();
        stream.read_to_end(&mut rest).await.unwrap();
        rest
    }

    /// The time until a call reaches the member.
    async fn delay_of(stream: u8, ends: &mut Ends) -> Duration {
        let began = Instant::now();
        let mut received = [0; 9];
        ends.client.write_all(&call(stream)).await.unwrap();
        ends.member.read_exact(&mut received).await.unwrap();
        assert_eq!(received, call(stream));
        began.elapsed()
    }

    const AFTER_THE_FIRST_CALL: [u8; 17] = [0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0];

    #[tokio::test(start_paused = true)]
    async fn a_call_for_a_silent_host_is_given_back_when_that_is_given_up() {
        let Ends { mut client, member, is_silent, trust } = connect(false).await;
        is_silent.send_replace(true);
        client.write_all(&call(3)).await.unwrap();
        sleep(Duration::from_secs(3)).await;
        drop(trust);

        assert_eq!(rest_of(member).await, b"");
        assert_eq!(rest_of(client).await, AFTER_THE_FIRST_CALL);
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_that_comes_with_the_end_of_the_link_is_given_back() {
        let Ends { mut client, member, is_silent: _is_silent, trust: _trust } =
            connect(false).await;
        drop(member);
        client.write_all(&call(3)).await.unwrap();

        assert_eq!(rest_of(client).await, AFTER_THE_FIRST_CALL);
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_goes_on_when_the_host_answers_or_the_silence_has_no_end() {
        let mut ends = connect(true).await;
        assert_eq!(delay_of(3, &mut ends).await, Duration::ZERO);

        let is_silent = ends.is_silent.clone();
        let fall_silent = async || {
            is_silent.send_replace(false);
            sleep(Duration::from_secs(1)).await;
            is_silent.send_replace(true);
        };
        fall_silent().await;
        let answer = async {
            sleep(Duration::from_secs(1)).await;
            is_silent.send_replace(false);
        };
        assert_eq!(tokio::join!(delay_of(5, &mut ends), answer).0, Duration::from_secs(1));

        fall_silent().await;
        assert_eq!(delay_of(7, &mut ends).await, LONGEST_WAIT);
        assert_eq!(delay_of(9, &mut ends).await, Duration::ZERO);
    }
}
