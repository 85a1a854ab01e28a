//! Classifies the service's error responses.

use std::error::Error;
use std::time::Duration;

use azure_data_cosmos::CosmosError;
use azure_data_cosmos::diagnostics::DiagnosticsContext;
use azure_data_cosmos::options::Region;

use crate::failure::{Failure, FailureKind};

/// Substatus codes; see "HTTP status codes for Azure Cosmos DB".
mod sub {
    pub(super) const WRITE_FORBIDDEN: u16 = 3;
    pub(super) const OWNER_NOT_FOUND: u16 = 1003;
    pub(super) const ACCOUNT_NOT_FOUND: u16 = 1008;
    pub(super) const PARTITION_FULL: u16 = 1014;
}

/// The backoff after a 429 without a retry delay.
const PAUSE: Duration = Duration::from_millis(100);

/// Returns true if the item is missing, as opposed to its container. Any other 404 must not make a
/// slot appear free.
pub(super) fn is_absent(error: &CosmosError) -> bool {
    status(error) == 404 && sub_status(error) == 0
}

pub(super) fn is_taken(error: &CosmosError) -> bool {
    status(error) == 409
}

pub(super) fn is_changed(error: &CosmosError) -> bool {
    status(error) == 412
}

/// True if the service does not take this kind of request at all.
pub(super) fn is_unsupported(error: &CosmosError) -> bool {
    error.is_from_wire() && matches!(status(error), 400 | 405 | 413 | 501)
}

pub(super) fn is_throttled(error: &CosmosError) -> bool {
    status(error) == 429
}

/// False if the last request of an operation is known to have gone to another region.
pub(super) fn is_answered_by(diagnostics: &DiagnosticsContext, region: &str) -> bool {
    let requests = diagnostics.requests();
    let answered = requests.iter().rev().find_map(|request| request.region());
    answered.is_none_or(|answered| *answered == Region::new(region.to_owned()))
}

fn status(error: &CosmosError) -> u16 {
    error.status().status_code().into()
}

fn sub_status(error: &CosmosError) -> u16 {
    error.status().sub_status().map_or(0, |sub| sub.value())
}

/// Classifies an error. Any error of uncertain effect is [`FailureKind::Ambiguous`].
pub(super) fn failure(error: &CosmosError) -> Failure {
    let mut message = error.to_string();
    if let Some(source) = error.source() {
        message = format!("{message}: {source}");
    }
    let after = error.response().and_then(|response| response.headers().retry_after_ms);
    let failure =
        of_status(status(error), sub_status(error), after.map(Duration::from_millis), &message);

    // The SDK gives the status 400 to some errors of its own.
    if failure.kind == FailureKind::Rejected && !error.is_from_wire() {
        return Failure::new(FailureKind::Ambiguous, failure.text);
    }
    failure
}

/// The same for the parts of an error. `after` is the pause that the service asks for.
pub(super) fn of_status(status: u16, sub: u16, after: Option<Duration>, message: &str) -> Failure {
    let text = describe(message, status, sub);
    let kind = match (status, sub) {
        (429, _) => {
            let after = Some(after.unwrap_or(PAUSE));
            return Failure { kind: FailureKind::Throttled, text, after };
        }
        // The regions are being changed, which passes without an operator.
        (403, sub::WRITE_FORBIDDEN | sub::ACCOUNT_NOT_FOUND) => FailureKind::Ambiguous,
        (403, sub::PARTITION_FULL) => FailureKind::Full,
        (401 | 403, _) => FailureKind::Denied,
        (404, sub::OWNER_NOT_FOUND) => FailureKind::Missing,
        (400 | 413, _) => FailureKind::Rejected,
        _ => FailureKind::Ambiguous,
    };
    Failure::new(kind, text)
}

/// A short message with a hint; the service's own texts are pages long.
fn describe(message: &str, status: u16, sub: u16) -> String {
    let hint = match (status, sub) {
        (401, _) => "; is the key current, and the clock right?",
        (403, sub::WRITE_FORBIDDEN) => "; the write region is being changed",
        (403, sub::PARTITION_FULL) => "; the logical partition holds its 20 GB",
        (403, _) => {
            "; is this machine's clock right, does the account's firewall let this member in, and \
             does its identity have a data role?"
        }
        (404, sub::OWNER_NOT_FOUND) => "; make it with `meridian cosmos init`",
        (429, _) => "; the container's throughput is spent",
        _ => "",
    };
    let message: String = message.split_whitespace().collect::<Vec<_>>().join(" ");
    let short: String = message.chars().take(300).collect();
    format!("Azure Cosmos DB answers {status}/{sub}{hint} ({short})")
}
