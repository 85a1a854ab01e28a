//! The importer's sessions: each finds out where the import stands, and takes it on from there.

use std::time::{Duration, Instant};

use basics::Backoff;
use config::Url;
use engine::{Clock, SystemClock};
use observe::progress::Lines;
use remote::{Client, Failure, Remote};
use state::{ImportPhase, ImportStep, Revision};
use tokio::time::timeout;
use wire::etcdserverpb::AuthStatusResponse;
use wire::import::intake::Phase;
use wire::import::{Intake, PositionResponse};

use super::cut_over;
use super::departure::{Departure, find_members};
use super::driver::{Driver, Link};
use super::error::{ImportError, WAY_BACK};
use super::feed::Feed;
use super::fence::Fence;
use super::follower::Follower;
use super::halt::Halt;
use super::keys::Span;
use super::preview::Preview;
use super::settings::{CutOver, Settings};
use super::source::{KINE, Source, SourceKind, Users};
use super::target::{self, Target};

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(5));
/// A cut-over whose sessions fail this often is given up. Following never is.
const CUT_OVER_ATTEMPTS: usize = 8;
/// The longest wait for the users of a source that may have lost its quorum.
const USERS_TIMEOUT: Duration = Duration::from_millis(50);

/// How a run ends without an error.
pub enum Ending {
    /// The store serves, and began at this revision or before.
    Serves(Revision),
    /// It has stopped following, for this reason.
    Left(String),
}

/// One run of the command.
pub(super) struct Importer<'a> {
    driver: &'a Driver,
    arguments: &'a Settings,
    from: Client<'a>,
    to: Client<'a>,
    /// The number of the newest session that this run may have begun.
    session: Option<u64>,
    /// The sessions that have failed.
    failures: usize,
    /// The last session has ended because a compaction had overtaken it.
    is_behind: bool,
    /// The store may be in a phase of the cut-over, which has to be undone if this run fails.
    is_cutting_over: bool,
    /// This run has seen all members of the source stop.
    has_source_gone: bool,
}

impl<'a> Importer<'a> {
    pub(super) fn new(driver: &'a Driver, arguments: &'a Settings) -> Result<Self, ImportError> {
        Ok(Self {
            driver,
            arguments,
            from: Client::new(&arguments.from)?.for_importer(),
            to: Client::new(&arguments.to)?.for_importer(),
            session: None,
            failures: 0,
            is_behind: false,
            is_cutting_over: false,
            has_source_gone: false,
        })
    }

    pub(super) fn run(&mut self, lines: &mut Lines<'_>) -> Result<Ending, ImportError> {
        let is_following = self.arguments.cut_over.is_none();
        self.wait_for_start(lines);

        let mut backoff = BACKOFF;
        loop {
            let began = Instant::now();
            let halt = match self.attempt(lines) {
                Ok(revision) => return Ok(Ending::Serves(revision)),
                Err(halt) => halt,
            };
            self.failures += 1;
            self.is_behind = matches!(halt, Halt::Behind);

            // Before the first session, an error is more likely a wrong flag than an outage. While
            // the source is fenced, its clients should not wait for retries.
            let is_patient = self.session.is_some()
                && (is_following || self.failures < CUT_OVER_ATTEMPTS)
                && (!self.is_cutting_over || self.has_source_gone);
            match halt {
                Halt::Outage(_) | Halt::Behind if is_patient => {
                    lines.say(&format!("trying again: {halt}"));
                    if began.elapsed() > Duration::from_secs(60) {
                        backoff.reset();
                    }
                    // A signal ends the next attempt too.
                    drop(self.driver.pause(backoff.next_pause()));
                }
                Halt::Interrupted | Halt::Displaced if is_following && !self.is_cutting_over => {
                    return Ok(Ending::Left(halt.to_string()));
                }
                Halt::Displaced => return Err(halt.into()),
                halt => return Err(self.give_up(halt)),
            }
        }
    }

    /// Makes the checks of a first session, and begins none.
    pub(super) fn preview(&self) -> Result<Preview, Halt> {
        let store = Link::to_any(self.driver, &self.to, &self.arguments.to, 0)?;
        let position = target::position(&store)?;
        Preview::of(match &position.intake {
            Some(intake) => self.connect_same_source(intake)?,
            None if position.is_empty => self.connect_source(None)?,
            None => return Err(not_empty(&store, &position)),
        })
    }

    /// The store and the importer are often started together. Whatever else is wrong with the
    /// store, the first attempt reports.
    fn wait_for_start(&self, lines: &mut Lines<'_>) {
        // Of several members, another one may serve already.
        let [url] = &self.arguments.to.endpoints[..] else { return };
        let ask = async || {
            let channel = self.to.open(url).await?;
            let link = Link::new(self.driver, url, channel, &self.arguments.to);
            link.try_call::<wire::import::PositionResponse>(target::POSITION, &()).await
        };

        let mut said = None;
        while let Ok(Err(Failure::Starting(step))) = self.driver.wait(ask()) {
            if said.as_ref() != Some(&step) {
                lines.say(&format!("the store is starting: {step}"));
                said = Some(step);
            }
            drop(self.driver.pause(Duration::from_millis(200)));
        }
    }

    /// One session. Returns the store's revision once it serves.
    fn attempt(&mut self, lines: &mut Lines<'_>) -> Result<Revision, Halt> {
        let arguments = self.arguments;
        let store = Link::to_any(self.driver, &self.to, &arguments.to, self.failures)?;
        let position = target::position(&store)?;
        let Some(intake) = &position.intake else {
            return self.begin_anew(store, &position, lines);
        };
        if self.session.is_some_and(|own| own < intake.session) {
            return Err(Halt::Displaced);
        }

        // The source may be gone by now, so this needs no connection to it.
        if let (Phase::Verified, Some(settings)) = (intake.phase(), &arguments.cut_over)
            && (self.has_source_gone || self.is_source_away(intake)?)
        {
            return self.resume_departure(store, intake, settings, lines);
        }

        let source = self.connect_same_source(intake)?;
        self.check_may_undo(intake)?;
        let target = self.begin_session(store, &source.name, intake.session + 1)?;
        self.go_on(source, target, lines)
    }

    /// A supervisor starts a follower again when a cut-over displaces it. If that follower lifted
    /// the fence, the cut-over's stop command would go on, and then neither side would serve.
    fn check_may_undo(&self, intake: &Intake) -> Result<(), Halt> {
        let is_asked_to = self.arguments.cut_over.is_some() || self.arguments.undoes_cut_over;
        if is_asked_to || !is_in_cut_over(intake) {
            return Ok(());
        }
        Err(Halt::Refused(
            "a cut-over is under way, so this run leaves the import alone. If that cut-over was \
             interrupted, add --cut-over to finish it, or --undo-cut-over to let the source take \
             writes again"
                .to_owned(),
        ))
    }

    /// Begins the import, or finds that it has ended.
    fn begin_anew(
        &mut self,
        store: Link<'a>,
        position: &PositionResponse,
        lines: &mut Lines<'_>,
    ) -> Result<Revision, Halt> {
        if self.has_source_gone {
            return Ok(Revision(position.revision));
        }
        if !position.is_empty {
            return Err(match self.session {
                Some(_) => Halt::Displaced,
                None => not_empty(&store, position),
            });
        }

        // Nothing is written before the source is known to answer this user.
        let source = self.connect_source(None)?;
        source.check_prefix(source.revision()?)?;
        if source.kind == SourceKind::Etcd {
            source.users()?;
        }
        let target = self.begin_session(store, &source.name, 1)?;
        lines.say(&format!("importing {}", source.name));
        self.go_on(source, target, lines)
    }

    /// Connects to the source with which `intake` has begun.
    fn connect_same_source(&self, intake: &Intake) -> Result<Source<'a>, Halt> {
        let source = self.connect_source(Some(intake))?;
        if source.name != intake.source {
            return Err(Halt::Refused(format!(
                "the store is being imported from {}, and --from is {}",
                intake.source, source.name
            )));
        }
        Ok(source)
    }

    /// Connects to a member of the source. Where one has stopped, the store of `intake` may answer.
    fn connect_source(&self, intake: Option<&Intake>) -> Result<Source<'a>, Halt> {
        // During a cut-over, the store knows the members that --from leaves out.
        let mut from = self.arguments.from.clone();
        let known =
            intake.iter().flat_map(|intake| &intake.addresses).flat_map(|it| Url::parse(it));
        let others: Vec<Url> = known.filter(|url| !from.endpoints.contains(url)).collect();
        from.endpoints.extend(others);

        let from = &from;
        for turn in self.failures..self.failures + from.endpoints.len() {
            let link = Link::to_any(self.driver, &self.from, from, turn)?;
            if !intake.is_some_and(|intake| target::is_store_of(&link, intake)) {
                return Source::identify(link, self.arguments.prefix.as_deref());
            }
        }
        Err(Halt::Refused(format!(
            "the source has stopped, and the store has taken over its address. To finish, run the \
             command with --cut-over and --trust-fence. {WAY_BACK}"
        )))
    }

    fn begin_session(
        &mut self,
        store: Link<'a>,
        source: &str,
        number: u64,
    ) -> Result<Target<'a>, Halt> {
        self.session = Some(number);
        let target = Target::begin(store, source, number)?;
        self.check_may_undo(&target.intake)?;
        self.is_cutting_over = is_in_cut_over(&target.intake);
        Ok(target)
    }

    /// Follows or cuts over, with a source that answers.
    fn go_on(
        &mut self,
        source: Source<'a>,
        mut target: Target<'a>,
        lines: &mut Lines<'_>,
    ) -> Result<Revision, Halt> {
        // An interrupted cut-over begins again, and clients need not wait for its preparation.
        if self.is_cutting_over {
            self.undo_cut_over(&source, &target)?;
            target.intake.set_phase(Phase::Following);
            lines.say("the last cut-over was interrupted; the source takes writes again");
        } else if source.kind == SourceKind::Etcd {
            // The request for a fence can reach etcd after another session has undone its cut-over.
            let fence = Fence { etcd: &source.link, id: target.intake.id };
            if fence.is_raised()? {
                fence.lift()?;
                lines.say("lifted a fence that an earlier run had left");
            }
        }

        let mut follower = Follower::start(&self.from, source, target, self.is_behind, lines)?;
        match &self.arguments.cut_over {
            Some(settings) => self.cut_over(&mut follower, settings, lines),
            None => match follower.follow(lines)? {},
        }
    }

    fn cut_over(
        &mut self,
        follower: &mut Follower<'a>,
        settings: &CutOver,
        lines: &mut Lines<'_>,
    ) -> Result<Revision, Halt> {
        let kind = follower.source.kind;
        if kind == SourceKind::Etcd {
            Fence { etcd: &follower.source.link, id: follower.target.intake.id }.check_alone()?;
        }
        let find = |source: &Source<'a>| match kind {
            SourceKind::Tenant => Ok(Vec::new()),
            _ => find_members(&self.from, &self.arguments.from, source, settings),
        };
        // This is asked early for a quick refusal, and again because the preparation may be long.
        find(&follower.source)?;
        let preparation = cut_over::prepare(follower, settings, lines)?;
        let members = find(&follower.source)?;

        self.is_cutting_over = true;
        cut_over::verify(follower, &preparation, &members, lines)?;

        let last_revision = follower.target.revision;
        let watch = |link| Feed::open(&self.from, link, &follower.source.span, last_revision);
        let watches = members.iter().map(watch).collect::<Result<_, _>>()?;
        let addresses = members.iter().map(|member| member.url.clone()).collect();
        let check = || if kind == SourceKind::Etcd { check_users(follower) } else { Ok(()) };
        self.finish(&follower.target, settings, addresses, watches, check, lines)
    }

    /// True if a verified source cannot simply be verified again, because its members have begun to
    /// stop. A prefix never stops.
    fn is_source_away(&self, intake: &Intake) -> Result<bool, Halt> {
        for url in intake.addresses.iter().filter_map(|url| Url::parse(url).ok()) {
            let Ok(channel) = self.driver.wait(self.from.open(&url))? else { return Ok(true) };
            let link = Link::new(self.driver, &url, channel, &self.arguments.from);
            if target::is_store_of(&link, intake) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Finishes a cut-over that was interrupted while the source was being stopped.
    fn resume_departure(
        &mut self,
        store: Link<'a>,
        intake: &Intake,
        settings: &CutOver,
        lines: &mut Lines<'_>,
    ) -> Result<Revision, Halt> {
        // Nobody has watched the source meanwhile, and an operator may have lifted the fence.
        if !settings.trusts_fence && !self.has_source_gone {
            let age = SystemClock::new().wall().0.saturating_sub(intake.verified_at);
            return Err(Halt::Refused(format!(
                "the source was last compared {} s ago, and cannot be compared again, because not \
                 all of its members answer. If nobody has lifted the fence since, so that the \
                 source has taken no write, add --trust-fence. Otherwise start the members, and \
                 run the command again",
                Duration::from_millis(age).as_secs()
            )));
        }

        let target = self.begin_session(store, &intake.source, intake.session + 1)?;
        if target.intake.phase() != Phase::Verified {
            return Err(Halt::Displaced);
        }
        lines.say(&format!("resuming the cut-over at revision {}", target.revision));

        // The members that still answer show whether the fence has held.
        let addresses: Vec<Url> = intake.addresses.iter().flat_map(|url| Url::parse(url)).collect();
        let mut watches = Vec::new();
        for url in &addresses {
            let Ok(channel) = self.driver.wait(self.from.open(url))? else { continue };
            let link = Link::new(self.driver, url, channel, &self.arguments.from);
            if !target::is_store_of(&link, intake) {
                watches.extend(Feed::open(&self.from, &link, &Span::ALL, target.revision));
            }
        }

        // A command such as `pkill` fails if there is nothing left to stop.
        let is_gone = watches.is_empty() && !settings.trusts_stop_command;
        let stop_command = if is_gone { None } else { settings.stop_command.clone() };
        let settings = CutOver { stop_command, ..*settings };
        self.finish(&target, &settings, addresses, watches, || Ok(()), lines)
    }

    /// Waits until the source is gone, and lets the store serve.
    fn finish(
        &mut self,
        target: &Target<'_>,
        settings: &CutOver,
        addresses: Vec<Url>,
        watches: Vec<Feed>,
        check: impl FnMut() -> Result<(), Halt>,
        lines: &mut Lines<'_>,
    ) -> Result<Revision, Halt> {
        if !self.has_source_gone {
            let from = &self.arguments.from;
            let tls = from.tls.clone();
            let anonymous = Remote { endpoints: addresses.clone(), tls, login: None, ..*from };
            let mut departure = Departure {
                driver: self.driver,
                prober: &Client::new(&anonymous)
                    .map_err(|why| Halt::Refused(why.to_string()))?
                    .for_importer(),
                settings,
                import_id: target.intake.id,
                addresses,
                watches,
                last_revision: target.revision,
                ignores_deletions: target.intake.source == KINE,
            };
            departure.wait(lines, check)?;
            self.has_source_gone = true;
        }
        target.step(ImportStep::Finish).map(|()| target.revision)
    }

    /// The store goes back first. Its last step could otherwise still arrive, after the source has
    /// taken writes again.
    fn undo_cut_over(&mut self, source: &Source<'_>, target: &Target<'_>) -> Result<(), Halt> {
        target.step(ImportStep::Enter(ImportPhase::Fencing))?;
        if source.kind == SourceKind::Etcd {
            Fence { etcd: &source.link, id: target.intake.id }.lift()?;
        }
        target.step(ImportStep::Enter(ImportPhase::Following))?;
        self.is_cutting_over = false;
        Ok(())
    }

    /// Leaves the source as it was before the cut-over, if it can. Returns the error to report.
    fn give_up(&mut self, cause: Halt) -> ImportError {
        if !self.is_cutting_over {
            return cause.into();
        }
        if self.has_source_gone {
            return ImportError::SourceStopped(cause);
        }

        self.driver.resume();
        match self.try_to_undo() {
            Ok(()) => ImportError::Undone(cause),
            Err(undoing) => ImportError::NotUndone { cause, undoing },
        }
    }

    fn try_to_undo(&mut self) -> Result<(), Halt> {
        let store = Link::to_any(self.driver, &self.to, &self.arguments.to, self.failures)?;
        let intake = target::position(&store)?.intake;
        let intake = intake.filter(|it| Some(it.session) == self.session).ok_or(Halt::Displaced)?;

        // Without a source that can lift the fence, the store stays where a cut-over can finish.
        let source = self.connect_source(Some(&intake))?;
        source.revision()?;
        let target = self.begin_session(store, &source.name, intake.session + 1)?;
        self.undo_cut_over(&source, &target)
    }
}

fn is_in_cut_over(intake: &Intake) -> bool {
    matches!(intake.phase(), Phase::Fencing | Phase::Verified)
}

/// Fails if the users of the source are seen to have changed. Once its members begin to stop, it
/// may not answer.
fn check_users(follower: &Follower<'_>) -> Result<(), Halt> {
    let link = &follower.source.link;
    let asked = link.try_call::<AuthStatusResponse>("etcdserverpb.Auth/AuthStatus", &());
    let Ok(Ok(status)) = link.driver.wait(async { timeout(USERS_TIMEOUT, asked).await })? else {
        return Ok(());
    };
    let users = Users::At { is_enabled: status.enabled, revision: status.auth_revision.max(1) };
    if follower.has_users(users) { Ok(()) } else { Err(cut_over::users_changed()) }
}

fn not_empty(store: &Link<'_>, position: &PositionResponse) -> Halt {
    Halt::Refused(format!(
        "{} serves a store at revision {}, and an import needs an empty one. If a cut-over into it \
         was interrupted, that had succeeded. Otherwise start a member with a new data directory \
         or journal, or create a new account",
        store.url, position.revision
    ))
}
