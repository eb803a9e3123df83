//! Small curves of what is kept over time, drawn into the page: no script is needed to see them.

use maud::{Markup, html};
use serde_json::{Value, json};

use crate::view::View;
use crate::words::{self, list};

/// What a curve shows: three hours, a point a minute.
const SPAN_S: u64 = 3 * 3_600;
const PERIOD_S: u64 = 60;
const WIDTH: f64 = 320.0;
const HEIGHT: f64 = 56.0;

/// One value a minute, with its time in seconds since 1970, the oldest first.
type Points = Vec<(u64, f64)>;

/// How many messages of a queue have waited, and for how long; nothing, if nobody keeps that or the visitor may not know it.
pub(crate) async fn of_queue(view: &View<'_>, queue: &str) -> Markup {
    let metric = |id: &str, name: &str| {
        let dimensions = [json!({ "Name": "QueueName", "Value": queue })];
        let metric =
            json!({ "Namespace": "AWS/SQS", "MetricName": name, "Dimensions": dimensions });
        json!({ "Id": id, "MetricStat": { "Metric": metric, "Period": PERIOD_S, "Stat": "Maximum" } })
    };
    let end = view.now_ms / 1_000;
    let request = json!({
        "MetricDataQueries": [
            metric("waiting", "ApproximateNumberOfMessagesVisible"),
            metric("oldest", "ApproximateAgeOfOldestMessage"),
        ],
        "StartTime": end - SPAN_S,
        "EndTime": end,
        "ScanBy": "TimestampAscending",
    });
    let Ok(found) = view
        .call("GraniteServiceVersion20100801.GetMetricData", request)
        .await
    else {
        return html! {};
    };
    let points = |id: &str| {
        list(&found["MetricDataResults"])
            .find(|result| result["Id"] == id)
            .map(points)
            .unwrap_or_default()
    };
    html! {
        div.curves {
            (curve("Messages available", &points("waiting"), end, &|most| words::count(most as u64)))
            (curve("Age of oldest message", &points("oldest"), end, &|most| words::age((most * 1_000.0) as u64)))
        }
    }
}

fn points(result: &Value) -> Points {
    let times = list(&result["Timestamps"])
        .filter_map(Value::as_f64)
        .map(|at| at as u64);
    times
        .zip(list(&result["Values"]).filter_map(Value::as_f64))
        .collect()
}

/// Drawn from zero to the most, which is told in words. Fewer than two points are no curve.
fn curve(title: &str, points: &Points, end: u64, said: &dyn Fn(f64) -> String) -> Markup {
    let most = points.iter().map(|(_, value)| *value).fold(0.0, f64::max);
    // A queue of this morning has no three hours to show.
    let begin = points.first().map_or(end, |(at, _)| *at);
    let span_s = end.saturating_sub(begin).max(1);
    let title = format!("{title}, last {}", words::age(span_s * 1_000));
    let place = |(at, value): &(u64, f64)| {
        let x = at.saturating_sub(begin) as f64 / span_s as f64 * WIDTH;
        let y = HEIGHT - value / most.max(1.0) * (HEIGHT - 4.0) - 2.0;
        format!("{x:.1},{y:.1}")
    };
    html! {
        @if points.len() > 1 {
            figure {
                figcaption { (title) ": " b { (said(most)) } " maximum" }
                svg viewBox=(format!("0 0 {WIDTH} {HEIGHT}")) preserveAspectRatio="none" role="img" aria-label=(format!("{title}: {} maximum", said(most))) {
                    polyline points=(points.iter().map(place).collect::<Vec<_>>().join(" ")) {}
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_curve_goes_from_zero_to_the_most() {
        let drawn = |points: Points| {
            curve("Waiting", &points, SPAN_S, &|most| most.to_string()).into_string()
        };
        assert_eq!(drawn(vec![(0, 1.0)]), "");
        let drawn = drawn(vec![(0, 0.0), (SPAN_S / 2, 8.0), (SPAN_S, 4.0)]);
        assert!(
            drawn.contains("points=\"0.0,54.0 160.0,2.0 320.0,28.0\""),
            "{drawn}"
        );
        assert!(drawn.contains("<b>8</b> maximum"), "{drawn}");
    }
}
