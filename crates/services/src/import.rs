//! The Import service, through which `meridian import` fills a store, and the gate that keeps
//! clients away from that store meanwhile.

use grpc::{Code, Context, Status};
use state::{Command, Entry, ImportPhase, ImportStep, Intake};
use wire::import::intake::Phase;
use wire::import::{self as pb, IMPORTER};
use wire::status;

use super::{Method, ServerState};

/// Returns when a call may see the store. Call it if the engine is importing.
///
/// During a cut-over the call waits, because etcd's clients do not repeat a write that was refused.
pub(super) async fn admit(
    server: &ServerState,
    method: Method,
    context: &Context,
) -> Result<(), Status> {
    if !needs_content(method, context) {
        return Ok(());
    }

    let mut intake = server.engine.intake();
    let decided = intake.wait_for(|it| !it.as_ref().is_some_and(|it| it.is_cutting_over())).await;
    match decided {
        Ok(intake) if intake.is_none() => Ok(()),
        _ => Err(status::IMPORTING),
    }
}

/// False for the calls that concern the members, and for those of the importer.
fn needs_content(method: Method, context: &Context) -> bool {
    match method {
        // An importer logs in to the source, whose address this store may have taken over.
        Method::Range | Method::HashKv | Method::Authenticate => {
            context.metadata.get(IMPORTER).is_none()
        }
        Method::ImportPosition
        | Method::ImportStep
        | Method::Status
        | Method::Alarm
        | Method::MoveLeader
        | Method::MemberList
        | Method::MemberAdd
        | Method::MemberRemove
        | Method::MemberUpdate
        | Method::MemberPromote
        | Method::HealthCheck
        | Method::HealthList
        | Method::HealthWatch
        | Method::Diagnose
        | Method::DashboardPage
        | Method::DashboardCall => false,
        _ => true,
    }
}

pub(super) async fn position(server: &ServerState) -> Result<pb::PositionResponse, Status> {
    server.engine.linearizable_view().await?;
    let position = server.engine.inspect(|state| pb::PositionResponse {
        revision: state.revision().0,
        compact_revision: state.compact_revision().0,
        is_empty: state.is_empty(),
        intake: state.intake().map(|intake| describe(intake)),
    });
    Ok(position.await?)
}

/// Leaves out the users, whose password hashes are for root only.
fn describe(intake: &Intake) -> pb::Intake {
    let mut described = pb::Intake {
        source: intake.source.clone(),
        id: intake.id,
        session: intake.session,
        auth_enabled: intake.users.enabled,
        auth_revision: intake.users.revision.0,
        ..pb::Intake::default()
    };
    described.set_phase(match &intake.phase {
        ImportPhase::Copying => Phase::Copying,
        ImportPhase::Following => Phase::Following,
        ImportPhase::Fencing => Phase::Fencing,
        ImportPhase::Verified(_) => Phase::Verified,
    });
    if let ImportPhase::Verified(handover) = &intake.phase {
        described.verified_at = handover.at.0;
        described.addresses.clone_from(&handover.addresses);
    }
    described
}

pub(super) async fn step(
    server: &ServerState,
    request: pb::StepRequest,
) -> Result<pb::StepResponse, Status> {
    let invalid = |why: String| Status::new(Code::InvalidArgument, format!("meridian: {why}"));
    let entry = Entry::decode(&request.entry).map_err(|error| invalid(error.to_string()))?;
    let Ok([command @ Command::Import(_)]) = <[Command; 1]>::try_from(entry.commands) else {
        return Err(invalid("the entry must hold one step of an import".to_owned()));
    };

    if command.cost() > 0 && !server.engine.check_quota(command.cost()).await? {
        return Err(state::Refusal::NoSpace.into());
    }
    // Clients that come over from the source may find its cluster id here, and must not find a
    // lower Raft term.
    if matches!(&command, Command::Import(it) if it.step == ImportStep::Enter(ImportPhase::Fencing))
    {
        server.engine.raise_epoch().await?;
    }
    server.engine.commit_internal(command).await?.result?;
    Ok(pb::StepResponse {})
}
