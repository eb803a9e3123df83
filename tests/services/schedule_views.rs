//! The admin operations that list and show schedules and pipes, and the findings that name a schedule.

use serde_json::{Value, json};

use crate::harness::{Client, SCOPE, TestResult, eventually, run, run_with, sleep_secs};
use crate::resources::{Queue, ROLE, User, items, merged, text, texts};

const DUE: &str = "at(2020-01-01T00:00:00)";
const LATER: &str = "at(2100-01-01T00:00:00)";

/// Creates or updates `GROUP/NAME`. `members` override those of the request.
async fn put(
    node: &Client,
    (method, path): (&str, &str),
    expression: &str,
    target: Value,
    members: Value,
) -> TestResult {
    let (group, name) = path.split_once('/').unwrap();
    let request = json!({
        "GroupName": group, "ScheduleExpression": expression, "FlexibleTimeWindow": {"Mode": "OFF"},
        "Target": merged(json!({"RoleArn": ROLE}), &target),
    });
    let route = format!("{method} /schedules/{name}");
    node.rest("scheduler", &route, merged(request, &members))
        .await
        .map(drop)
}

async fn view(client: &Client, operation: &str, request: Value) -> TestResult<Value> {
    let request = merged(json!({"region": "us-east-1"}), &request);
    client.admin(operation, request).await
}

/// The `GROUP/NAME` of each schedule, read in pages of two.
async fn listed(node: &Client, mut request: Value) -> TestResult<Vec<String>> {
    let mut all = Vec::new();
    request["count"] = json!(2);
    loop {
        let page = view(node, "schedules/list", request.clone()).await?;
        all.extend(paths(&page));
        if page["after"].is_null() {
            return Ok(all);
        }
        request["after"] = page["after"].clone();
    }
}

fn paths(list: &Value) -> Vec<String> {
    let path = |each: &Value| format!("{}/{}", text(&each["group"]), text(&each["name"]));
    items(&list["schedules"]).iter().map(path).collect()
}

async fn findings(node: &Client) -> TestResult<Vec<Value>> {
    Ok(items(
        &node.admin("topology/checks", json!({})).await?["findings"],
    ))
}

#[test]
fn lists_and_searches_page_through_all_groups() {
    run_with(&[("LEVADA_AUTH", "enforce")], async |node| {
        for group in ["a", "a-b"] {
            let route = format!("POST /schedule-groups/{group}");
            node.rest("scheduler", &route, json!({})).await?;
        }
        let all = "a-b/order-1 a/Reorder-1 a/order-10 a/order-2 a/z default/order-1.x";
        let target = json!({"Arn": format!("arn:aws:sqs:{SCOPE}:absent")});
        for path in all.split(' ') {
            let time = if path.contains("/order-1") {
                DUE
            } else {
                LATER
            };
            put(node, ("POST", path), time, target.clone(), json!({})).await?;
        }
        let failing = json!({"state": "failing"});
        eventually(async || Ok(listed(node, failing.clone()).await?.len() == 3)).await?;
        let arn = format!("arn:aws:scheduler:{SCOPE}:schedule/a/order-2");
        let first = "a-b/order-1 a/order-10 default/order-1.x";
        for (request, expected) in [
            (json!({}), all),
            (
                json!({"group": "a"}),
                "a/Reorder-1 a/order-10 a/order-2 a/z",
            ),
            (json!({"text": " order-1"}), first),
            (
                json!({"text": "DER-1"}),
                "a-b/order-1 a/Reorder-1 a/order-10 default/order-1.x",
            ),
            (json!({"text": "a/order-1"}), "a/order-10"),
            (json!({"text": arn}), "a/order-2"),
            (json!({"text": "ö <b>"}), ""),
            (failing, first),
            (json!({"state": "failing", "group": "a"}), "a/order-10"),
            (
                json!({"state": "failing", "text": ".X"}),
                "default/order-1.x",
            ),
        ] {
            assert_eq!(
                listed(node, request.clone()).await?.join(" "),
                expected,
                "{request}"
            );
        }
        for (search, expected) in [
            ("order-1", first),
            ("reorder", "a/Reorder-1"),
            (arn.as_str(), "a/order-2"),
            (&arn.replace("000000000000", "111122223333"), ""),
        ] {
            let found = view(node, "schedules/search", json!({"text": search})).await?;
            assert_eq!(paths(&found).join(" "), expected, "{search}");
        }

        // A user who may only list sees no more than ListSchedules returns, and only in the permitted group.
        let group = format!("arn:aws:scheduler:{SCOPE}:schedule/a/*");
        let user = User::create(node, "lister", "scheduler:ListSchedules", &group).await?;
        let page = view(&user.client, "schedules/list", json!({"group": "a"})).await?;
        let row = &page["schedules"][1];
        assert_eq!(row["name"], "order-10");
        assert!(row["expression"].is_null() && row["last_attempt"].is_null());
        for (operation, request) in [
            ("schedules/list", json!({})),
            ("schedules/list", json!({"group": "a", "text": "a-b/order"})),
            ("schedules/show", json!({"group": "a", "name": "z"})),
            ("pipes/list", json!({})),
            ("pipes/show", json!({"name": "absent"})),
        ] {
            let error = view(&user.client, operation, request).await.unwrap_err();
            assert_eq!(error.status, 403, "{operation}");
        }
        let found = view(&user.client, "schedules/search", json!({"text": "order"})).await?;
        assert!(paths(&found).is_empty());
        Ok(())
    });
}

#[test]
fn schedule_shows_its_last_result_and_has_a_finding_while_it_fails() {
    run(async |node| {
        let dead = Queue::create(node, "dead").await?;
        let target = json!({"Arn": format!("arn:aws:sqs:{SCOPE}:absent")});
        let with = |members: Value| merged(target.clone(), &members);
        let once = with(json!({"RetryPolicy": {"MaximumRetryAttempts": 0}}));
        let saved = with(json!({"DeadLetterConfig": {"Arn": dead.arn}}));
        for (path, expression, target, completion) in [
            ("default/retried", "rate(1 hour)", &target, "NONE"),
            ("default/saved", "rate(1 hour)", &saved, "NONE"),
            ("default/dropped", DUE, &once, "NONE"),
            ("default/gone", DUE, &once, "DELETE"),
        ] {
            let members = json!({"ActionAfterCompletion": completion});
            put(node, ("POST", path), expression, target.clone(), members).await?;
        }
        sleep_secs(3.0).await;
        let show = async |name: &str| view(node, "schedules/show", json!({"name": name})).await;
        for (name, outcome, times) in [
            ("retried", "failed", 5),
            ("saved", "dead-lettered", 5),
            ("dropped", "dropped", 0),
        ] {
            let (shown, expected) = (show(name).await?, json!(["failing", outcome, times]));
            let (last, next) = (&shown["last_attempt"], items(&shown["next_times_ms"]));
            assert_eq!(
                json!([shown["state"], last["outcome"], next.len()]),
                expected
            );
            assert!(text(&last["error"]).contains("does not exist"), "{shown}");
            let gap = |pair: &[Value]| pair[1].as_u64().unwrap() - pair[0].as_u64().unwrap();
            assert!(next.windows(2).all(|pair| gap(pair) == 3_600_000));
        }
        let problems = async || {
            let mut found = findings(node).await?;
            found.retain(|finding| finding["resource"]["kind"] != "queue");
            let mut summaries = texts(&found, "summary");
            summaries.sort();
            TestResult::Ok(summaries)
        };
        let about = |name: &str| format!("schedule {name} cannot deliver to queue absent");
        assert_eq!(
            problems().await?,
            ["dropped", "gone", "retried", "saved"].map(about)
        );

        let disabled = json!({"State": "DISABLED"});
        put(
            node,
            ("PUT", "default/saved"),
            "rate(1 hour)",
            saved,
            disabled,
        )
        .await?;
        node.rest("scheduler", "DELETE /schedules/dropped", Value::Null)
            .await?;
        Queue::create(node, "absent").await?.take(1).await?;
        sleep_secs(1.0).await;
        assert_eq!(problems().await?, [about("gone")]);
        for (name, expected) in [
            ("retried", ["enabled", "delivered"]),
            ("saved", ["disabled", "dead-lettered"]),
        ] {
            let shown = show(name).await?;
            assert_eq!(
                json!([shown["state"], shown["last_attempt"]["outcome"]]),
                json!(expected)
            );
        }

        // Beyond 20 failing schedules, one finding counts the others.
        let missing = json!({"Arn": format!("arn:aws:sqs:{SCOPE}:missing")});
        for number in 0..27 {
            let path = format!("default/many-{number}");
            put(node, ("POST", &path), DUE, missing.clone(), json!({})).await?;
        }
        sleep_secs(2.0).await;
        let found = findings(node).await?;
        let group = found
            .iter()
            .filter(|finding| finding["resource"]["kind"] == "schedule");
        let details = Vec::from_iter(group.map(|finding| text(&finding["detail"])));
        assert!(
            matches!(&details[..], [only] if only.contains("not named here: 7.")),
            "{details:?}"
        );
        Ok(())
    });
}
