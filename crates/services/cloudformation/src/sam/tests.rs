//! Tests of errors and limits. `tests/apps/sam` compares valid templates with AWS's translator.

use serde_json::json;

use super::*;

fn run(mut template: Value) -> (Value, Findings) {
    let mut findings = Findings::default();
    transform(
        template.as_object_mut().unwrap(),
        &BTreeMap::new(),
        false,
        super::Dialect::Aws,
        &mut findings,
    );
    (template, findings)
}

fn function(properties: &Value) -> Value {
    json!({"Type": "AWS::Serverless::Function", "Properties": properties})
}

#[test]
fn all_problems_are_reported_by_logical_id() {
    let properties = json!({
        "DeploymentPreference": {},
        "Policies": [{"SQSPollerPolicy": {}}, {"SqsPoller": {}}, {"SESCrudPolicy": {}}],
        "Events": {"Get": {"Type": "Api"}, "Jobs": {"Type": "sqs"}},
    });
    let (_, findings) = run(
        json!({"Resources": {"F": function(&properties), "FRole": {"Type": "AWS::IAM::Role"}}}),
    );
    assert_eq!(
        findings.errors,
        [
            "F: policy template SQSPollerPolicy requires QueueName",
            "F: unknown policy template SqsPoller",
            "F: event Get: type \"Api\" is not supported",
            "F: event Jobs: Queue is required",
            "FRole: the SAM transform generates a resource with this logical ID. Rename one of them",
        ]
    );
    assert_eq!(
        findings.ignored,
        ["F: DeploymentPreference", "F: Policies.SESCrudPolicy"]
    );
}

#[test]
fn merge_combines_maps_and_lists_but_replaces_intrinsic_functions() {
    let mut global = json!({"Layers": [1], "Tags": {"a": 1, "b": 1}, "Timeout": {"Ref": "T"}});
    merge(
        &mut global,
        json!({"Layers": [2], "Tags": {"b": 2}, "Timeout": {"Fn::Sub": "1"}}),
    );
    assert_eq!(
        global,
        json!({"Layers": [1, 2], "Tags": {"a": 1, "b": 2}, "Timeout": {"Fn::Sub": "1"}})
    );
}

#[test]
fn globals_cannot_multiply_the_size_of_a_template() {
    let resources: Value = (0..500)
        .map(|number| (format!("F{number}"), function(&Value::Null)))
        .collect();
    let (template, findings) = run(
        json!({"Globals": {"Function": {"Description": "x".repeat(500_000)}}, "Resources": resources}),
    );
    assert_eq!(findings.errors.len(), 1);
    assert!(template.to_string().len() < 4 << 20);
}

#[test]
fn oversized_logical_id_is_rejected_before_expansion() {
    let (_, findings) = run(json!({"Resources": {"F".repeat(256): function(&Value::Null)}}));
    assert!(findings.errors[0].ends_with("at most 255 characters"));
}

#[test]
fn ignore_globals_is_applied_and_unknown_attributes_are_reported() {
    let resource =
        json!({"Type": "AWS::Serverless::Function", "IgnoreGlobals": "*", "Tracing": "Active"});
    let (template, findings) =
        run(json!({"Globals": {"Function": {"Timeout": 9}}, "Resources": {"F": resource}}));
    assert!(template["Resources"]["F"]["Properties"]["Timeout"].is_null());
    assert_eq!(findings.ignored, ["F: Tracing"]);
}

#[test]
fn managed_policy_name_expands_to_an_arn_with_its_path() {
    let properties = json!({"Policies": "CloudWatchEventsInvocationAccess"});
    let (template, _) = run(json!({"Resources": {"F": function(&properties)}}));
    assert_eq!(
        template["Resources"]["FRole"]["Properties"]["ManagedPolicyArns"][1],
        "arn:aws:iam::aws:policy/service-role/CloudWatchEventsInvocationAccess"
    );
}
