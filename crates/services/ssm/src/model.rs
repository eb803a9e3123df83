//! The stored parameters. As on AWS, `name` and `/name` are the same parameter.

use levada_broker::{Broker, Document, RouteError, decode_row};
use levada_host::Caller;
use levada_host::tags::Tags;
use levada_wire::AwsError;
use serde::{Deserialize, Serialize};

use crate::shapes::{ParameterTier, ParameterType};

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ParameterRow {
    /// The parameter's name, as specified at creation.
    pub(crate) name: String,
    pub(crate) kind: ParameterType,
    pub(crate) tier: ParameterTier,
    pub(crate) description: Option<String>,
    pub(crate) allowed_pattern: Option<String>,
    pub(crate) modified_by: String,
    /// The retained versions, oldest first.
    pub(crate) versions: Vec<Version>,
    pub(crate) tags: Tags,
}

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Version {
    pub(crate) number: i64,
    pub(crate) value: String,
    pub(crate) created_ms: u64,
}

impl Document for ParameterRow {
    const KIND: &'static str = "ssm/parameter";
}

/// The only supported `DataType`.
pub(crate) const DATA_TYPE: &str = "text";

/// A name without its leading slash.
pub(crate) fn relative_name(name: &str) -> &str {
    name.strip_prefix('/').unwrap_or(name)
}

pub(crate) fn row_name(caller: &Caller, name: &str) -> String {
    format!(
        "{}/{}/{}",
        caller.account,
        caller.region,
        relative_name(name)
    )
}

pub(crate) fn arn(caller: &Caller, name: &str) -> String {
    caller.regional_arn("ssm", &format!("parameter/{}", relative_name(name)))
}

/// The parameters of the caller's account and region whose names follow `after`, in order.
pub(crate) fn list(
    broker: &Broker,
    caller: &Caller,
    after: Option<&str>,
) -> impl Iterator<Item = Result<ParameterRow, AwsError>> {
    let after = after.map(|name| row_name(caller, name));
    broker
        .catalog()
        .scan_values(ParameterRow::KIND, &row_name(caller, ""), after)
        .map(|(name, row)| decode_row(ParameterRow::KIND, &name, &row).map_err(unreadable))
}

pub(crate) fn unreadable(error: RouteError) -> AwsError {
    AwsError {
        message: error.to_string().into(),
        ..AwsError::internal_failure()
    }
}
