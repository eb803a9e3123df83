//! `PutEvents` to a queue against a raw SNS publish. A message counts when a consumer has received and deleted it.

use serde_json::{Value, json};

use super::ratio::Ratio;
use super::table::Measurement;
use super::throughput::median;
use super::{Bench, create as create_queue, delete, topics};
use crate::http::{self, Api, Connection};
use crate::load::{Plan, steady};
use crate::template::queue_arn;

/// The target, as a fraction of the `Publish` rate.
const TARGET: f64 = 0.70;
const RULE_COUNTS: [usize; 2] = [1, 300];
const RECEIVERS: usize = 16;
/// Messages that have been sent but not received.
const WINDOW: usize = 1_000;

pub(super) async fn events(bench: &mut Bench) -> Result<(), String> {
    let node = [bench.node("events").await?];
    let endpoint = &node[0].http;
    for rules in RULE_COUNTS {
        let (mut publishes, mut puts) = (Vec::new(), Vec::new());
        for round in 0..(if bench.quick { 3 } else { 6 }) {
            for (api, reports) in [(Api::Sns, &mut publishes), (Api::Events, &mut puts)] {
                let name = format!("{}-{rules}-{round}", api.scope());
                create_queue(&node[0], &name).await?;
                if api == Api::Sns {
                    topics::create(endpoint, &name).await?;
                    topics::subscribe_raw(endpoint, &name, &name).await?;
                } else {
                    create(endpoint, &name, rules).await?;
                }
                let plan = Plan {
                    api,
                    receivers: RECEIVERS,
                    window: WINDOW,
                    ..bench.plan(&name, &node, &name)
                };
                reports.push(steady::run(&plan).await);
                delete(&node[0], &name).await?;
            }
        }
        let ratio = Ratio::of_rates(&puts, &publishes);
        let (puts, publishes) = (median(puts), median(publishes));
        bench.table.measurement(Measurement {
            name: format!("one node, PutEvents + receive + delete, rules: {rules}"),
            measured: format!(
                "{:.0} events/s ({ratio} of raw Publish's {:.0})",
                puts.messages_per_s, publishes.messages_per_s
            ),
            target: format!("{:.0} % of raw Publish", 100.0 * TARGET),
            met: Some(ratio.mean >= TARGET),
            ratio: None,
        });
        bench.table.load(publishes);
        bench.table.load(puts);
    }
    Ok(())
}

/// Creates a bus whose rules target the queue of the same name. All rules match the load's source, but only one its detail.
pub(crate) async fn create(endpoint: &str, name: &str, rules: usize) -> Result<(), String> {
    let mut connection = Connection::open(endpoint)
        .await
        .map_err(|error| error.to_string())?;
    let mut requests: Vec<(&str, Value)> = vec![("CreateEventBus", json!({"Name": name}))];
    for number in 0..rules {
        let condition = match number % 3 {
            0 => json!({"tenant": [format!("t{number}")]}),
            1 => json!({"tenant": [{"prefix": format!("t{number}-")}]}),
            _ => json!({"total": [{"numeric": [">", number]}]}),
        };
        let (rule, pattern) = (
            format!("rule-{number}"),
            json!({"source": ["bench"], "detail": condition}),
        );
        requests.push((
            "PutRule",
            json!({"EventBusName": name, "Name": rule, "EventPattern": pattern.to_string()}),
        ));
        requests.push(("PutTargets", json!({"EventBusName": name, "Rule": rule, "Targets": [{"Id": "queue", "Arn": queue_arn(name)}]})));
    }
    for (action, input) in requests {
        let request = http::request(endpoint, Api::Events, action, &input.to_string());
        connection
            .call(&request)
            .await
            .map_err(|error| format!("{action}: {error}"))?;
    }
    Ok(())
}
