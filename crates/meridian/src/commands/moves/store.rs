//! Has the leader of a running store move its journal.

use basics::without_controls;
use config::Url;
use observe::progress::Lines;
use remote::{Client, Failure, Remote, Responses};
use serde::Serialize;
use tokio::runtime::Runtime;
use wire::grpc::Code;
use wire::moves::move_response::Step;
use wire::moves::{Member, MoveRequest, MoveResponse, Moved, NOT_LEADER};

use crate::commands::contract::Job;
use crate::commands::output::Console;
use crate::commands::progress;

const METHOD: &str = "meridian.moves.v1.Journal/Move";

/// How often the command follows a member's word about who leads.
const MAX_REDIRECTIONS: usize = 6;

/// What `meridian move` is asked to do.
#[derive(Debug)]
pub(crate) struct Arguments {
    pub(super) to: String,
    pub(super) remote: Remote,
}

/// The JSON of the command.
#[derive(Serialize)]
struct Document {
    /// The old journal, without its parameters.
    from: String,
    /// The new journal, without its parameters.
    to: String,
    /// For how long writes waited at the seal.
    pause_ms: u64,
    /// What further members need as `--initial-cluster-token`.
    token: String,
    /// The members that are not known to have followed the move.
    members_behind: Vec<Behind>,
}

#[derive(Serialize)]
struct Behind {
    id: String,
    name: String,
}

impl Behind {
    fn new(member: Member) -> Self {
        Self { id: format!("{:x}", member.id), name: member.name }
    }

    fn warning(&self) -> String {
        format!(
            "\nwarning: member {} ({}) has not followed yet. Keep the old journal until it has, or \
             restart it with the new --journal",
            self.id,
            without_controls(&self.name)
        )
    }
}

impl Job for Arguments {
    fn run(&self, console: &mut Console<'_>) -> u8 {
        let Moved { from, to, pause_ms, token, members_behind } = match self.move_journal(console) {
            Ok(moved) => moved,
            Err(why) => {
                console.error(&why);
                return 1;
            }
        };
        let members_behind: Vec<_> = members_behind.into_iter().map(Behind::new).collect();

        let mut text =
            format!("moved from {from} to {to}; writes waited {pause_ms} ms at the seal");
        text.extend(members_behind.iter().map(Behind::warning));
        text += "\nchange --journal in the flags of every member: only their data directories know \
                 of the move";
        if from == "file" {
            text += &format!(
                "\nfurther members join with this --journal and --initial-cluster-token {token}"
            );
        }
        let json = Document { from, to, pause_ms, token, members_behind };
        console.result(&text, &json);
        0
    }
}

impl Arguments {
    /// Tries the endpoints, and the leader that one of them names.
    fn move_journal(&self, console: &mut Console<'_>) -> Result<Moved, String> {
        let runtime = Runtime::new().map_err(|error| format!("cannot start threads: {error}"))?;
        let client = Client::new(&self.remote)?;
        let mut lines = progress::open("move", console.err, &[])?;

        let mut urls = self.remote.endpoints.clone();
        let mut failures = Vec::new();
        let mut redirections = 0;
        while let Some(url) = urls.get(failures.len()).cloned() {
            let request = MoveRequest { to: self.to.clone() };
            let call = async { client.open(&url).await?.stream(METHOD, &request).await };
            let responses = match runtime.block_on(call) {
                Ok(responses) => responses,
                Err(failure) => {
                    failures.push(format!("{url}: {failure}"));
                    continue;
                }
            };

            match follow(&runtime, responses, &mut lines) {
                Ok(moved) => return Ok(moved),
                Err(Failure::Status(Code::FailedPrecondition, why)) => {
                    let Some(leader) = redirection(&why) else { return Err(why) };

                    // The lead may have gone to a member that was asked before, also in the
                    // middle of a move, which then begins again.
                    if redirections < MAX_REDIRECTIONS {
                        redirections += 1;
                        urls.extend(leader);
                    }
                    failures.push(format!("{url}: {why}"));
                }
                Err(
                    failure @ Failure::Status(
                        Code::PermissionDenied | Code::Unauthenticated | Code::InvalidArgument,
                        _,
                    ),
                ) => {
                    return Err(format!("{url}: {failure}"));
                }
                Err(failure) => {
                    return Err(format!(
                        "{url}: {failure}\nIf the old journal was sealed, the members finish the \
                         move by themselves. `meridian status` shows which journal they use"
                    ));
                }
            }
        }
        Err(failures.join("\n"))
    }
}

/// The leader's URLs as far as a follower knows them, or `None` for any other refusal. Members of
/// every release send them in the text of the status, in square brackets.
fn redirection(refusal: &str) -> Option<Vec<Url>> {
    let rest = refusal.strip_prefix(NOT_LEADER)?;
    let list = rest.split_once('[').and_then(|(_, rest)| rest.rsplit_once(']'));
    let urls = list.map_or("", |(list, _)| list).split(',');
    Some(urls.filter_map(|url| Url::parse(url).ok()).collect())
}

/// Shows the steps of the move until it has ended.
fn follow(
    runtime: &Runtime,
    mut responses: Responses,
    lines: &mut Lines<'_>,
) -> Result<Moved, Failure> {
    let mut next = || {
        let response = runtime.block_on(responses.next::<MoveResponse>())?;
        response.and_then(|response| response.step).ok_or(Failure::Closed)
    };

    let mut step = next()?;
    loop {
        step = match step {
            Step::Moved(moved) => return Ok(moved),
            Step::Note(note) => {
                lines.say(&note);
                next()?
            }
            mut step @ Step::Progress(_) => lines.phase("copying the store", |report| {
                while let Step::Progress(progress) = step {
                    report(progress.done, progress.total);
                    step = next()?;
                }
                Ok::<_, Failure>(step)
            })?,
        };
    }
}
