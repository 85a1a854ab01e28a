//! `meridian status`: shows the verdict of an examination, and the state of the store at a glance.

mod arguments;
mod json;
mod members;
mod service;
mod text;
mod view;

use diagnosis::{Attempt, Examination};
use remote::{Failure, block_on};

pub(crate) use self::arguments::StatusFlags;
use self::arguments::{Arguments, Members};
use self::view::View;
use super::contract::Job;
use super::layout::Medium;
use super::output::Console;

const NOT_READY: u8 = 1;

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        let is_ready = match self {
            Self::Members(members) => members.show(console),
            Self::Service(admin) => service::show(admin, console),
        };
        match is_ready {
            Ok(true) => 0,
            Ok(false) => NOT_READY,
            Err(why) => {
                console.error(&why);
                NOT_READY
            }
        }
    }
}

impl Members {
    /// Prints the status, and returns true if every member that was asked is ready.
    fn show(&self, console: &mut Console<'_>) -> Result<bool, String> {
        let examination = block_on(self.examine())?;
        let view = View { connection: self.scope.remote.flags(), ..View::of(&examination) };
        console.result(&text::text(&view, Medium::of_stdout()), &json::document(&view));
        Ok(examination.attempts.iter().all(Attempt::is_ready))
    }

    async fn examine(&self) -> Result<Examination, String> {
        let run = async |scope: &diagnosis::Scope| -> Result<Examination, String> {
            let client = remote::Client::new(&scope.remote)?;
            Ok(Examination::run(&client, scope).await)
        };
        let first = run(&self.scope).await;
        let Some(plain) = &self.plain_default else { return first };

        // An error means that the certificates cannot be read, which a member without TLS does not
        // need. If the member turns out to have TLS, that error stands.
        let lacks_tls = |attempt: &Attempt| matches!(attempt.result, Err(Failure::LacksTls));
        if first.as_ref().is_ok_and(|first| !first.attempts.iter().all(lacks_tls)) {
            return first;
        }
        let second = run(plain).await?;
        let needs_tls =
            |attempt: &Attempt| matches!(attempt.result, Err(Failure::NeedsTls | Failure::Closed));
        if second.attempts.iter().all(needs_tls) { first } else { Ok(second) }
    }
}

#[cfg(test)]
mod tests;
