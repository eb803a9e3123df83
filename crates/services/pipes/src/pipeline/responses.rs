//! Interprets the responses of enrichments and target functions.

use std::collections::HashSet;

use levada_host::delivery::{DeliveryError, ErrorKind};
use levada_host::expressions::JsonPath;
use levada_types::json::compact;
use levada_wire::message::deduplication::sha256_hex;
use levada_worker::Settled;
use serde::Deserialize;

use super::send::Unsettled;
use crate::event::Event;
use crate::limits::ENRICHED_EVENTS_MAX;

/// Parses an enrichment's response into events. An array contains any number of them, an empty response none, and any
/// other response one.
pub(super) fn parse_enrichment(
    response: &str,
    inputs: &[&Event],
) -> Result<Vec<Event>, DeliveryError> {
    let json = compact(response).unwrap_or_else(|_| serde_json::json!(response).to_string());
    let values = match json.as_str() {
        "\"\"" | "{}" | "null" => Vec::new(),
        array if array.starts_with('[') => JsonPath::elements(array),
        value => vec![value],
    };
    if values.len() > ENRICHED_EVENTS_MAX {
        return Err(ErrorKind::Failed.error(format!(
            "The enrichment returned more than {ENRICHED_EVENTS_MAX} events."
        )));
    }
    let batch_id =
        sha256_hex(String::from_iter(inputs.iter().map(|event| event.id.as_str())).as_bytes());
    // If the inputs have different keys, the outputs have no key and are delivered sequentially.
    let key = inputs.first().and_then(|first| {
        first
            .key
            .clone()
            .filter(|_| inputs.iter().all(|event| event.key == first.key))
    });
    let is_single = values.len() == 1;
    let output = |((index, value), input): ((usize, &str), &&Event)| Event {
        id: sha256_hex(format!("{batch_id} {index} {value}").as_bytes()),
        json: value.to_owned(),
        key: key.clone(),
        is_ordered: input.is_ordered,
        credit: if is_single {
            input.credit
        } else {
            input.credit.partial()
        },
        trace: input.trace.clone(),
        span: input.span,
        ..Event::default()
    };
    Ok(values
        .into_iter()
        .enumerate()
        .zip(inputs.iter().cycle())
        .map(output)
        .collect())
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ItemFailure {
    item_identifier: String,
}

/// Applies a function's `batchItemFailures`. An invalid list fails the whole batch.
pub(super) fn item_results(
    response: &str,
    events: &[&Event],
    fail: &dyn Fn(DeliveryError) -> Unsettled,
) -> Result<Vec<Result<Settled, Unsettled>>, Unsettled> {
    let json = compact(response).unwrap_or_default();
    let list = JsonPath::parse("$.batchItemFailures")
        .and_then(|path| path.select(&json))
        .filter(|list| list != "null");
    let invalid = || {
        fail(ErrorKind::Failed.error(
            "The function's batchItemFailures has an itemIdentifier that is not in the batch.",
        ))
    };
    let failures: Vec<ItemFailure> =
        serde_json::from_str(list.as_deref().unwrap_or("[]")).map_err(|_| invalid())?;
    let mut failed: HashSet<_> = failures
        .into_iter()
        .map(|failure| failure.item_identifier)
        .collect();
    if failed.contains("") {
        return Err(invalid());
    }
    let mut blocked = HashSet::new();
    let results = Vec::from_iter(events.iter().map(|event| {
        let has_failed = failed.remove(&event.id) | failed.remove(&event.sequence_number);
        if event
            .ordering_key()
            .is_some_and(|key| blocked.contains(key))
        {
            return Err(Unsettled::Deferred);
        }
        if !has_failed {
            return Ok(Settled::confirmed());
        }
        blocked.extend(event.ordering_key());
        Err(fail(ErrorKind::Failed.error(
            "The function reported an event in batchItemFailures.",
        )))
    }));
    if failed.is_empty() {
        Ok(results)
    } else {
        Err(invalid())
    }
}
