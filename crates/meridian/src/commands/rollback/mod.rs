//! `meridian rollback`: shows what going back to an earlier state would change, asks, and has a
//! member do it.

mod arguments;
pub(super) mod choice;
mod error;
mod json;
pub(super) mod report;

use std::io::Write;
use std::time::Duration;

use admin::history::model::Rollback;
use config::Url;
use observe::progress::Lines;
use remote::{Channel, Client, Failure, Remote};
use tokio::runtime::Runtime;
use tokio::time::{Instant, sleep, timeout};
use wire::etcdserverpb::{RangeRequest, RangeResponse};
use wire::timeline as pb;
use wire::timeline::rollback_response::Step;

use self::arguments::Arguments;
pub(crate) use self::arguments::RollbackFlags;
use self::choice::Choice;
use self::error::RollbackError;
use self::json::{Document, Endpoint, Failed, Members};
use self::report::Report;
use super::consent::Consent;
use super::contract::Job;
use super::output::{Console, Format};
use super::progress;

const OF_STORE: &str = "meridian.timeline.v1.Timeline/Rollback";
const OF_KEYS: &str = "meridian.timeline.v1.Timeline/RollbackKeys";
const RETRY: Duration = Duration::from_millis(200);

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        match rollback(self, console) {
            Ok(json) => {
                console.result("", &json);
                0
            }
            Err(error) => {
                let rolled_back = match error {
                    RollbackError::NotDone(_) => Some(false),
                    RollbackError::Unknown(_) => None,
                };
                console.error_with(&error, &Failed { rolled_back });
                1
            }
        }
    }
}

/// Tells the operator what happens, and returns the JSON document.
fn rollback(arguments: &Arguments, console: &mut Console<'_>) -> Result<Document, RollbackError> {
    let runtime = Runtime::new()
        .map_err(|error| RollbackError::not_done(format!("cannot start threads: {error}")))?;
    let mut session = Session {
        runtime: &runtime,
        remote: &arguments.remote,
        choice: &arguments.choice,
        report: Report {
            subject: "the store",
            command: "meridian rollback".to_owned(),
            connection: arguments.remote.flags(),
            scope: arguments.choice.scope.as_ref(),
        },
        client: Client::new(&arguments.remote)
            .map_err(|why| RollbackError::NotDone(why.to_string()))?,
        lines: progress::open("rollback", console.err, &[]).map_err(RollbackError::NotDone)?,
        format: console.format,
        out: console.out,
    };
    let result = session.run();

    // Do not wait for blocked threads, such as a DNS lookup.
    drop(session);
    runtime.shutdown_background();
    result
}

struct Session<'a> {
    runtime: &'a Runtime,
    remote: &'a Remote,
    choice: &'a Choice,
    report: Report<'a>,
    client: Client<'a>,
    lines: Lines<'a>,
    format: Format,
    out: &'a mut dyn Write,
}

impl Session<'_> {
    fn run(&mut self) -> Result<Document, RollbackError> {
        let Choice { selection, consent, .. } = *self.choice;
        let mut preview = None;
        if consent != Consent::Given {
            let shown = self.call(&self.choice.request(None).for_member(selection, false))?;
            if consent == Consent::PreviewOnly {
                self.say(&self.report.unchanged(&shown));
                return Ok(Document { rollback: shown, members: None });
            }
            let out: &mut dyn Write =
                if self.format == Format::Text { &mut *self.out } else { self.lines.out() };
            choice::ask(out, &self.report.question())?;
            preview = Some(shown);
        }

        let answer =
            self.call(&self.choice.request(preview.as_ref()).for_member(selection, true))?;
        let members = match answer.done {
            Some(done) if self.choice.scope.is_none() => Some(self.report_members(done.revision)),
            _ => None,
        };
        Ok(Document { rollback: answer, members })
    }

    /// Makes one call, and prints its preview and its result.
    fn call(&mut self, request: &pb::RollbackKeysRequest) -> Result<Rollback, RollbackError> {
        let runtime = self.runtime;
        let limit = self.remote.command_timeout;
        let scope = self.choice.scope.as_ref();
        let of_store = request.rollback.unwrap_or_default();
        let explain = |failure| match of_store.carry_out {
            true => RollbackError::of_rollback(failure, scope),
            false => RollbackError::of_preview(failure),
        };
        let ended = || explain(Failure::Transport("the member has ended the call".to_owned()));

        let mut channel = runtime.block_on(self.first_that_answers())?;
        let call = async {
            match scope {
                None => channel.stream(OF_STORE, &of_store).await,
                Some(_) => channel.stream(OF_KEYS, request).await,
            }
        };
        let begun = runtime.block_on(async { timeout(limit, call).await });
        let mut responses = begun.map_err(|_| Failure::Late(limit)).flatten().map_err(explain)?;
        let mut after_progress = |report: &mut dyn FnMut(u64, u64)| {
            loop {
                let response = runtime.block_on(responses.next::<pb::RollbackResponse>());
                match response.map_err(explain)?.and_then(|response| response.step) {
                    Some(Step::Progress(progress)) => report(progress.done, progress.total),
                    step => return Ok(step),
                }
            }
        };

        let step = self.lines.phase("reading the archive", &mut after_progress)?;
        let Some(Step::Preview(preview)) = step else { return Err(ended()) };
        let mut answer = Rollback::from(preview);
        self.say(&self.report.preview(&answer));
        if !of_store.carry_out {
            return Ok(answer);
        }

        self.lines.say(&self.report.beginning(&answer));
        let step = self.lines.phase("writing", &mut after_progress)?;
        let Some(Step::Done(done)) = step else { return Err(ended()) };
        let shown = answer.warnings.clone();
        answer.complete(done, true);
        self.say(&self.report.result(&answer, &shown));
        Ok(answer)
    }

    async fn first_that_answers(&self) -> Result<Channel, RollbackError> {
        let mut failures = String::new();
        for url in &self.remote.endpoints {
            match self.client.open(url).await {
                Ok(channel) => return Ok(channel),
                Err(failure) => failures += &format!("\n  {}: {failure}", url.as_str()),
            }
        }
        Err(RollbackError::NotDone(format!(
            "nothing was rolled back, because no member can be used:{failures}"
        )))
    }

    /// Waits until each endpoint serves the new timeline, and returns their part of the JSON
    /// document. The rollback has happened whatever this finds.
    fn report_members(&mut self, first_revision: i64) -> Members {
        let deadline = Instant::now() + self.remote.command_timeout;
        let waits =
            self.remote.endpoints.iter().map(|url| self.serves(url, first_revision, deadline));
        let results = self.runtime.block_on(futures::future::join_all(waits));

        let mut endpoints = Vec::new();
        for (url, serves) in self.remote.endpoints.iter().zip(results) {
            let state = if serves {
                "serves the new timeline"
            } else {
                "does not serve yet; it follows as soon as it runs and has loaded the store"
            };
            self.say(&format!("{} {state}", url.as_str()));
            endpoints.push(Endpoint { url: url.as_str().to_owned(), serves });
        }
        Members { serves: endpoints.iter().all(|endpoint| endpoint.serves), endpoints }
    }

    async fn serves(&self, url: &Url, first_revision: i64, deadline: Instant) -> bool {
        let request =
            RangeRequest { key: "\0".into(), count_only: true, ..RangeRequest::default() };
        let revision = || async {
            let mut channel = self.client.open(url).await.ok()?;
            let response: RangeResponse =
                channel.unary("etcdserverpb.KV/Range", &request).await.ok()?;
            Some(response.header?.revision)
        };
        let reached = async {
            while revision().await < Some(first_revision) {
                sleep(RETRY).await;
            }
        };
        tokio::time::timeout_at(deadline, reached).await.is_ok()
    }

    fn say(&mut self, text: &str) {
        match self.format {
            Format::Text => drop(writeln!(self.out, "{text}")),
            Format::Json => self.lines.say(text),
        }
    }
}
