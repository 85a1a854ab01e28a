//! Creates a slot and writes its partition's head in one transactional batch.

use std::time::Duration;

use azure_data_cosmos::options::{BatchOptions, BatchReplaceOptions, Precondition};
use azure_data_cosmos::{CosmosError, TransactionalBatch};
use journal::remote::items::{Batched, Item, Purpose};
use serde::Deserialize;

use super::{ServiceContainer, answer, raw};
use crate::failure::{Failure, FailureKind};

/// The status of an operation that was not carried out because another has failed.
const FAILED_DEPENDENCY: u16 = 424;

/// The result of one operation. The SDK's own type lacks the service's spelling of the substatus.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Outcome {
    status_code: u16,
    #[serde(default, alias = "substatusCode")]
    sub_status_code: u16,
    e_tag: Option<String>,
    retry_after_milliseconds: Option<u64>,
}

impl ServiceContainer {
    /// See [`Items::create_with_head`](journal::remote::items::Items::create_with_head).
    pub(super) async fn execute_batch(&self, slot: Item, head: Item) -> Result<Batched, Failure> {
        let bill = &self.bill(Purpose::Append, &slot.name.partition);
        let sdk_client = self.sdk_client()?;
        let failed = |error: CosmosError| self.failed(bill, &error);

        let batch = TransactionalBatch::new(slot.name.partition.clone());
        let batch = batch.create_item(raw(&slot)?).map_err(failed)?;
        let batch = match &head.tag {
            None => batch.create_item(raw(&head)?),
            Some(tag) => {
                let condition = Precondition::if_match(tag.clone());
                let options = BatchReplaceOptions::default().with_precondition(condition);
                batch.replace_item(head.name.id.clone(), raw(&head)?, Some(options))
            }
        };
        let options = BatchOptions::default().with_operation_options(sdk_client.writing.clone());
        let answer =
            sdk_client.container.execute_transactional_batch(batch.map_err(failed)?, Some(options));
        let response = match answer.await {
            Ok(response) => response,
            Err(error) if answer::is_unsupported(&error) => {
                tracing::warn!(error = %failed(error), "a batch was refused");
                return Ok(Batched::Unsupported);
            }
            Err(error) => return Err(failed(error)),
        };

        let diagnostics = response.diagnostics();
        self.record_charges(bill, &diagnostics);
        let headers = response.headers().clone();
        let body = response.into_body().single().map_err(failed)?;
        let batched = judge(&body).inspect_err(|failure| {
            failure.after.into_iter().for_each(|pause| self.throttled(pause));
        })?;
        if matches!(batched, Batched::Written(_)) {
            self.note_write(Purpose::Append, &headers);
            self.follow_write(&diagnostics).await?;
        }
        Ok(batched)
    }
}

/// The SDK takes the status 207 of a failed batch for a success, so each result is looked at.
fn judge(body: &[u8]) -> Result<Batched, Failure> {
    let unclear = |what: &str| {
        Failure::new(FailureKind::Ambiguous, format!("the answer to a batch is unclear: {what}"))
    };
    let outcomes: Vec<Outcome> =
        serde_json::from_slice(body).map_err(|why| unclear(&why.to_string()))?;
    let is_done = |outcome: &Outcome| matches!(outcome.status_code, 200 | 201);

    if let [slot, head] = &outcomes[..]
        && is_done(slot)
        && is_done(head)
    {
        return head.e_tag.clone().map(Batched::Written).ok_or_else(|| unclear("it has no ETag"));
    }

    let cause = outcomes.iter().find(|it| !is_done(it) && it.status_code != FAILED_DEPENDENCY);
    let cause = cause.ok_or_else(|| unclear("no operation has failed"))?;
    match (cause.status_code, cause.sub_status_code) {
        (409 | 412, _) | (404, 0) => Ok(Batched::Conflict),
        (400 | 413, _) => Ok(Batched::Unsupported),
        (status, sub) => {
            let after = cause.retry_after_milliseconds.map(Duration::from_millis);
            Err(answer::of_status(status, sub, after, "in a batch"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_is_written_only_if_both_operations_say_so() {
        let of = |slot: &str, head: &str| {
            let body = format!(r#"[{{"statusCode":{slot}}},{{"statusCode":{head}}}]"#);
            judge(body.as_bytes()).map_err(|failure| (failure.kind, failure.after))
        };
        assert_eq!(of("201", r#"200,"eTag":"2""#), Ok(Batched::Written("2".into())));
        for (slot, head) in [("409", "424"), ("424", "412"), ("424", "404"), ("424", "409")] {
            assert_eq!(of(slot, head), Ok(Batched::Conflict));
        }
        for (slot, head) in [("201", "200"), ("424", "424"), ("503", "424")] {
            assert_eq!(of(slot, head), Err((FailureKind::Ambiguous, None)));
        }

        let throttled = of(r#"429,"retryAfterMilliseconds":7"#, "424");
        assert_eq!(throttled, Err((FailureKind::Throttled, Some(Duration::from_millis(7)))));
        assert_eq!(of(r#"403,"subStatusCode":1014"#, "424"), Err((FailureKind::Full, None)));
        assert!(judge(br#"[{"statusCode":201,"eTag":"1"}]"#).is_err());
    }
}
