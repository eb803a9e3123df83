//! The actions on a table's tags, backups and time to live.

use levada_types::limits::{
    TABLE_ARN_LEN_MAX, TABLE_NAME_LEN_MAX, TAG_KEY_LEN_MAX, TAG_VALUE_LEN_MAX,
};
use levada_wire::model::{Text, Violations, input, output, values};
use levada_wire::protocol::member::EpochTime;

use super::DynamoDbError;
use super::shape::{Shape, TABLE};
use super::tables::table_input;

pub(super) const ARN: Text = Text::new(None, 1, TABLE_ARN_LEN_MAX);
const TAG_KEY: Text = Text::new(None, 1, TAG_KEY_LEN_MAX);
const TAG_VALUE: Text = Text::new(None, 0, TAG_VALUE_LEN_MAX);
const TTL_ATTRIBUTE: Text = Text::new(None, 1, TABLE_NAME_LEN_MAX);
/// The maximum point-in-time recovery period.
const RECOVERY_DAYS_MAX: u32 = 35;

input! {
    /// A tag in a request.
    pub struct TagInput {
        /// The tag's key.
        pub key: Option<String>,
        /// The tag's value.
        pub value: Option<String>,
    }
}

output! {
    /// A tag.
    pub struct Tag {
        /// The tag's key.
        pub key: String,
        /// The tag's value.
        pub value: String,
    }
}

input! {
    /// Sets tags.
    pub struct TagResourceRequest {
        /// The table's ARN.
        pub resource_arn: Option<String>,
        /// The tags.
        pub tags: Option<Vec<TagInput>>,
    }
}

/// Validates tags to add.
pub(super) fn check_tags(violations: &mut Violations, tags: &Option<Vec<TagInput>>) {
    for (n, tag) in tags.iter().flatten().enumerate() {
        let at = |member: &str| format!("tags.{}.member.{member}", n + 1);
        violations.text(&at("key"), &tag.key, &TAG_KEY.required());
        violations.text(&at("value"), &tag.value, &TAG_VALUE.required());
    }
}

impl Shape for TagResourceRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text("resourceArn", &self.resource_arn, &ARN.required());
        violations.required("tags", &self.tags);
        check_tags(violations, &self.tags);
    }
}

input! {
    /// Removes tags.
    pub struct UntagResourceRequest {
        /// The table's ARN.
        pub resource_arn: Option<String>,
        /// The tag keys.
        pub tag_keys: Option<Vec<String>>,
    }
}

impl Shape for UntagResourceRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text("resourceArn", &self.resource_arn, &ARN.required());
        violations.required("tagKeys", &self.tag_keys);
        violations.texts("tagKeys", &self.tag_keys, 0, &TAG_KEY);
    }
}

input! {
    /// Requests a table's tags.
    pub struct ListTagsOfResourceRequest {
        /// The table's ARN.
        pub resource_arn: Option<String>,
        /// Ignored, because all tags fit in one page.
        pub next_token: Option<String>,
    }
}

impl Shape for ListTagsOfResourceRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text("resourceArn", &self.resource_arn, &ARN.required());
    }
}

output! {
    /// A table's tags.
    pub struct ListTagsOfResourceResponse {
        /// The tags, sorted by key.
        pub tags: Vec<Tag>,
    }
}

values! {
    /// The status of a feature.
    pub enum Switch {
        /// Enabled.
        Enabled = "ENABLED",
        /// Disabled.
        #[default]
        Disabled = "DISABLED",
    }
}

input! {
    /// The requested point-in-time recovery settings.
    pub struct PointInTimeRecoveryInput {
        /// Whether point-in-time recovery is enabled.
        pub point_in_time_recovery_enabled: Option<bool>,
        /// The recovery period in days.
        pub recovery_period_in_days: Option<i64>,
    }
}

input! {
    /// Updates the point-in-time recovery settings. They are only stored and reported: tables are backed up with the
    /// cluster.
    pub struct UpdateContinuousBackupsRequest {
        /// The table's name or ARN.
        pub table_name: Option<String>,
        /// The new settings.
        pub point_in_time_recovery_specification: Option<PointInTimeRecoveryInput>,
    }
}

impl Shape for UpdateContinuousBackupsRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text("tableName", &self.table_name, &TABLE.required());
        let path = "pointInTimeRecoverySpecification";
        violations.required(path, &self.point_in_time_recovery_specification);
        if let Some(recovery) = &self.point_in_time_recovery_specification {
            let enabled = format!("{path}.pointInTimeRecoveryEnabled");
            violations.required(&enabled, &recovery.point_in_time_recovery_enabled);
            let days = format!("{path}.recoveryPeriodInDays");
            violations.int(
                &days,
                recovery.recovery_period_in_days,
                1..=RECOVERY_DAYS_MAX,
            );
        }
    }
}

table_input! {
    /// Requests the point-in-time recovery settings.
    DescribeContinuousBackupsRequest;
    /// Requests the time to live settings.
    DescribeTimeToLiveRequest;
}

output! {
    /// The point-in-time recovery settings of a table.
    pub struct PointInTimeRecoveryDescription {
        /// Whether point-in-time recovery is enabled.
        pub point_in_time_recovery_status: Switch,
        /// The recovery period in days.
        pub recovery_period_in_days: Option<u32>,
        /// The earliest restorable time.
        pub earliest_restorable_date_time: Option<EpochTime>,
        /// The latest restorable time.
        pub latest_restorable_date_time: Option<EpochTime>,
    }
}

output! {
    /// The backup settings of a table.
    pub struct ContinuousBackupsDescription {
        /// Always enabled, as on AWS.
        pub continuous_backups_status: Switch,
        /// The point-in-time recovery settings.
        pub point_in_time_recovery_description: PointInTimeRecoveryDescription,
    }
}

output! {
    /// The response of the continuous backup actions.
    pub struct ContinuousBackupsResponse {
        /// The backup settings.
        pub continuous_backups_description: ContinuousBackupsDescription,
    }
}

input! {
    /// The requested time to live settings.
    pub struct TimeToLiveInput {
        /// Whether time to live is enabled.
        pub enabled: Option<bool>,
        /// The attribute's name.
        pub attribute_name: Option<String>,
    }
}

input! {
    /// Updates the time to live settings. They are only stored and reported: no items expire.
    pub struct UpdateTimeToLiveRequest {
        /// The table's name or ARN.
        pub table_name: Option<String>,
        /// The new settings.
        pub time_to_live_specification: Option<TimeToLiveInput>,
    }
}

impl Shape for UpdateTimeToLiveRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text("tableName", &self.table_name, &TABLE.required());
        let path = "timeToLiveSpecification";
        violations.required(path, &self.time_to_live_specification);
        if let Some(ttl) = &self.time_to_live_specification {
            violations.required(&format!("{path}.enabled"), &ttl.enabled);
            let name = format!("{path}.attributeName");
            violations.text(&name, &ttl.attribute_name, &TTL_ATTRIBUTE.required());
        }
    }
}

output! {
    /// The time to live settings of a table.
    pub struct TimeToLiveSpecification {
        /// Whether time to live is enabled.
        pub enabled: bool,
        /// The attribute's name.
        pub attribute_name: String,
    }
}

output! {
    /// The response of `UpdateTimeToLive`.
    pub struct UpdateTimeToLiveResponse {
        /// The new settings.
        pub time_to_live_specification: TimeToLiveSpecification,
    }
}

output! {
    /// The time to live settings of a table.
    pub struct TimeToLiveDescription {
        /// Whether time to live is enabled.
        pub time_to_live_status: Switch,
        /// The attribute's name.
        pub attribute_name: Option<String>,
    }
}

output! {
    /// The response of `DescribeTimeToLive`.
    pub struct DescribeTimeToLiveResponse {
        /// The current settings.
        pub time_to_live_description: TimeToLiveDescription,
    }
}

/// Rejects an update that conflicts with the current time to live settings.
pub fn check_time_to_live(
    has: Option<&str>,
    requested: bool,
    attribute: &str,
) -> Result<(), DynamoDbError> {
    match (has, requested) {
        (Some(_), true) => Err(DynamoDbError::validation("TimeToLive is already enabled")),
        (None, false) => Err(DynamoDbError::validation("TimeToLive is already disabled")),
        (Some(has), false) if has != attribute => Err(DynamoDbError::validation(format!(
            "TimeToLive is active on a different AttributeName: current AttributeName is {has}"
        ))),
        _ => Ok(()),
    }
}
