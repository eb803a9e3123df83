//! The policy of a stream or a consumer: putting, getting, deleting.

use levada_wire::model::{input, output};

use super::constraint::RESOURCE_ARN;
use super::shape::ResponseShape;
use super::{Shape, Violations};
use crate::codec::constraint::Constraints;

input! {
    /// Attaches a policy to a stream or a consumer.
    pub struct PutResourcePolicyRequest {
        /// The ARN.
        #[serde(rename = "ResourceARN")]
        pub resource_arn: Option<String>,
        /// The policy, in JSON.
        pub policy: Option<String>,
        /// Reserved by AWS; ignored.
        pub stream_id: Option<String>,
    }
}

impl Shape for PutResourcePolicyRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.required("policy", &self.policy);
        violations.text("resourceARN", &self.resource_arn, &RESOURCE_ARN.required());
        violations.stream_id(&self.stream_id);
    }
}

input! {
    /// Requests the policy.
    pub struct GetResourcePolicyRequest {
        /// The ARN.
        #[serde(rename = "ResourceARN")]
        pub resource_arn: Option<String>,
        /// Reserved by AWS; ignored.
        pub stream_id: Option<String>,
    }
}

impl Shape for GetResourcePolicyRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text("resourceARN", &self.resource_arn, &RESOURCE_ARN.required());
        violations.stream_id(&self.stream_id);
    }
}

output! {
    /// The policy.
    pub struct GetResourcePolicyResponse {
        /// The policy in JSON.
        pub policy: String,
    }
}

impl ResponseShape for GetResourcePolicyResponse {
    fn size_hint(&self) -> usize {
        64 + self.policy.len() * 2
    }
}

input! {
    /// Deletes the policy.
    pub struct DeleteResourcePolicyRequest {
        /// The ARN.
        #[serde(rename = "ResourceARN")]
        pub resource_arn: Option<String>,
        /// Reserved by AWS; ignored.
        pub stream_id: Option<String>,
    }
}

impl Shape for DeleteResourcePolicyRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text("resourceARN", &self.resource_arn, &RESOURCE_ARN.required());
        violations.stream_id(&self.stream_id);
    }
}
