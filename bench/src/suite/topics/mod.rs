//! The benchmarks of SNS topics.

pub(super) mod fan_out;
pub(super) mod filtered;
pub(super) mod throughput;

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use super::backlog::waiting;
use super::server::Server;
use crate::http::{self, Connection};
use crate::template::{queue_arn, topic_arn};

/// The number of connections that create topics and subscriptions.
const SETUP_CONNECTIONS: usize = 64;

/// Deliveries that take longer than this to arrive are lost.
const ARRIVE_TIMEOUT: Duration = Duration::from_secs(120);

/// The interval between checks of the delivered messages.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Creates a topic.
pub(crate) async fn create(endpoint: &str, topic: &str) -> Result<(), String> {
    call(endpoint, "CreateTopic", &[("Name", topic)])
        .await
        .map(drop)
}

/// Subscribes a queue with raw message delivery.
pub(super) async fn subscribe_raw(endpoint: &str, topic: &str, queue: &str) -> Result<(), String> {
    subscribe_queue(endpoint, topic, queue, true).await
}

/// Subscribes a queue, with raw delivery or signed envelopes.
async fn subscribe_queue(
    endpoint: &str,
    topic: &str,
    queue: &str,
    is_raw: bool,
) -> Result<(), String> {
    let attribute = ("RawMessageDelivery", if is_raw { "true" } else { "false" });
    let request = subscribe(endpoint, topic, queue, attribute);
    let mut connection = Connection::open(endpoint).await.map_err(describe_error)?;
    connection
        .call(&request)
        .await
        .map(drop)
        .map_err(|error| format!("Subscribe: {error}"))
}

/// Encodes a Subscribe request for a queue, with one attribute.
fn subscribe(endpoint: &str, topic: &str, queue: &str, (name, value): (&str, &str)) -> Vec<u8> {
    let fields = [
        ("TopicArn", topic_arn(topic)),
        ("Protocol", "sqs".to_owned()),
        ("Endpoint", queue_arn(queue)),
        ("Attributes.entry.1.key", name.to_owned()),
        ("Attributes.entry.1.value", value.to_owned()),
    ];
    let fields: Vec<_> = fields
        .iter()
        .map(|(name, value)| (*name, &**value))
        .collect();
    http::form(endpoint, "Subscribe", &fields)
}

/// Makes one call on a new connection, and returns the XML response.
async fn call(endpoint: &str, action: &str, fields: &[(&str, &str)]) -> Result<String, String> {
    let mut connection = Connection::open(endpoint).await.map_err(describe_error)?;
    let response = connection.call(&http::form(endpoint, action, fields)).await;
    let response = response.map_err(|error| format!("{action}: {error}"))?;
    Ok(String::from_utf8_lossy(response).into_owned())
}

fn describe_error(error: http::CallError) -> String {
    error.to_string()
}

/// Sends `count` requests over many connections to all servers. `request` builds the request for each number.
async fn create_many(
    servers: &[Server],
    count: usize,
    request: impl Fn(&str, usize) -> Vec<u8> + Send + Sync + 'static,
) -> Result<(), String> {
    let (next, request) = (Arc::new(AtomicUsize::new(0)), Arc::new(request));
    let mut makers = JoinSet::new();
    for index in 0..SETUP_CONNECTIONS {
        let endpoint = servers[index % servers.len()].http.clone();
        let (next, request) = (Arc::clone(&next), Arc::clone(&request));
        makers.spawn(async move {
            let mut connection = Connection::open(&endpoint).await?;
            loop {
                let number = next.fetch_add(1, Ordering::Relaxed);
                if number >= count {
                    return Ok(());
                }
                connection.call(&request(&endpoint, number)).await?;
            }
        });
    }
    while let Some(created) = makers.join_next().await {
        let ended_early = || Err(http::CallError::Malformed("a setup task exited early"));
        created
            .unwrap_or_else(|_| ended_early())
            .map_err(describe_error)?;
    }
    Ok(())
}

/// The total number of visible messages in these queues.
async fn arrived(node: &Server, queues: &[String]) -> Result<u64, String> {
    let mut sum = 0;
    for queue in queues {
        sum += waiting(node, queue).await?;
    }
    Ok(sum)
}

/// Waits until the queues have the expected number of messages.
async fn wait_for_arrival(node: &Server, queues: &[String], expected: u64) -> Result<(), String> {
    let started = Instant::now();
    loop {
        let there = arrived(node, queues).await?;
        if there >= expected {
            return Ok(());
        }
        if started.elapsed() > ARRIVE_TIMEOUT {
            return Err(format!("{there} of {expected} deliveries arrived"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subscribe_request_contains_topic_queue_and_attribute() {
        let request = subscribe("h:1", "t", "q", ("RawMessageDelivery", "true"));
        let text = String::from_utf8(request).unwrap();
        assert!(text.contains("TopicArn=arn%3Aaws%3Asns%3Aus-east-1%3A000000000000%3At&"));
        assert!(text.contains("&Endpoint=arn%3Aaws%3Asqs%3Aus-east-1%3A000000000000%3Aq&"));
        assert!(text.ends_with("entry.1.key=RawMessageDelivery&Attributes.entry.1.value=true"));
    }
}
