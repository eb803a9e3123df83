//! Time to live: which items expire, and what indexes and streams see.

use serde_json::{Value, json};

use crate::harness::{Node, TestResult, eventually, run, sleep_secs};
use crate::resources::{Queue, ROLE, Stream, document, from_base64, items, text};
use crate::table_streams::{create_table, read, tables};

const YEAR_SECS: u64 = 365 * 86_400;

async fn set_ttl(node: &Node, table: &str, is_enabled: bool) -> TestResult {
    let input =
        json!({"TimeToLiveSpecification": {"Enabled": is_enabled, "AttributeName": "ends"}});
    tables(node, "UpdateTimeToLive", table, input)
        .await
        .map(drop)
}

fn item(id: &str, ends: Value) -> Value {
    json!({"Item": {"id": {"S": id}, "ends": ends}})
}

fn number(secs: impl ToString) -> Value {
    json!({"N": secs.to_string()})
}

/// The sorted IDs that a scan returns.
async fn ids(node: &Node, table: &str, input: Value) -> TestResult<String> {
    let found = items(&tables(node, "Scan", table, input).await?["Items"]);
    let mut ids = Vec::from_iter(found.iter().map(|item| text(&item["id"]["S"])));
    ids.sort();
    Ok(ids.join(" "))
}

#[test]
fn only_a_number_of_seconds_within_the_last_five_years_expires() {
    run(async |node| {
        let now = node.now_ms() / 1_000;
        let put = |table, id, ends| tables(node, "PutItem", table, item(id, ends));
        for table in ["sessions", "plain"] {
            create_table(node, table).await?;
        }
        put("plain", "past", number(now - 1)).await?;
        for (id, ends) in [
            ("past", number(now - 1)),
            ("fraction", number(format!("{now}.5"))),
            ("old", number(now - 4 * YEAR_SECS)),
            ("soon", number(now + 60)),
            ("extended", number(now + 60)),
            ("ancient", number(now - 6 * YEAR_SECS)),
            ("millis", number(now * 1_000)),
            ("negative", number(-1)),
            ("set", json!({"NS": [(now - 1).to_string()]})),
            ("text", json!({"S": (now - 1).to_string()})),
        ] {
            put("sessions", id, ends).await?;
        }
        set_ttl(node, "sessions", true).await?;
        sleep_secs(20.0).await;
        put("sessions", "extended", number(now + 3_600)).await?;
        sleep_secs(20.0).await;
        let retained = "ancient extended millis negative set text";
        assert_eq!(
            ids(node, "sessions", json!({})).await?,
            retained.replace("set", "set soon")
        );
        // The table is not written in the meantime.
        sleep_secs(30.0).await;
        for input in [json!({}), json!({"IndexName": "all"})] {
            assert_eq!(ids(node, "sessions", input).await?, retained);
        }
        put("sessions", "past", number(now)).await?;
        eventually(async || Ok(ids(node, "sessions", json!({})).await? == retained)).await?;

        set_ttl(node, "sessions", false).await?;
        put("sessions", "past", number(now)).await?;
        sleep_secs(20.0).await;
        assert!(ids(node, "sessions", json!({})).await?.contains("past"));
        assert_eq!(ids(node, "plain", json!({})).await?, "past");
        Ok(())
    });
}

#[test]
fn items_that_are_renewed_during_a_scan_survive_it() {
    run(async |node| {
        create_table(node, "sessions").await?;
        let now = node.now_ms() / 1_000;
        let write = |ids: &[usize], ends| {
            let put = |id: &usize| json!({"PutRequest": item(&id.to_string(), number(ends))});
            let requests = Vec::from_iter(ids.iter().map(put));
            tables(
                node,
                "BatchWriteItem",
                "sessions",
                json!({"RequestItems": {"sessions": requests}}),
            )
        };
        let count = async || {
            let page = tables(node, "DescribeTable", "sessions", json!({})).await?;
            TestResult::Ok(page["Table"]["ItemCount"].as_u64().unwrap())
        };
        let all = Vec::from_iter(0..1_100);
        for ids in all.chunks(25) {
            write(ids, now).await?;
        }
        set_ttl(node, "sessions", true).await?;
        while count().await? == 1_100 {
            sleep_secs(0.001).await;
        }
        write(&all[..25], now + 3_600).await?;
        let pending = count().await?;
        assert!(
            pending > 500,
            "the renewal must precede most deletes of the first page: {pending}"
        );
        sleep_secs(20.0).await;
        assert_eq!(count().await?, 25);
        Ok(())
    });
}

#[test]
fn every_reader_of_the_stream_sees_the_service_as_the_user() {
    run(async |node| {
        let arn = create_table(node, "sessions").await?["LatestStreamArn"].take();
        let (queue, copies) = (
            Queue::create(node, "out").await?,
            Stream::create(node, "copies").await?,
        );
        tables(
            node,
            "EnableKinesisStreamingDestination",
            "sessions",
            json!({"StreamArn": copies.arn}),
        )
        .await?;
        let source = json!({"DynamoDBStreamParameters": {"StartingPosition": "TRIM_HORIZON"}});
        let pipe = json!({"Source": arn, "SourceParameters": source, "Target": queue.arn, "RoleArn": ROLE});
        node.rest("pipes", "POST /v1/pipes/changes", pipe).await?;
        set_ttl(node, "sessions", true).await?;
        let now = node.now_ms() / 1_000;
        tables(node, "PutItem", "sessions", item("a", number(now + 3_600))).await?;
        tables(
            node,
            "DeleteItem",
            "sessions",
            json!({"Key": {"id": {"S": "a"}}}),
        )
        .await?;
        tables(node, "PutItem", "sessions", item("a", number(now))).await?;

        let check = |events: Vec<Value>, identity: Value| {
            let actual = events
                .iter()
                .map(|event| json!([event["eventName"], event["userIdentity"]]));
            let expected = json!([
                ["INSERT", null],
                ["REMOVE", null],
                ["INSERT", null],
                ["REMOVE", identity]
            ]);
            assert_eq!(Value::from_iter(actual), expected);
        };
        let in_events = json!({"type": "Service", "principalId": "dynamodb.amazonaws.com"});
        let piped = queue.take(4).await?;
        check(
            piped
                .iter()
                .map(|message| document(&message["Body"]))
                .collect(),
            in_events.clone(),
        );
        eventually(async || Ok(copies.read_all().await?.len() == 4)).await?;
        let copied = copies.read_all().await?;
        check(
            copied
                .iter()
                .map(|record| document(&from_base64(&record["Data"]).into()))
                .collect(),
            in_events,
        );
        let in_api = json!({"Type": "Service", "PrincipalId": "dynamodb.amazonaws.com"});
        check(read(node, &arn, "TRIM_HORIZON", json!({})).await?, in_api);
        Ok(())
    });
}
