//! Creates and changes accounts by their documents.
//!
//! All documents of a request are checked before any is written. They are then written in batches,
//! because a transaction of the catalogue is bounded like that of any store. Each batch is planned
//! again, since another operator may have changed the catalogue meanwhile. If one fails, the
//! earlier ones stay, and the same request does the rest.

mod neighbours;
mod planner;
mod warnings;

use std::collections::HashMap;
use std::sync::Arc;

use account::{Change, Contents, Document};
use basics::human_size;
use budget::Seat;
use bytes::Bytes;
use config::grants::Access;
use host::CatalogueError;
use host::life::records::find;
use http::StatusCode;
use serde::de::IgnoredAny;
use serde_json::Value;

use self::planner::{Existing, Planner, Step};
use crate::call::{Call, Reply};
use crate::document::{self, Files, Located, NoNames, Written};
use crate::error::{ApiError, Code};
use crate::model::{Action, Plan, PlannedAccount};
use crate::withdrawal;

/// Below the default limits of a transaction: 128 operations and 1.5 MiB.
const BATCH_CHANGES: usize = 100;
const BATCH_BYTES: usize = 512 << 10;
/// How often a change of some fields is merged anew before it gives way to the others.
const PATCH_ATTEMPTS: usize = 16;
/// The memory that a value of a document takes while it is read.
const VALUE_BYTES: usize = 64;
/// A full host must still take the documents that make room on it.
const UNRESERVED_BYTES: u64 = 1 << 20;

/// `POST /v1/apply`
pub(crate) async fn apply(call: Call) -> Result<Reply, ApiError> {
    let documents = documents(&call).await?;
    Ok(Reply::json(&carry_out(&call, documents, Existing::Changed).await?))
}

/// `POST /v1/accounts`
pub(crate) async fn create(call: Call) -> Result<Reply, ApiError> {
    let document = single_document(&call).await?;
    let existing = if call.switch("filling")? { Existing::Filling } else { Existing::Refused };
    Ok(reply_for_one(&carry_out(&call, vec![document], existing).await?))
}

/// `PUT /v1/accounts/{name}`
pub(crate) async fn put(call: Call) -> Result<Reply, ApiError> {
    let document = single_document(&call).await?;
    check_name(&call, &document)?;
    let existing = call.expected_id()?.map_or(Existing::Changed, Existing::Required);
    Ok(reply_for_one(&carry_out(&call, vec![document], existing).await?))
}

/// `PATCH /v1/accounts/{name}`
pub(crate) async fn patch(call: Call) -> Result<Reply, ApiError> {
    call.rights.check(Access::Read, Some(call.name()))?;
    let _room = reserve_for_reading(&call)?;
    let fields = Value::Object(call.json()?);

    // Two changes of different fields that come together must both take effect.
    let contended = ApiError::from(CatalogueError::Contended).message;
    let mut attempts = 1..PATCH_ATTEMPTS;
    loop {
        let base = Arc::clone(find(&*call.api.fresh().await?, call.name())?);
        let mut merged = Written::from(&base.document).to_json(NoNames::Omitted);
        merge(&mut merged, &fields);
        let document = only(read(merged.to_string().into(), None).await?)?;
        check_name(&call, &document)?;

        match carry_out(&call, vec![document], Existing::Patched(base)).await {
            Err(error) if error.message == contended && attempts.next().is_some() => {}
            plan => return Ok(Reply::json(&plan?)),
        }
    }
}

/// A null stays in the document, where it means the default, so that a mistyped field is refused.
fn merge(document: &mut Value, fields: &Value) {
    match (document, fields) {
        (Value::Object(document), Value::Object(fields)) => {
            for (name, value) in fields {
                merge(document.entry(name).or_insert(Value::Null), value);
            }
        }
        (old, new) => *old = new.clone(),
    }
}

fn check_name(call: &Call, located: &Located) -> Result<(), ApiError> {
    let name = &located.document.name;
    if name.as_str() == call.name() {
        return Ok(());
    }
    Err(ApiError::invalid(format!(
        "the document is that of {name}: use the same name in the path; an account cannot be \
         renamed"
    )))
}

fn reply_for_one(plan: &Plan) -> Reply {
    let is_created = !plan.dry_run && plan.accounts.iter().any(|it| it.action == Action::Create);
    Reply::json(plan).with_status(if is_created { StatusCode::CREATED } else { StatusCode::OK })
}

async fn single_document(call: &Call) -> Result<Located, ApiError> {
    only(documents(call).await?)
}

fn only(documents: Vec<Located>) -> Result<Located, ApiError> {
    match <[Located; 1]>::try_from(documents) {
        Ok([document]) => Ok(document),
        Err(_) => Err(ApiError::invalid("send one document here, or a list to /v1/apply")),
    }
}

async fn documents(call: &Call) -> Result<Vec<Located>, ApiError> {
    // The reader takes YAML too, whose aliases can blow a small body up.
    call.json::<IgnoredAny>()?;

    read(call.body.clone(), reserve_for_reading(call)?).await
}

async fn read(body: Bytes, room: Option<Seat>) -> Result<Vec<Located>, ApiError> {
    let read = off_the_runtime(move || {
        let _room = room;
        let all = document::read_all(&String::from_utf8_lossy(&body), Files::Refused);
        all.map_err(|why| ApiError::invalid(why.to_string()))
    });
    read.await
}

/// Sets memory aside for the values of the body, each of which follows one of JSON's separators.
fn reserve_for_reading(call: &Call) -> Result<Option<Seat>, ApiError> {
    let values = call.body.iter().filter(|byte| b"[{,:".contains(byte)).count();
    let bytes = (3 * call.body.len() + values * VALUE_BYTES) as u64;
    if bytes <= UNRESERVED_BYTES {
        return Ok(None);
    }
    call.api.host.memory().reserve(bytes).map(Some).ok_or_else(|| {
        let message = format!(
            "reading the body needs {} of memory, which the host does not have free: send fewer \
             documents at a time",
            human_size(bytes)
        );
        ApiError::new(Code::TooLarge, message)
    })
}

async fn carry_out(
    call: &Call,
    request: Vec<Located>,
    existing: Existing,
) -> Result<Plan, ApiError> {
    let dry_run = call.switch("dry_run")?;
    for Located { document, .. } in &request {
        let access = if dry_run { Access::Read } else { Access::Write };
        call.rights.check(access, Some(document.name.as_str()))?;
        // The field ties up the other account's name, and shows whether it exists.
        if let Some(other) = &document.clients.of {
            call.rights.check(Access::Read, Some(other.as_str()))?;
        }
    }

    let contents = call.api.fresh().await?;
    let mut warnings = warnings::of(&call.api, &contents, &request);

    let mut planner = Planner::new(call, existing, &request);
    let documents: Vec<Document> = request.into_iter().map(|located| located.document).collect();
    let planned = off_the_runtime(move || {
        let steps = planner.plan(&contents, &documents)?;
        let accounts: Vec<PlannedAccount> = steps.iter().map(Step::describe).collect();
        let replaces_clients = steps.iter().any(Step::replaces_clients);
        Ok((planner, batches(steps), accounts, replaces_clients))
    });
    let (mut planner, batches, mut accounts, replaces_clients) = planned.await?;
    if dry_run {
        return Ok(Plan { dry_run, accounts, warnings });
    }

    let mut done: HashMap<String, PlannedAccount> = HashMap::new();
    for batch in batches {
        let written = write(call, &mut planner, &batch).await.map_err(|mut error| {
            if !done.is_empty() {
                error.message += &format!("; {} accounts were applied before that", done.len());
            }
            error
        })?;
        done.extend(written.into_iter().map(|account| (account.name.clone(), account)));
    }

    if replaces_clients {
        warnings.extend(withdrawal::confirm(&call.api).await);
    }

    // The answer has what was done, which a concurrent change can make differ from the first plan.
    for account in &mut accounts {
        if let Some(written) = done.remove(&account.name) {
            *account = written;
        }
    }
    Ok(Plan { dry_run, accounts, warnings })
}

/// Groups the documents that change something. No batch may leave a certificate trusted by two
/// accounts, so those that give one up come before those that may take it.
fn batches(mut steps: Vec<Step>) -> Vec<Vec<Document>> {
    steps.retain(|step| step.action() != Action::Keep);
    steps.sort_by_key(|step| (!step.replaces_clients(), step.may_trust_more()));

    let mut batches: Vec<Vec<Document>> = Vec::new();
    let mut bytes = 0;
    let mut changes = 0;
    for step in steps {
        let document = step.new.document.clone();
        let count = step.changes().len();
        let size = Change::account(step.new).value().unwrap_or_default().len();
        match batches.last_mut() {
            Some(batch) if changes + count <= BATCH_CHANGES && bytes + size <= BATCH_BYTES => {
                batch.push(document);
                bytes += size;
                changes += count;
            }
            _ => {
                batches.push(vec![document]);
                bytes = size;
                changes = count;
            }
        }
    }
    batches
}

/// Writes one batch in one transaction, and logs it.
async fn write(
    call: &Call,
    planner: &mut Planner,
    batch: &[Document],
) -> Result<Vec<PlannedAccount>, ApiError> {
    let plan = |contents: &Contents| {
        let steps = planner.plan(contents, batch)?;
        let changes = steps.iter().flat_map(Step::changes).collect();
        Ok::<_, ApiError>((changes, steps))
    };
    let steps = call.api.host.catalogue().change(plan).await?;

    let written: Vec<PlannedAccount> = steps.iter().map(Step::describe).collect();
    for PlannedAccount { name, action, changes } in &written {
        let changes = changes.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
        let by = &call.caller;
        match action {
            Action::Create => tracing::info!(account = name, changes, %by, "created an account"),
            Action::Change => tracing::info!(account = name, changes, %by, "changed an account"),
            Action::Keep => {}
        }
    }
    Ok(written)
}

/// For work that grows with the number of accounts, and would hold up the clients of all.
async fn off_the_runtime<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    let result = tokio::task::spawn_blocking(work).await;
    result.map_err(|why| ApiError::internal(format!("the documents were not checked: {why}")))?
}
