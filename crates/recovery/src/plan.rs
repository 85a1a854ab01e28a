//! Decides what a store gets, and tells what that does to it and to its clients.

use backup::{Heritage, Restored};
use basics::counted;
use offline::restore::{StoreError, Transcribed};
use state::{Auth, AuthChange, Checkpoint, Command, Identity, Revision, RevisionOverflow, State};

use crate::difference::{Difference, Rest, differing};
use crate::sessions::Change;
use crate::takeover::Takeover;
use crate::{access, kubernetes, sessions};

/// Leaves room for any jump to a new timeline.
const MAX_KNOWN: Revision = Revision(i64::MAX / 2);

/// What a store is to have.
pub enum Content {
    /// Keys, leases, users and alarms.
    Whole(State),
    /// The same, already written to the [`Directory`](crate::targets::Directory) that is to take
    /// it. Its revision stays.
    Written(Transcribed),
    /// What the target has. Only its revision jumps.
    OfTarget,
}

/// A content, and what is known of the history that it is from.
pub struct Source {
    /// What the store is to have.
    pub content: Content,
    /// Clients may have seen revisions up to this one, which neither content nor target shows.
    pub highest: Revision,
    /// Lets the store go on in the archive that the content is from.
    pub heritage: Option<Heritage>,
    /// States of the store that have something which the content lacks. They tell what clients hold
    /// and whether they log in, which a target that is lost or behind does not.
    pub given_up: Vec<Checkpoint>,
    /// The content has all that the target has, so that nothing is taken back from there.
    pub continues_target: bool,
}

impl Source {
    /// A content of which nothing else is known.
    #[must_use]
    pub fn of(content: Content) -> Self {
        Self {
            content,
            highest: Revision::default(),
            heritage: None,
            given_up: Vec::new(),
            continues_target: false,
        }
    }

    /// A state of an archive, with which a store goes on there. `owner` is that archive's.
    #[must_use]
    pub fn of_archive(restored: Restored, owner: Option<backup::owner::Owner>) -> Self {
        let Restored { state, highest_revision, ends, .. } = restored;
        let heritage = Some(Heritage { owner, ends });
        Self { highest: highest_revision, heritage, ..Self::of(Content::Whole(state)) }
    }

    /// Takes the result of [`backup::newest_intact`]. Damage is a reason to choose an earlier
    /// state, so it gives only the warning that is returned.
    pub fn set_newest(&mut self, newest: Result<Restored, backup::Error>) -> Option<String> {
        let error = match newest {
            Ok(Restored { state, mut skipped, .. }) => {
                let end = |state: &State| (state.revision(), state.clock());
                let is_same =
                    matches!(&self.content, Content::Whole(own) if end(own) == end(&state));
                if !is_same {
                    self.given_up.push(state.checkpoint());
                }
                skipped.pop().filter(|_| !state.auth().is_enabled())?
            }
            Err(error) => error,
        };
        Some(format!(
            "if authentication was on at last, turn it on before you let clients in. The archive's \
             newest state would tell, but: {error}"
        ))
    }

    /// A copy of `state` for a store of its own. It has no claim to the original's archive, and
    /// the tokens of the original's clients do not open it.
    #[must_use]
    pub fn copy_of(mut state: State) -> Self {
        let digests = state.auth().tokens().map(|(digest, _)| *digest).collect();
        state.apply_alone(Command::Auth(AuthChange::TokenExpire { digests }).by(Identity::Server));
        Self::of(Content::Whole(state))
    }
}

/// What the target holds now.
pub enum Present {
    /// No store.
    Nothing,
    /// A store that is reached through its files or its journal.
    Stored(Checkpoint),
    /// A store that is reached through a running [`Member`](crate::targets::Member). It keeps its
    /// users, so that a rollback does not bring a revoked password back.
    Served(Checkpoint),
}

impl Present {
    const fn state(&self) -> Option<&Checkpoint> {
        match self {
            Self::Nothing => None,
            Self::Stored(state) | Self::Served(state) => Some(state),
        }
    }
}

/// The revision at which a store goes on. All history before a higher one is compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Revisions {
    /// That of the content.
    Kept,
    /// So many more.
    RaisedBy(u64),
    /// One above all that clients can have seen. A store that exists always gets this.
    NewTimeline,
}

/// All that [`install`](crate::install()) needs but the target. Making one changes no store.
pub struct Plan {
    pub(crate) source: Source,
    pub(crate) revisions: Revisions,
    pub(crate) takeover: Takeover,
    /// The users and roles that take the place of those of [`Content::OfTarget`].
    pub(crate) access: Option<Auth>,
    present: Present,
    revision: Revision,
    warnings: Vec<String>,
}

/// Decides what a target that holds `present` gets from `source`.
///
/// # Errors
/// If the revision would be too large, or a running store is to get a state that could not serve.
pub fn plan(
    mut source: Source,
    present: Present,
    revisions: Revisions,
) -> Result<Plan, StoreError> {
    let revision = match &source.content {
        Content::Whole(state) | Content::Written(Transcribed { rest: state, .. }) => {
            state.revision()
        }
        Content::OfTarget => present.state().map(|it| it.view().revision()).unwrap_or_default(),
    };
    let known = revision.max(source.highest);
    match revisions {
        Revisions::RaisedBy(by)
            if revision.0.checked_add_unsigned(by).is_none_or(|after| after == i64::MAX) =>
        {
            let why = RevisionOverflow(revision);
            return Err(StoreError(format!("--bump-revision {by}: {why}")));
        }
        Revisions::NewTimeline if known > MAX_KNOWN => {
            return Err(StoreError(RevisionOverflow(known).to_string()));
        }
        _ => {}
    }

    let mut warnings = Vec::new();
    let mut takeover = Takeover::default();
    let given_up = std::mem::take(&mut source.given_up);
    let last = present.state().into_iter().chain(&given_up).max_by_key(|it| it.clock());
    let is_target_given_up =
        !source.continues_target && !matches!(source.content, Content::OfTarget);
    let of_target = present.state().into_iter().filter(|_| is_target_given_up);
    let taken_back = Vec::from_iter(of_target.chain(&given_up));

    let mut access = None;
    match (&mut source.content, &present) {
        (Content::Whole(state), Present::Served(_)) => check_complete(state)?,
        (Content::Whole(state), _) => {
            if let Some(auth) = access::keep(state.auth(), &taken_back, &mut warnings) {
                state.set_auth(auth);
            }
        }
        (Content::OfTarget, Present::Stored(target)) => {
            let own = target.auth().cloned().unwrap_or_default();
            access = access::keep(&own, &taken_back, &mut warnings);
        }
        _ => {}
    }

    if let (Content::Whole(state), Revisions::NewTimeline) = (&mut source.content, revisions) {
        let change = if taken_back.is_empty() { Change::Continued } else { Change::TakenBack };
        let ended = sessions::end(state, last, revision, change);
        if ended > 0 {
            warnings.push(format!(
                "{} will be ended, so that the holders of locks and elections read their keys \
                 again",
                counted(ended, "lease")
            ));
        }
        if let (Some(last), Change::TakenBack) = (last, change)
            && !matches!(present, Present::Served(_))
        {
            sessions::keep_locks_taken(state, last);
        }

        let view = state.view();
        if let Present::Served(present) = &present {
            takeover = Takeover::of_whole(present, &view, &mut warnings);
        } else if !kubernetes::roots(&view).is_empty() {
            warnings.push(kubernetes::STOP_CONTROLLERS.to_owned());
        }
        warnings.extend(last.and_then(|it| kubernetes::lost_nodes(it.view(), &view)));
    }
    Ok(Plan { source, revisions, takeover, access, present, revision, warnings })
}

/// Before its cut-over, an import has keys whose leases are still to come.
pub(crate) fn check_complete(state: &State) -> Result<(), StoreError> {
    if state.intake().is_none() {
        return Ok(());
    }
    Err(StoreError(format!(
        "revision {} is that of an import before its cut-over, which has neither leases nor \
         users: choose a later moment",
        state.revision()
    )))
}

impl Plan {
    /// The revision of the content.
    #[must_use]
    pub const fn revision(&self) -> Revision {
        self.revision
    }

    /// What clients will notice, and what the operator has to do for them.
    #[must_use]
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// What the plan does to keys, leases and users. Reads the values that both sides have, so it
    /// blocks for long.
    #[must_use]
    pub fn difference(&self) -> Difference {
        let nothing = State::new().checkpoint();
        let old = self.present.state().unwrap_or(&nothing);
        let new = match &self.source.content {
            Content::Whole(state) | Content::Written(Transcribed { rest: state, .. }) => {
                state.checkpoint()
            }
            Content::OfTarget => {
                let auth = self.access.as_ref().or(old.auth());
                return Difference::of(std::iter::empty(), Rest::between(old, old, auth));
            }
        };

        let auth = if matches!(self.present, Present::Served(_)) { old.auth() } else { new.auth() };
        Difference::of(differing(old.view(), new.view(), |_| true), Rest::between(old, &new, auth))
    }

    /// Lets go of the target's state, whose pinned values would stay in memory and on disk.
    pub(crate) fn forget_present(&mut self) {
        self.present = Present::Nothing;
    }
}
