//! Log groups.

use serde::Deserialize;
use serde_json::json;

use super::PAGE_SIZE;
use crate::api::LOGS;
use crate::documents::PageError;
use crate::view::View;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Groups {
    pub(crate) log_groups: Vec<Group>,
    pub(crate) next_token: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Group {
    pub(crate) log_group_name: String,
    pub(crate) creation_time: u64,
    pub(crate) retention_in_days: Option<u64>,
}

pub(crate) async fn list(
    view: &View<'_>,
    prefix: Option<&str>,
    token: Option<&str>,
) -> Result<Groups, PageError> {
    LOGS.call(
        view,
        "DescribeLogGroups",
        json!({ "logGroupNamePrefix": prefix, "nextToken": token, "limit": PAGE_SIZE }),
    )
    .await
}

pub(crate) async fn describe(view: &View<'_>, name: &str) -> Result<Group, PageError> {
    let groups = list(view, Some(name), None).await?.log_groups;
    let group = groups
        .into_iter()
        .find(|group| group.log_group_name == name);
    group.ok_or_else(|| PageError {
        status: 404,
        why: format!("the log group {name} does not exist"),
    })
}
