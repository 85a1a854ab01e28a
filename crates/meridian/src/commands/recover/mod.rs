//! `meridian recover`: examines a store or a service, proposes the way back that loses least, and
//! takes it when that is confirmed.

mod accounts;
mod arguments;
mod json;
mod report;
mod store;

use server::recover::Recover;

pub(crate) use self::arguments::RecoverFlags;
use self::arguments::{Arguments, Subject};
use self::json::{Document, Status};
use super::contract::Job;
use super::memory;
use super::output::Console;

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        let mut json = Document::default();
        match self.recover(&mut json, console) {
            Ok(status) => {
                json.status = Some(status);
                console.result("", &json);
                0
            }
            Err(why) => {
                console.error_with(&why, &json);
                1
            }
        }
    }
}

impl Arguments {
    fn recover(&self, json: &mut Document, console: &mut Console<'_>) -> Result<Status, String> {
        let (opened, admin) = match &self.subject {
            Subject::Service(admin) => return accounts::recover(self, admin, json, console),
            Subject::Server(config) => (Recover::of_server(config, self.selection), None),
            Subject::Host(settings, admin) => {
                (Recover::of_host(settings, self.selection), Some(admin))
            }
        };
        let opened = opened.map_err(|why| why.to_string())?;
        memory::of_server(opened.config()).choose();

        let status = store::recover(self, &opened, json, console)?;
        if let (Status::Running, Some(admin)) = (status, admin) {
            console.say("The host runs, so its accounts are examined.");
            return accounts::recover(self, admin, json, console);
        }
        console.say(report::last_line(status, opened.config(), admin.is_some()));
        Ok(status)
    }
}
