//! Stores and returns dashboards, which infrastructure templates declare. Nothing renders them.

use levada_broker::Document as _;
use levada_host::Failure;
use levada_types::Timestamp;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::call::{Call, fail};
use super::{page, tags};
use crate::model::Dashboard;
use crate::shapes::{
    DashboardEntry, DeleteDashboardsInput, DeleteDashboardsOutput, ErrorKind, GetDashboardInput,
    GetDashboardOutput, ListDashboardsInput, ListDashboardsOutput, PutDashboardInput,
    PutDashboardOutput,
};

const DASHBOARDS_PER_PAGE: usize = 1_000;
/// AWS's limit of widgets per dashboard.
const WIDGETS_MAX: usize = 500;
/// Limits per account. Dashboards are in the catalog, which every node holds in memory.
const DASHBOARDS_MAX: usize = 5_000;
const TOTAL_MIB_MAX: usize = 16;

/// The fields of a dashboard's body that are validated.
#[derive(Deserialize)]
struct Body {
    #[serde(default)]
    widgets: Vec<IgnoredAny>,
}

pub(super) async fn put(
    call: &Call<'_>,
    input: PutDashboardInput,
) -> Result<PutDashboardOutput, Failure> {
    let (name, body) = (&input.dashboard_name, &input.dashboard_body);
    let arn = call.dashboard_arn(name);
    call.authorize(&arn)?;
    let tags = tags::for_creation(call, &arn, input.tags)?;
    if name.contains(|c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_') {
        return fail(
            ErrorKind::InvalidParameterValue,
            "The value for field DashboardName contains invalid characters. It can only contain alphanumerics, dash (-) and underscore (_).\n",
        );
    }
    // Require an object explicitly, because Serde also reads a struct from an array.
    let is_valid = body.trim_start().starts_with('{')
        && serde_json::from_str(body).is_ok_and(|body: Body| body.widgets.len() <= WIDGETS_MAX);
    if !is_valid {
        let message = format!(
            "The field DashboardBody must be a valid JSON object with an array of at most {WIDGETS_MAX} widgets."
        );
        return fail(ErrorKind::DashboardInvalidInputError, message);
    }
    check_quota(call, name, body.len())?;
    let replace = |existing: Option<Dashboard>| {
        Ok(Some(Dashboard {
            body: body.clone(),
            updated_ms: call.host.now_ms(),
            tags: existing.map_or_else(|| tags.clone(), |existing| existing.tags),
        }))
    };
    call.update_dashboard(name, replace).await?;
    Ok(PutDashboardOutput {
        dashboard_validation_messages: Some(Vec::new()),
    })
}

fn check_quota(call: &Call<'_>, name: &str, bytes: usize) -> Result<(), Failure> {
    let (broker, own_key) = (call.host.broker(), call.dashboard_key(name));
    let mut others =
        broker
            .catalog()
            .values(Dashboard::KIND, &call.dashboard_key(""), None, usize::MAX);
    others.retain(|(key, _)| *key != own_key);
    let total = bytes + others.iter().map(|(_, row)| row.len()).sum::<usize>();
    if others.len() >= DASHBOARDS_MAX || total > TOTAL_MIB_MAX << 20 {
        let message = format!(
            "An account can store {DASHBOARDS_MAX} dashboards of {TOTAL_MIB_MAX} MiB in total. Delete some first."
        );
        return fail(ErrorKind::LimitExceeded, message);
    }
    Ok(())
}

pub(super) async fn get(
    call: &Call<'_>,
    input: GetDashboardInput,
) -> Result<GetDashboardOutput, Failure> {
    let name = input.dashboard_name;
    let arn = call.dashboard_arn(&name);
    if call.dashboard(&name).is_none() {
        call.host.broker().catch_up_catalog().await?;
    }
    call.authorize(&arn)?;
    let Some(dashboard) = call.dashboard(&name) else {
        let message = format!("Dashboard {name} does not exist");
        return fail(ErrorKind::DashboardNotFoundError, message);
    };
    Ok(GetDashboardOutput {
        dashboard_arn: Some(arn),
        dashboard_body: Some(dashboard.body),
        dashboard_name: Some(name),
    })
}

pub(super) fn list(
    call: &Call<'_>,
    input: ListDashboardsInput,
) -> Result<ListDashboardsOutput, Failure> {
    call.authorize(&call.dashboard_arn("*"))?;
    let after = page::decode(input.next_token.as_deref())?;
    let after = after.map(|name: String| call.dashboard_key(&name));
    let prefix = call.dashboard_key(&input.dashboard_name_prefix.unwrap_or_default());
    let broker = call.host.broker();
    let rows = broker.catalog().values(
        Dashboard::KIND,
        &prefix,
        after.as_deref(),
        DASHBOARDS_PER_PAGE + 1,
    );
    let entries = rows.iter().filter_map(|(key, row)| {
        let (_, name) = key.split_once('/')?;
        let dashboard: Dashboard = serde_json::from_slice(row).ok()?;
        Some(DashboardEntry {
            dashboard_name: Some(name.to_owned()),
            dashboard_arn: Some(call.dashboard_arn(name)),
            last_modified: Some(Timestamp::from_millis(dashboard.updated_ms)),
            size: dashboard.body.len().try_into().ok(),
        })
    });
    let (entries, next_token) =
        page::take(entries, DASHBOARDS_PER_PAGE, |entry| &entry.dashboard_name);
    Ok(ListDashboardsOutput {
        dashboard_entries: Some(entries),
        next_token,
    })
}

/// Deletes dashboards. Unknown names are skipped.
pub(super) async fn delete(
    call: &Call<'_>,
    input: DeleteDashboardsInput,
) -> Result<DeleteDashboardsOutput, Failure> {
    for name in &input.dashboard_names {
        call.authorize(&call.dashboard_arn(name))?;
    }
    for name in &input.dashboard_names {
        call.update_dashboard(name, |_| Ok(None)).await?;
    }
    Ok(DeleteDashboardsOutput {})
}
