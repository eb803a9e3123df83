//! Finds or creates the streams and delivery streams that a query writes to.

use std::time::Duration;

use levada_client::{Client, Error, JsonService};
use levada_types::boxed;
use serde_json::json;
use tokio::time::sleep;

use crate::names::Named;
use crate::tokens::{Kind, Token, tokens, unquote};

/// How often a new stream is polled until it is ready.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The destination of an `INSERT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sink {
    Stream,
    Delivery,
}

/// Finds the destination with this name, or creates a stream. Returns `None` if it is missing and must not be created.
#[boxed(?Send)]
pub(crate) async fn find(
    broker: &Client,
    name: &str,
    creates_streams: bool,
) -> Result<Option<Sink>, Error> {
    let of_stream = json!({"StreamName": name});
    match broker
        .json(JsonService::Kinesis, "DescribeStreamSummary", &of_stream)
        .await
    {
        Err(error) if error.is_missing() => {}
        found => return found.map(|_| Some(Sink::Stream)),
    }
    let of_delivery = json!({"DeliveryStreamName": name});
    match broker
        .json(
            JsonService::Firehose,
            "DescribeDeliveryStream",
            &of_delivery,
        )
        .await
    {
        Ok(_) => return Ok(Some(Sink::Delivery)),
        // Some brokers do not support delivery streams.
        Err(_) if !creates_streams => return Ok(None),
        Err(_) => {}
    }
    let new = json!({"StreamName": name, "StreamModeDetails": {"StreamMode": "ON_DEMAND"}});
    broker
        .json(JsonService::Kinesis, "CreateStream", &new)
        .await?;
    loop {
        let known = broker
            .json(JsonService::Kinesis, "DescribeStreamSummary", &of_stream)
            .await?;
        if known["StreamDescriptionSummary"]["StreamStatus"] == "ACTIVE" {
            return Ok(Some(Sink::Stream));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// The byte range of the query after `INSERT INTO name`, and the column list that precedes it.
pub(crate) fn query(statement: &str, sink: &Named) -> (std::ops::Range<usize>, Vec<String>) {
    let all = tokens(statement);
    let mut behind = &all[all.partition_point(|token| token.at < sink.end)..];
    let mut columns = Vec::new();
    // (SELECT ...) is no list of columns.
    let is_query = |token: &Token<'_>| {
        ["SELECT", "WITH", "VALUES"]
            .iter()
            .any(|word| token.is(word))
    };
    if let [open, first, ..] = behind
        && open.is_symbol('(')
        && !is_query(first)
    {
        let end = behind
            .iter()
            .position(|token| token.is_symbol(')'))
            .unwrap_or(behind.len() - 1);
        let names = behind[..end]
            .iter()
            .filter(|token| matches!(token.kind, Kind::Word | Kind::Quoted));
        columns = names.map(|token| unquote(token.text)).collect();
        behind = &behind[end + 1..];
    }
    let begin = behind.first().map_or(statement.len(), |token| token.at);
    // Of several in a statement set, each ends with a semicolon.
    let end = behind
        .iter()
        .find(|token| token.is_symbol(';'))
        .map_or(statement.len(), |token| token.at);
    (begin..end, columns)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::names::{Use, names};

    #[test]
    fn query_follows_sink_name() {
        for (sql, expected) in [
            ("INSERT INTO a SELECT 1", "SELECT 1 []"),
            ("INSERT INTO a (SELECT 1)", "(SELECT 1) []"),
            (
                "INSERT INTO a (x, `y z`) SELECT 1, 2 ",
                "SELECT 1, 2  [x, y z]",
            ),
            (
                "EXECUTE STATEMENT SET BEGIN INSERT INTO a SELECT ';'; INSERT INTO b SELECT 1; END",
                "SELECT ';' []",
            ),
            ("INSERT INTO a", " []"),
        ] {
            let named = names(sql);
            let sink = named.iter().find(|named| named.how == Use::Write).unwrap();
            let (range, columns) = query(sql, sink);
            assert_eq!(
                format!("{} [{}]", &sql[range], columns.join(", ")),
                expected
            );
        }
    }
}
