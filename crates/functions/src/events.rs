//! Events that nobody waits for. They wait in a queue of the function's own, in a region where no user's names are, until the function has
//! done them or they are given up.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use levada_broker::{Broker, Queue, ReceiveOptions, ReceivedMessage, RouteError};
use levada_engine::proto::{CreateQueue, NewMessage};
use levada_types::{QueueName, Receipt, Region, boxed};
use levada_wire::lambda::LATEST;
use prost::Message;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::{debug, warn};

use crate::desk::{Job, Outcome, Seat};
use crate::home::Homes;
use crate::rows::{Function, Place};
use crate::work::{Work, ended, new_id, now_ms, time};

/// How long an event is kept, if nobody says how long: as long as AWS does.
const AGE_SECS_MAX: u32 = 6 * 60 * 60;
/// How often a function gets an event again that it has failed with.
const RETRIES: u32 = 2;
/// The pause before the first of these; before the second it is twice as long.
const RETRY_PAUSE: Duration = Duration::from_secs(60);
/// The longest wait for an event.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// Between two attempts while the queue does not answer.
const PAUSE: Duration = Duration::from_secs(1);
/// What a claim has beyond the function's time.
const CLAIM_GRACE: Duration = Duration::from_secs(60);
/// Events that are claimed before it is known who is to do them.
const EARLY_MAX: usize = 16;
/// How long an event that was claimed waits for who runs its version by itself.
const SEAT_WAIT_MAX: Duration = Duration::from_secs(30);

/// An event as it is kept.
#[derive(Clone, PartialEq, Message)]
struct Kept {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(bytes = "bytes", tag = "2")]
    event: Bytes,
    #[prost(string, optional, tag = "3")]
    client_context: Option<String>,
    #[prost(uint64, tag = "4")]
    at_ms: u64,
    /// The version or the alias that it is for.
    #[prost(string, optional, tag = "5")]
    qualifier: Option<String>,
}

/// The region of the queues of a region's functions.
fn region_of(region: &Region) -> Region {
    let name = format!("{region}-functions");
    name.parse().unwrap_or_else(|_| region.clone())
}

fn key(place: &Place) -> Option<(levada_types::AccountId, Region, QueueName)> {
    Some((
        place.account,
        region_of(&place.region),
        place.name.parse().ok()?,
    ))
}

/// The queue of a function, if an event was ever kept, as this node knows it.
pub(crate) fn queue_of(broker: &Broker, place: &Place) -> Option<Arc<Queue>> {
    broker.known_queue(&key(place)?)
}

async fn make(broker: &Broker, place: &Place) -> Result<Arc<Queue>, RouteError> {
    let key = key(place).ok_or(RouteError::Unavailable)?;
    if let Some(found) = broker.find_queue(key.0, &key.1, &key.2).await? {
        return Ok(found);
    }
    let retention = AGE_SECS_MAX.to_string();
    let made = broker.create_queue(CreateQueue {
        account: key.0.to_string(),
        region: key.1.to_string(),
        name: key.2.to_string(),
        attributes: BTreeMap::from([("MessageRetentionPeriod".to_owned(), retention)]),
        reuse_after_ms: Some(0),
        ..CreateQueue::default()
    });
    match made.await? {
        Ok(queue) => Ok(queue),
        // Somebody else has made it.
        Err(_) => {
            let found = broker.find_queue(key.0, &key.1, &key.2).await?;
            found.ok_or(RouteError::Unavailable)
        }
    }
}

impl Homes {
    /// Keeps an event until the function has done it.
    ///
    /// # Errors
    /// The cluster does not take it.
    #[boxed]
    pub async fn keep_event(
        &self,
        place: &Place,
        qualifier: Option<String>,
        event: Bytes,
        client_context: Option<String>,
    ) -> Result<(), RouteError> {
        let queue = make(&self.broker, place).await?;
        let kept = Kept {
            id: new_id(),
            event,
            client_context,
            at_ms: now_ms(),
            qualifier,
        };
        let message = NewMessage {
            message_id: rand::random::<[u8; 16]>().to_vec().into(),
            payload: kept.encode_to_vec().into(),
            ..NewMessage::default()
        };
        self.broker.send(&queue, vec![message]).await.map(drop)
    }
}

impl Homes {
    /// Forgets the events of a function that is gone.
    ///
    /// # Errors
    /// The cluster does not answer.
    #[boxed]
    pub async fn forget_events(&self, place: &Place) -> Result<(), RouteError> {
        if let Some(queue) = queue_of(&self.broker, place) {
            // Refused: somebody else has done it.
            let _ = self.broker.delete_queue(&queue).await?;
        }
        Ok(())
    }
}

/// Has a function do its events, until there is no function any more.
pub(crate) async fn run(
    work: Work,
    place: Place,
    mut functions: watch::Receiver<Option<Arc<Function>>>,
) {
    let mut running = JoinSet::new();
    let mut was_empty = false;
    loop {
        let Some(function) = functions.borrow_and_update().clone() else {
            break;
        };
        let mut ends = functions.clone();
        let arrived = tokio::select! {
            () = ended(&mut ends) => break,
            Some(_) = running.join_next(), if !running.is_empty() => continue,
            arrived = arrival(&work, &place, was_empty), if work.desk.is_plain() || running.len() < EARLY_MAX => arrived,
        };
        // From here on an event is claimed: it is not broken off.
        let claimed = match arrived {
            Ok(queue) => claim(&work, &function, queue).await,
            Err(error) => Err(error),
        };
        match claimed {
            Ok(claimed) => {
                was_empty = claimed.is_none();
                if let Some(claimed) = claimed {
                    running.spawn(work.clone().do_event(place.clone(), function, claimed));
                }
            }
            Err(error) => {
                debug!(%error, function = %place, "no events for a function");
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
    while running.join_next().await.is_some() {}
}

/// An event, and who is to do it. Nobody yet: that depends on its version.
type Claimed = (Option<Seat>, Arc<Queue>, ReceivedMessage);

/// Waits until somebody is free, and until an event waits.
async fn arrival(work: &Work, place: &Place, was_empty: bool) -> Result<Arc<Queue>, RouteError> {
    let queue = queue_of(&work.broker, place).ok_or(RouteError::Unavailable)?;
    work.desk.somebody().await;
    work.broker
        .await_claimable(&queue, was_empty, WAIT_MAX)
        .await?;
    Ok(queue)
}

async fn claim(
    work: &Work,
    function: &Function,
    queue: Arc<Queue>,
) -> Result<Option<Claimed>, RouteError> {
    let mut seat = None;
    if work.desk.is_plain() {
        seat = work.desk.more_seats(&[], 1).pop();
        if seat.is_none() {
            return Ok(None);
        }
    }
    let claim = Duration::from_secs(function.timeout_secs()) + CLAIM_GRACE;
    let options = ReceiveOptions {
        messages_max: 1,
        visibility_timeout_ms: Some(u64::try_from(claim.as_millis()).unwrap_or(u64::MAX)),
        attempt: None,
        wait_ms: 0,
    };
    let received = work.broker.receive(&queue, options).await?;
    Ok(received
        .messages
        .into_iter()
        .next()
        .map(|message| (seat, queue, message)))
}

impl Work {
    async fn do_event(
        self,
        place: Place,
        function: Arc<Function>,
        (seat, queue, message): Claimed,
    ) {
        let receipt = message.receipt;
        let Ok(kept) = Kept::decode(message.record.payload) else {
            return;
        };
        let settings = function.event_settings_of(kept.qualifier.as_deref());
        let settings = settings.cloned().unwrap_or_default();
        let age_max_secs = settings.age_max_secs.unwrap_or(AGE_SECS_MAX);
        let attempt = message.receive_count;
        let is_old = now_ms().saturating_sub(kept.at_ms) > u64::from(age_max_secs) * 1_000;
        let outcome = if is_old {
            drop(seat);
            None
        } else {
            let job = Job {
                id: kept.id.clone(),
                event: kept.event.clone(),
                timeout: Duration::from_secs(function.timeout_secs()),
                client_context: kept.client_context.clone(),
                names: function.names(kept.qualifier.as_deref()),
                qualifier: kept.qualifier.clone(),
            };
            let seat = match seat {
                Some(seat) => Ok(seat),
                None => timeout(SEAT_WAIT_MAX, self.desk.seat(&job.names)).await,
            };
            let Ok(seat) = seat else {
                self.put_back(&queue, receipt, PAUSE, &place).await;
                return;
            };
            seat.run(job).await
        };
        let is_done = outcome.as_ref().is_some_and(|outcome| !outcome.is_error);
        if !is_done && !is_old && attempt <= settings.retries_max.unwrap_or(RETRIES) {
            self.put_back(&queue, receipt, RETRY_PAUSE * attempt, &place)
                .await;
            return;
        }
        let condition = match (is_done, is_old) {
            (true, _) => "Success",
            (false, true) => "EventAgeExceeded",
            (false, false) => "RetriesExhausted",
        };
        let told = self.tell(
            &place,
            &function,
            &kept,
            (condition, attempt),
            outcome.as_ref(),
        );
        if let Err(why) = told.await {
            warn!(function = %place, why, "nobody hears what became of an event");
        }
        if let Err(error) = self.broker.delete(&queue, &[receipt]).await {
            warn!(%error, function = %place, "an event that is done comes again");
        }
    }

    /// Has an event come again after a pause.
    async fn put_back(&self, queue: &Arc<Queue>, receipt: Receipt, pause: Duration, place: &Place) {
        let pause = u64::try_from(pause.as_millis()).unwrap_or(0);
        let put_off = self
            .broker
            .change_visibility(queue, &[(receipt, pause)])
            .await;
        if let Err(error) = put_off {
            debug!(%error, function = %place, "an event comes back when its claim ends");
        }
    }

    /// Tells the destinations of a function what became of an event.
    async fn tell(
        &self,
        place: &Place,
        function: &Function,
        kept: &Kept,
        (condition, attempt): (&str, u32),
        outcome: Option<&Outcome>,
    ) -> Result<(), String> {
        let is_done = condition == "Success";
        let qualifier = kept.qualifier.as_deref();
        let settings = function.event_settings_of(qualifier);
        let destination = settings.and_then(|settings| {
            let destination = if is_done {
                &settings.on_success
            } else {
                &settings.on_failure
            };
            destination.as_deref()
        });
        let json_of = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).unwrap_or_default();
        if let Some(arn) = destination {
            let mut text = json!({
                "version": "1.0",
                "timestamp": time(now_ms()),
                "requestContext": {
                    "requestId": kept.id,
                    "functionArn": format!("{}:{}", place.arn(), qualifier.unwrap_or(LATEST)),
                    "condition": condition,
                    "approximateInvokeCount": attempt,
                },
                "requestPayload": json_of(&kept.event),
            });
            if let Some(outcome) = outcome {
                text["responseContext"] = json!({ "statusCode": 200, "executedVersion": LATEST });
                text["responsePayload"] = json_of(&outcome.payload);
                if outcome.is_error {
                    text["responseContext"]["functionError"] = json!("Unhandled");
                }
            }
            self.front
                .send(place, arn, text.to_string(), Vec::new())
                .await?;
        }
        if let Some(arn) = function.dead_letters().filter(|_| !is_done) {
            let error = outcome
                .map(|outcome| json_of(&outcome.payload))
                .unwrap_or_default();
            let why = error["errorMessage"]
                .as_str()
                .unwrap_or(condition)
                .to_owned();
            let attributes = vec![
                ("RequestID", "String", kept.id.clone()),
                ("ErrorCode", "Number", "200".to_owned()),
                ("ErrorMessage", "String", why),
            ];
            let text = String::from_utf8_lossy(&kept.event).into_owned();
            self.front.send(place, arn, text, attributes).await?;
        }
        Ok(())
    }
}
