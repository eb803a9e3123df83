//! Decides whether a resource may have a property that requests a protection which the node does not apply.
//!
//! There are two exceptions to the rejection, both of which the stack's status reason lists. A resource retains a property that it
//! already has, so that its stack remains updatable. The artifact bucket of a deployment tool is exempt, because the tool fixes its
//! template, and it holds only copies of files that the tool uploads again.

use levada_host::Host;
use levada_host::protection::{Protection, Rule};
use levada_host::stacks::Findings;
use serde_json::Value;

use super::validate::{Plan, Requested};
use crate::model::Instance;

const BUCKET_TYPE: &str = "AWS::S3::Bucket";
/// The logical ID of each tool's artifact bucket, and that of another resource which identifies the tool's template.
const ARTIFACT_BUCKETS: [(&str, &str); 3] = [
    ("StagingBucket", "CdkBootstrapVersion"),
    ("SamCliSourceBucket", "SamCliSourceBucketBucketPolicy"),
    (
        "ServerlessDeploymentBucket",
        "ServerlessDeploymentBucketPolicy",
    ),
];

impl Requested {
    fn is_exempt(&self, plan: &Plan) -> bool {
        self.type_name == BUCKET_TYPE
            && ARTIFACT_BUCKETS.iter().any(|(bucket, companion)| {
                self.logical_id == *bucket && plan.graph.contains_key(*companion)
            })
    }

    fn is_deployed(&self, instances: &[Instance]) -> bool {
        instances.iter().any(|instance| {
            instance.logical_id == self.logical_id
                && instance.is_usable()
                && Rule::matching(&instance.type_name, &instance.definition.properties)
                    .contains(&self.rule)
        })
    }
}

/// Reports the protections in a plan that a node does not accept. `instances` are the stack's current resources.
pub(crate) fn check(
    plan: &Plan,
    accepts: &dyn Fn(Protection) -> bool,
    instances: &[Instance],
    findings: &mut Findings,
) {
    for requested in &plan.protections {
        let (id, rule) = (&requested.logical_id, requested.rule);
        if accepts(rule.protection) {
            continue;
        }
        if requested.is_exempt(plan) || requested.is_deployed(instances) {
            let name = rule.name();
            findings
                .ignored
                .push(format!("{id}: {name} (this protection is not applied)"));
        } else {
            findings.errors.push(format!("{id}: {}", rule.rejection()));
        }
    }
}

/// The first protection in a resource's properties that the node does not accept.
pub(crate) fn unaccepted(
    host: &Host,
    type_name: &str,
    properties: &Value,
) -> Option<&'static Rule> {
    let mut rules = Rule::matching(type_name, properties).into_iter();
    rules.find(|rule| !host.accepts(rule.protection))
}

/// Whether a resource is a tool's artifact bucket. [`check`] has verified the rest of its template.
pub(crate) fn is_artifact_bucket(instance: &Instance) -> bool {
    instance.type_name == BUCKET_TYPE
        && ARTIFACT_BUCKETS
            .iter()
            .any(|(bucket, _)| instance.logical_id == *bucket)
}
