//! A live import, as the store that is being filled sees it (docs/operate/migrate.md).
//!
//! The importer sends the other store's history as it is, with its revisions and versions, and all
//! that it needs in order to resume is kept here. Until the last step the store is a partial copy,
//! so it takes no other change, and the members show it to no client.
//!
//! Leases and users arrive with that last step. A lease that began earlier would expire, because
//! its client still renews it in the other store.

use std::sync::Arc;

use crate::auth::{Auth, Tokens, UsersAndRoles};
use crate::command::{
    Command, Handover, ImportCommand, ImportPhase, ImportStep, ImportedAuth, ImportedRecord,
    ImportedVersion,
};
use crate::ids::{AuthRevision, LeaseId, ModRevision, Revision};
use crate::keyspace::Keyspace;
use crate::lease::MAX_LEASE_TTL;
use crate::mvcc::MAX_CHANGES;
use crate::outcome::{Misfit, Refusal};
use crate::timeline::REVISION_LIMIT;

/// An import in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Intake {
    /// Describes the other store.
    pub source: String,
    /// Tells this import from others of the same source.
    pub id: u64,
    /// The importer's present run.
    pub session: u64,
    /// How far it is.
    pub phase: ImportPhase,
    /// The users and roles that the store will have.
    pub users: ImportedAuth,
    /// The pieces of a revision that is not complete yet. None is empty.
    pub(crate) staged: Vec<Arc<[ImportedRecord]>>,
}

impl Intake {
    /// True once the other store may have stopped taking writes. Clients then wait for the end of
    /// the import, instead of being refused.
    #[must_use]
    pub const fn is_cutting_over(&self) -> bool {
        matches!(self.phase, ImportPhase::Fencing | ImportPhase::Verified(_))
    }
}

/// True for the commands that would make the store differ from the one that it copies.
pub(crate) const fn changes_content(command: &Command) -> bool {
    matches!(
        command,
        Command::Put(_)
            | Command::DeleteRange(_)
            | Command::Txn(_)
            | Command::Compact { .. }
            | Command::LeaseGrant { .. }
            | Command::LeaseRevoke { .. }
            | Command::Auth(_)
    )
}

/// The parts of the state that an import changes.
pub(crate) struct Importing<'a> {
    pub(crate) intake: &'a mut Option<Arc<Intake>>,
    pub(crate) keyspace: &'a mut Keyspace,
    pub(crate) auth: &'a mut Arc<Auth>,
}

impl Importing<'_> {
    /// Applies one step. A refused one changes nothing.
    pub(crate) fn apply(self, command: &ImportCommand) -> Result<(), Refusal> {
        if let ImportStep::Begin { source, id } = &command.step {
            return self.begin(command.session, source, *id).map_err(Refusal::ImportStep);
        }

        let intake = self.intake.as_mut().filter(|intake| intake.session == command.session);
        let intake = Arc::make_mut(intake.ok_or(Refusal::ImportStep(Misfit::Session))?);
        match (&command.step, &intake.phase) {
            (ImportStep::Enter(phase), _) => {
                if let ImportPhase::Verified(handover) = phase {
                    check_leases(handover).map_err(Refusal::ImportStep)?;
                }
                intake.phase = phase.clone();
            }
            (ImportStep::Finish, ImportPhase::Verified(handover)) => {
                for (id, ttl) in &handover.leases {
                    let granted = self.keyspace.leases.grant(*id, *ttl);
                    assert!(granted.is_ok(), "the leases were checked, and the store has none");
                }
                *self.auth = Arc::new(auth_of(intake.users.clone()));
                *self.intake = None;
            }
            // What was found equal must be what is served.
            (ImportStep::Finish | ImportStep::Begin { .. }, _) | (_, ImportPhase::Verified(_)) => {
                return Err(Refusal::ImportStep(Misfit::Phase));
            }
            (ImportStep::Records { records, upto }, _) => {
                add_records(self.keyspace, intake, records, *upto).map_err(Refusal::ImportStep)?;
            }
            (ImportStep::Compact(revision), _) => self.keyspace.mvcc.compact(*revision)?,
            // Every later change of the users counts on from this revision.
            (ImportStep::Users(users), _)
                if users.revision.0 >= REVISION_LIMIT.0.unsigned_abs() =>
            {
                return Err(Refusal::ImportStep(Misfit::Content));
            }
            (ImportStep::Users(users), _) => intake.users = users.clone(),
        }
        Ok(())
    }

    fn begin(self, session: u64, source: &str, id: u64) -> Result<(), Misfit> {
        let Some(intake) = self.intake else {
            // A late step of a finished import must not close an empty store again.
            if session != 1 {
                return Err(Misfit::Session);
            }
            if !is_empty(self.keyspace, self.auth) {
                return Err(Misfit::NotEmpty);
            }
            *self.intake = Some(Arc::new(Intake {
                source: source.to_owned(),
                id,
                session,
                phase: ImportPhase::Copying,
                users: ImportedAuth::default(),
                staged: Vec::new(),
            }));
            return Ok(());
        };

        if intake.source != source {
            return Err(Misfit::OtherSource);
        }
        if Some(session) != intake.session.checked_add(1) {
            return Err(Misfit::Session);
        }
        let intake = Arc::make_mut(intake);
        intake.session = session;
        intake.staged.clear();
        Ok(())
    }
}

/// True if no key was ever written, and there are no leases, users or roles.
pub(crate) fn is_empty(keyspace: &Keyspace, auth: &Auth) -> bool {
    keyspace.mvcc.revision() == Revision::FIRST
        && keyspace.leases.count() == 0
        && auth.users().next().is_none()
        && auth.roles().next().is_none()
}

fn check_leases(handover: &Handover) -> Result<(), Misfit> {
    let is_valid =
        |(id, ttl): &(LeaseId, i64)| *id != LeaseId::NONE && (1..=MAX_LEASE_TTL).contains(ttl);
    let are_distinct = handover.leases.is_sorted_by(|one, next| one.0 < next.0);
    if are_distinct && handover.leases.iter().all(is_valid) { Ok(()) } else { Err(Misfit::Content) }
}

fn add_records(
    keyspace: &mut Keyspace,
    intake: &mut Intake,
    records: &[ImportedRecord],
    upto: Revision,
) -> Result<(), Misfit> {
    let revision = keyspace.mvcc.revision();
    let last_staged = intake.staged.last().and_then(|piece| piece.last());

    // A new timeline may have passed the pieces that wait. The next session drops them.
    if last_staged.is_some_and(|last| last.at.main <= revision) {
        return Err(Misfit::Session);
    }

    let is_after_all = records.first().is_none_or(|first| {
        first.at.main > revision && last_staged.is_none_or(|last| last.at < first.at)
    });
    let is_ordered = is_after_all && records.is_sorted_by(|one, next| one.at < next.at);
    if !is_ordered || !records.iter().all(is_valid) || !(revision..REVISION_LIMIT).contains(&upto) {
        return Err(Misfit::Content);
    }

    // A view shows whole revisions only, so the pieces of one wait for the rest.
    let (complete, open) = records.split_at(records.partition_point(|it| it.at.main <= upto));
    let staged_revision = last_staged.map(|last| last.at.main).filter(|main| *main > upto);
    let open_revision = staged_revision.or(open.first().map(|first| first.at.main));
    if open.last().is_some_and(|last| Some(last.at.main) != open_revision) {
        return Err(Misfit::Content);
    }

    if staged_revision.is_none() {
        let staged = std::mem::take(&mut intake.staged);
        let all = staged.iter().flat_map(|piece| piece.iter()).chain(complete);
        all.for_each(|record| add_record(keyspace, record));
    }
    if !open.is_empty() {
        intake.staged.push(open.into());
    }

    if keyspace.mvcc.commit() < upto {
        keyspace.mvcc.skip_to(upto);
    }
    Ok(())
}

fn is_valid(record: &ImportedRecord) -> bool {
    let ModRevision { main, sub } = record.at;
    let fits = |version: &ImportedVersion| {
        (Revision::FIRST..=main).contains(&version.create_revision)
            && (0..REVISION_LIMIT.0).contains(&version.number)
    };
    !record.key.is_empty() && sub < MAX_CHANGES && record.version.as_ref().is_none_or(fits)
}

fn add_record(keyspace: &mut Keyspace, record: &ImportedRecord) {
    let Keyspace { mvcc, leases } = keyspace;
    let old_lease = mvcc.get(&record.key).map(|old| old.lease);
    leases.detach(&record.key, old_lease.unwrap_or(LeaseId::NONE));
    mvcc.skip_to_change(record.at);

    let Some(version) = &record.version else {
        // A compacted history can begin with the deletion of a key that is not here. A watch that
        // starts at the compacted revision must still be told of it.
        if !mvcc.delete(&record.key) {
            mvcc.note_deletion(&record.key);
        }
        return;
    };
    let ImportedVersion { ref value, create_revision, number, lease } = *version;
    mvcc.put_numbered(&record.key, value, lease, |_, old| match old {
        _ if number > 0 => (create_revision, number),
        Some(old) if old.create_revision == create_revision => (create_revision, old.version + 1),
        _ => (create_revision, 1),
    });
    if lease != LeaseId::NONE {
        leases.restore_key(&record.key, lease);
    }
}

/// The users and roles of another store. Its tokens are not taken over.
pub(crate) fn auth_of(imported: ImportedAuth) -> Auth {
    let roles = imported.roles.into_iter().map(|(name, mut permissions)| {
        permissions.sort_by(|a, b| a.range.key.cmp(&b.range.key));
        (Arc::from(name), permissions)
    });
    let mut users_and_roles = UsersAndRoles::with_roles(roles);
    for user in imported.users {
        let mut roles: Vec<Arc<str>> = user.roles.into_iter().map(Arc::from).collect();
        roles.sort();
        users_and_roles.restore_user(Arc::from(user.name), user.password, user.no_password, roles);
    }

    let revision = imported.revision.max(AuthRevision(1));
    Auth::new(imported.enabled, revision, users_and_roles, Tokens::default())
}
