//! The quota errors of each service. SDKs retry every combination of code and status that [`QuotaExceeded`] uses.

use std::fmt;
use std::time::Duration;

use levada_admin_model::quotas::Quota;
use levada_broker::RouteError;
use levada_types::AccountId;
use levada_wire::AwsError;

/// A request was rejected because of a quota. The message omits the limit, because the caller may be another account.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuotaExceeded {
    /// The account whose quota is exhausted.
    pub account: AccountId,
    /// The exhausted quota.
    pub quota: Quota,
    /// For a rate, the time until requests are accepted again.
    pub retry_after: Duration,
}

impl fmt::Display for QuotaExceeded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Rate exceeded: account {} has reached its {} quota. ",
            self.account,
            self.quota.name()
        )?;
        match self.quota {
            Quota::StoredBytes | Quota::MetadataBytes => f.write_str("Delete stored data")?,
            Quota::Connections => f.write_str("Close unused connections")?,
            Quota::RequestsPerSecond | Quota::BytesPerSecond => {
                write!(f, "Retry in {} s", self.retry_after.as_secs_f64().ceil())?;
            }
        }
        f.write_str(", or ask the operator to raise the quota.")
    }
}

impl QuotaExceeded {
    /// The error for an action of the service with this signing name.
    pub fn error(self, service: &str, action: &str) -> AwsError {
        let plain = |code: &'static str, status: u16| (code, code, status);
        let (json_type, query_code, status) = match (service, action) {
            ("sqs", _) => (
                "com.amazonaws.sqs#RequestThrottled",
                "RequestThrottled",
                403,
            ),
            ("kinesis", "GetRecords" | "GetShardIterator" | "PutRecord" | "PutRecords") => {
                plain("ProvisionedThroughputExceededException", 400)
            }
            ("kinesis", _) => plain("LimitExceededException", 400),
            ("dynamodb", _) if action.contains("Item") || matches!(action, "Query" | "Scan") => (
                "com.amazonaws.dynamodb.v20120810#ProvisionedThroughputExceededException",
                "ProvisionedThroughputExceededException",
                400,
            ),
            ("firehose", "PutRecord" | "PutRecordBatch") => {
                plain("ServiceUnavailableException", 503)
            }
            ("lambda", _) => plain("TooManyRequestsException", 429),
            // AWS returns this code with status 400, which SDKs do not retry.
            ("kinesisvideo", _) => plain("ClientLimitExceededException", 503),
            ("tagging", _) => plain("ThrottledException", 400),
            _ => {
                let error = AwsError::throttling();
                (error.json_type, error.query_code, error.status)
            }
        };
        AwsError {
            is_account_quota: true,
            ..AwsError::sender(json_type, query_code, status, self.to_string().into())
        }
    }
}

/// The error with which a service reports that an account has too many resources. Unlike throttling, it is not temporary.
pub(crate) fn metadata_quota_error(account: AccountId, service: &str, action: &str) -> AwsError {
    let (code, status) = match (service, action) {
        ("sqs", _) => ("OverLimit", 403),
        ("sns", "Subscribe" | "SetSubscriptionAttributes") => ("SubscriptionLimitExceeded", 403),
        ("sns", _) => ("TopicLimitExceeded", 403),
        ("iam", _) => ("LimitExceeded", 409),
        ("monitoring", _) => ("LimitExceeded", 400),
        ("glue", _) => ("ResourceNumberLimitExceededException", 400),
        ("kinesisvideo", _) => ("AccountStreamLimitExceededException", 400),
        ("lambda", _) => ("CodeStorageExceededException", 400),
        ("pipes" | "scheduler", _) => ("ServiceQuotaExceededException", 402),
        ("ssm", _) => ("ParameterLimitExceeded", 400),
        (_, "CreateBucket") => ("TooManyBuckets", 400),
        _ => ("LimitExceededException", 400),
    };
    AwsError::sender(
        code,
        code,
        status,
        RouteError::MetadataQuota(account).to_string().into(),
    )
}
