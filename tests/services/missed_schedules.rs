//! Schedules and scheduled rules after an outage. Time jumps, as it does for a node that was suspended.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::{Node, SCOPE, TestResult, eventually, run, sleep_secs};
use crate::resources::{Queue, ROLE, document, merged, text};

const EVERY_MINUTE: &str = "cron(* * * * ? *)";

/// Creates a schedule, or a rule with a target, and returns the queue to which it sends.
async fn create(node: &Node, is_rule: bool, name: &str, settings: Value) -> TestResult<Queue> {
    let queue = Queue::create(node, &format!("{name}-{is_rule}")).await?;
    let target = merged(json!({"Arn": queue.arn}), &settings);
    if is_rule {
        let targets = [merged(target, &json!({"Id": name}))];
        node.events(
            "PutRule",
            json!({"Name": name, "ScheduleExpression": EVERY_MINUTE}),
        )
        .await?;
        node.events("PutTargets", json!({"Rule": name, "Targets": targets}))
            .await?;
    } else {
        let request = json!({
            "ScheduleExpression": EVERY_MINUTE, "ScheduleExpressionTimezone": "Europe/Paris",
            "FlexibleTimeWindow": {"Mode": "OFF"}, "Target": merged(target, &json!({"RoleArn": ROLE})),
        });
        node.rest("scheduler", &format!("POST /schedules/{name}"), request)
            .await?;
    }
    Ok(queue)
}

fn age(secs: u32) -> Value {
    json!({"RetryPolicy": {"MaximumEventAgeInSeconds": secs}})
}

/// The minutes since the start of the test for which the queue has an event. It must have exactly `count`.
async fn minutes(queue: &Queue, count: usize) -> TestResult<Vec<u32>> {
    let minute = |body: String| {
        let time = text(&document(&body.into())["time"]);
        time[11..13].parse::<u32>().unwrap() * 60 + time[14..16].parse::<u32>().unwrap()
    };
    let mut minutes = Vec::from_iter(queue.take_bodies(count).await?.into_iter().map(minute));
    minutes.sort_unstable();
    Ok(minutes)
}

async fn dropped(node: &Node, resource: &str) -> TestResult<u32> {
    let labels = format!("{SCOPE}:{resource}\",reason=\"expired\"}} ");
    let page = text(&node.get("/metrics").await?);
    let count = page.lines().find_map(|line| line.split_once(&labels));
    Ok(count.map_or(0, |(_, count)| count.parse().unwrap()))
}

/// Starts an outage 10 seconds into the test, and ends it 10 seconds into a later minute.
async fn outage(node: &Node, minutes: u64) {
    sleep_secs(10.0 - (node.now_ms() % 60_000) as f64 / 1_000.0).await;
    tokio::time::advance(Duration::from_secs(60 * minutes)).await;
    sleep_secs(10.0).await;
}

#[test]
fn missed_occurrences_fire_within_the_maximum_age_and_the_rest_are_counted_or_dead_lettered() {
    run(async |node| {
        sleep_secs(2.0).await;
        let mut queues = Vec::new();
        for is_rule in [false, true] {
            let dead = Queue::create(node, &format!("dead-{is_rule}")).await?;
            let saved = merged(age(120), &json!({"DeadLetterConfig": {"Arn": dead.arn}}));
            queues.push([
                create(node, is_rule, "default", json!({})).await?,
                create(node, is_rule, "short", age(120)).await?,
                create(node, is_rule, "saved", saved).await?,
                dead,
            ]);
        }
        // A second target with a shorter age than the first.
        let second = Queue::create(node, "second").await?;
        let targets = [merged(json!({"Id": "second", "Arn": second.arn}), &age(60))];
        node.events("PutTargets", json!({"Rule": "default", "Targets": targets}))
            .await?;
        outage(node, 9).await;
        assert_eq!(minutes(&second, 1).await?, [9]);
        for [default, short, saved, dead] in &queues {
            assert_eq!(minutes(default, 9).await?, Vec::from_iter(1..=9));
            assert_eq!(minutes(short, 2).await?, [8, 9]);
            assert_eq!(minutes(saved, 2).await?, [8, 9]);
            assert_eq!(minutes(dead, 7).await?, Vec::from_iter(1..=7));
        }
        for (resource, count) in [
            ("schedule-group/default", 7),
            ("rule/short", 7),
            ("rule/default", 8),
            ("rule/saved", 0),
        ] {
            assert_eq!(dropped(node, resource).await?, count, "{resource}");
        }
        Ok(())
    });
}

#[test]
fn a_long_outage_is_counted_exactly() {
    run(async |node| {
        sleep_secs(2.0).await;
        let queues = [
            (
                create(node, false, "short", age(60)).await?,
                "schedule-group/default",
            ),
            (create(node, true, "short", age(60)).await?, "rule/short"),
        ];
        outage(node, 1_200).await;
        for (queue, resource) in queues {
            eventually(async || Ok(dropped(node, resource).await? == 1_199)).await?;
            assert_eq!(minutes(&queue, 1).await?, [1_200]);
        }
        Ok(())
    });
}
