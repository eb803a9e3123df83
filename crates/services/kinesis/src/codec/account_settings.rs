//! `DescribeAccountSettings` and `UpdateAccountSettings`, which manage the minimum throughput billing commitment.

use levada_wire::model::{input, output, values};
use levada_wire::protocol::member::EpochTime;

use super::shape::ResponseShape;
use super::{Shape, Violations};

input! {
    /// Requests the account settings.
    pub struct DescribeAccountSettingsRequest {}
}

impl Shape for DescribeAccountSettingsRequest {}

input! {
    /// Updates the account settings.
    pub struct UpdateAccountSettingsRequest {
        /// The only account setting.
        pub minimum_throughput_billing_commitment: Option<CommitmentInput>,
    }
}

input! {
    /// The requested billing commitment.
    pub struct CommitmentInput {
        /// A [`CommitmentInputStatus`].
        pub status: Option<String>,
    }
}

values! {
    /// The commitment statuses that can be requested.
    pub enum CommitmentInputStatus {
        /// On.
        Enabled = "ENABLED",
        /// Off.
        #[default]
        Disabled = "DISABLED",
    }
}

impl Shape for UpdateAccountSettingsRequest {
    fn violations(&self, violations: &mut Violations) {
        let (path, commitment) = (
            "minimumThroughputBillingCommitment",
            &self.minimum_throughput_billing_commitment,
        );
        violations.required(path, commitment);
        if let Some(commitment) = commitment {
            let path = format!("{path}.status");
            violations.required(&path, &commitment.status);
            violations.one_of::<CommitmentInputStatus>(&path, &commitment.status);
        }
    }
}

values! {
    /// The status of the billing commitment.
    pub enum CommitmentStatus {
        /// On.
        Enabled = "ENABLED",
        /// Off.
        #[default]
        Disabled = "DISABLED",
        /// Enabled, and ends at the earliest allowed time.
        EnabledUntilEarliestAllowedEnd = "ENABLED_UNTIL_EARLIEST_ALLOWED_END",
    }
}

output! {
    /// The commitment.
    pub struct Commitment {
        /// The current status.
        pub status: CommitmentStatus,
        /// The start time.
        pub started_at: Option<EpochTime>,
        /// The end time.
        pub ended_at: Option<EpochTime>,
        /// The earliest time at which the commitment can end.
        pub earliest_allowed_end_at: Option<EpochTime>,
    }
}

output! {
    /// The response of both account settings actions.
    pub struct AccountSettingsResponse {
        /// The only account setting.
        pub minimum_throughput_billing_commitment: Option<Commitment>,
    }
}

impl ResponseShape for AccountSettingsResponse {}
