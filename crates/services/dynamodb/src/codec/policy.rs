//! The policy that is attached to a table.

use levada_wire::model::{Text, Violations, input, output};

use super::shape::{Shape, TABLE};

const REVISION: Text = Text::new(None, 1, 255);

input! {
    /// Puts, gets or deletes a policy.
    pub struct ResourcePolicyRequest {
        /// The table's ARN.
        pub resource_arn: Option<String>,
        /// The policy to attach.
        pub policy: Option<String>,
        /// The revision that the current policy must have. `NO_POLICY` requires that there is none.
        pub expected_revision_id: Option<String>,
        /// Whether the policy may remove the caller's permission to change it.
        pub confirm_remove_self_resource_access: Option<bool>,
    }
}

impl Shape for ResourcePolicyRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text("resourceArn", &self.resource_arn, &TABLE.required());
        violations.text("expectedRevisionId", &self.expected_revision_id, &REVISION);
    }
}

output! {
    /// The response of the three policy actions.
    pub struct ResourcePolicyResponse {
        /// The policy document, for `GetResourcePolicy`.
        pub policy: Option<String>,
        /// The revision, which is derived from the policy's text.
        pub revision_id: Option<String>,
    }
}
