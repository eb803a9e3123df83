//! Dispatches requests to their handlers. Each handler authorizes the caller first.

mod alarms;
mod call;
mod dashboards;
mod get_metric_data;
mod history;
mod metrics;
mod page;
mod put_alarm;
mod put_metric_data;
mod queries;
mod tags;

pub(crate) use call::Call;

use levada_host::Failure;
use levada_wire::AwsError;

use crate::shapes::{Request, Response};

/// Substrings of the names of unsupported actions, each with the reason or an alternative.
#[rustfmt::skip]
const UNSUPPORTED: [(&str, &str); 11] = [
    ("AlarmContributors", "an alarm evaluates a single series"),
    ("AlarmMuteRule", "use DisableAlarmActions, or a composite alarm with a suppressor"),
    ("AnomalyDetector", "use an alarm with a static Threshold"),
    ("Dataset", "Levada does not implement datasets"),
    ("InsightRule", "Levada does not implement CloudWatch Logs"),
    ("LogAlarm", "Levada does not implement CloudWatch Logs"),
    ("MetricStream", "scrape /metrics with Prometheus"),
    ("MetricsConfiguration", "built-in metrics are always enabled"),
    ("OTel", "Levada does not ingest OpenTelemetry data"),
    ("QueryDefinition", "pass the queries to GetMetricData"),
    ("WidgetImage", "use GetMetricData and render the values"),
];

pub(crate) fn unknown_action(name: &str) -> AwsError {
    let message = match UNSUPPORTED.iter().find(|(part, _)| name.contains(part)) {
        Some((_, advice)) => format!("{name} is not supported: {advice}.").into(),
        None => AwsError::invalid_action(name).message,
    };
    AwsError {
        message,
        ..AwsError::unknown_operation()
    }
}

pub(crate) async fn dispatch(call: &Call<'_>, request: Request) -> Result<Response, Failure> {
    call.caller.set_request_tags(tags::in_request(&request));
    macro_rules! handle {
        ($($action:ident($input:ident) => $output:expr,)*) => {
            match request { $(Request::$action($input) => $output.map(Response::$action),)* }
        };
    }
    handle! {
        DeleteAlarms(input) => alarms::delete(call, &input.alarm_names).await,
        DeleteDashboards(input) => dashboards::delete(call, input).await,
        DescribeAlarmHistory(input) => history::describe(call, input).await,
        DescribeAlarms(input) => alarms::describe(call, &input),
        DescribeAlarmsForMetric(input) => alarms::describe_for_metric(call, input),
        DisableAlarmActions(input) => alarms::set_actions_enabled(call, &input.alarm_names, false).await,
        EnableAlarmActions(input) => alarms::set_actions_enabled(call, &input.alarm_names, true).await,
        GetDashboard(input) => dashboards::get(call, input).await,
        GetMetricData(input) => get_metric_data::get(call, input).await,
        GetMetricStatistics(input) => metrics::get_statistics(call, input).await,
        ListDashboards(input) => dashboards::list(call, input),
        ListMetrics(input) => metrics::list(call, input).await,
        ListTagsForResource(input) => tags::list(call, &input),
        PutCompositeAlarm(input) => put_alarm::put_composite(call, input).await,
        PutDashboard(input) => dashboards::put(call, input).await,
        PutMetricAlarm(input) => put_alarm::put_metric(call, input).await,
        PutMetricData(input) => put_metric_data::put(call, input).await,
        SetAlarmState(input) => alarms::set_state(call, input).await,
        TagResource(input) => tags::add(call, input).await,
        UntagResource(input) => tags::remove(call, input).await,
    }
}
