//! The policy that is attached to a table.

use levada_wire::model::{Text, Violations, input, output};

use super::settings::ARN;
use super::shape::Shape;

const REVISION: Text = Text::new(None, 1, 255);

input! {
    /// Attaches a policy, asks for it, or takes it away.
    pub struct ResourcePolicyRequest {
        /// The table's ARN.
        pub resource_arn: Option<String>,
        /// The policy to attach.
        pub policy: Option<String>,
        /// Nothing is changed unless the table has this revision; `NO_POLICY`: unless it has none.
        pub expected_revision_id: Option<String>,
        /// Whether the policy may keep its author from changing it again.
        pub confirm_remove_self_resource_access: Option<bool>,
    }
}

impl Shape for ResourcePolicyRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text("resourceArn", &self.resource_arn, &ARN.required());
        violations.text("expectedRevisionId", &self.expected_revision_id, &REVISION);
    }
}

output! {
    /// The policy that was attached, asked for, or taken away.
    pub struct ResourcePolicyResponse {
        /// Its text, for who asked for it.
        pub policy: Option<String>,
        /// The same for the same text.
        pub revision_id: Option<String>,
    }
}
