//! Describes a start whose replay has stopped at a command that needs a damaged value.

use state::State;

use crate::values::DamageReport;

/// The first report of a member that has recovered `state`. Logs the remedy if the replay has
/// stopped early.
pub fn report_at_start(state: &State) -> DamageReport {
    let Some(undecided) = state.undecided() else { return DamageReport::default() };
    let why = format!(
        "{undecided}. Until that is resolved, only serializable reads of revision {} are served. \
         If the store has an archive, make it reachable and start the server again; otherwise \
         stop it and run `meridian salvage DATA-DIR`",
        state.revision()
    );
    tracing::error!(error = why, "the replay has stopped at a damaged value");
    DamageReport {
        damaged: 1,
        named: vec![undecided.value.clone()],
        halted: Some(why),
        ..DamageReport::default()
    }
}
