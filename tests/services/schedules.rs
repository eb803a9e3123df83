//! Schedules of EventBridge Scheduler, and scheduled rules of EventBridge.

use serde_json::json;

use crate::harness::{eventually, run, sleep_secs};
use crate::resources::{Queue, ROLE, items, merged};

#[test]
fn an_update_moves_or_enables_a_schedule_but_does_not_repeat_it() {
    run(async |node| {
        let queue = Queue::create(node, "reminders").await?;
        let schedule = |time: &str, input: &str| {
            let target = json!({"Arn": queue.arn, "RoleArn": ROLE, "Input": input});
            json!({"ScheduleExpression": format!("at(2030-01-01T{time})"), "FlexibleTimeWindow": {"Mode": "OFF"}, "Target": target})
        };
        let (disabled, moved) = (
            schedule("00:00:00", "disabled"),
            schedule("00:00:05", "moved"),
        );
        node.rest(
            "scheduler",
            "POST /schedules/disabled",
            merged(disabled.clone(), &json!({"State": "DISABLED"})),
        )
        .await?;
        node.rest(
            "scheduler",
            "POST /schedules/moved",
            schedule("01:00:00", "moved"),
        )
        .await?;
        node.rest("scheduler", "PUT /schedules/moved", moved.clone())
            .await?;
        assert_eq!(queue.take_bodies(1).await?, ["moved"]);
        node.rest("scheduler", "PUT /schedules/disabled", disabled)
            .await?;
        assert_eq!(queue.take_bodies(1).await?, ["disabled"]);

        node.rest(
            "scheduler",
            "PUT /schedules/moved",
            merged(moved, &json!({"Description": "completed"})),
        )
        .await?;
        let largest_input = "x".repeat(262_144);
        node.rest(
            "scheduler",
            "POST /schedules/large",
            schedule("00:01:00", &largest_input),
        )
        .await?;
        assert_eq!(queue.take_bodies(1).await?, [largest_input]);
        Ok(())
    });
}

#[test]
fn a_scheduled_rule_pauses_while_its_account_is_full() {
    run(async |node| {
        let (target, filler) = (
            Queue::create(node, "ticks").await?,
            Queue::create(node, "filler").await?,
        );
        node.admin(
            "quotas/set",
            json!({"account": "000000000000", "limits": {"stored_bytes": 1_000}}),
        )
        .await?;
        let body = "x".repeat(2_000);
        eventually(async || {
            Ok(filler
                .send(&body)
                .await
                .is_err_and(|error| error.body.contains("raise the quota")))
        })
        .await?;
        let rule = node
            .events(
                "PutRule",
                json!({"Name": "tick", "ScheduleExpression": "cron(* * * * ? *)"}),
            )
            .await?;
        node.events(
            "PutTargets",
            json!({"Rule": "tick", "Targets": [{"Id": "1", "Arn": target.arn}]}),
        )
        .await?;
        sleep_secs(90.0).await;
        let topology = node
            .admin("topology/graph", json!({"focus": rule["RuleArn"]}))
            .await?;
        let edges = items(&topology["graph"]["edges"]);
        let edge = edges
            .iter()
            .find(|edge| edge["from"] == rule["RuleArn"])
            .unwrap();
        assert!(
            edge["error"].to_string().contains("The schedule is paused"),
            "{edge}"
        );
        target.assert_nothing_visible().await?;
        filler.call("PurgeQueue", json!({})).await?;
        target.take(1).await.map(drop)
    });
}
