//! The execution role that a function gets unless it specifies one.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::expansion::{Expansion, Source};
use super::fields::{Fields, allow, arn_of, no_value, policy_document};
use super::policy_templates;
use crate::template::tree::is_intrinsic;

pub(super) struct Role {
    pub(super) id: String,
    properties: Fields,
    attached: BTreeSet<String>,
    /// Set if only one branch of an `Fn::If` uses the role.
    condition: Option<String>,
}

/// One entry of `Policies`, as an item for either or both of the role's lists.
#[derive(Default)]
struct Entry {
    managed: Option<Value>,
    inline: Option<Value>,
}

impl Role {
    /// Takes the role's settings out of a function's properties.
    pub(super) fn new(out: &mut Expansion<'_>, function_id: &str, function: &mut Fields) -> Self {
        let mut properties = function.split_off(&[
            "AssumeRolePolicyDocument",
            "PermissionsBoundary",
            "RolePath",
        ]);
        properties.rename("RolePath", "Path");
        properties.0.entry("AssumeRolePolicyDocument").or_insert_with(|| {
            policy_document(&[json!({"Effect": "Allow", "Action": ["sts:AssumeRole"], "Principal": {"Service": ["lambda.amazonaws.com"]}})])
        });
        let mut role = Self {
            id: format!("{function_id}Role"),
            properties,
            attached: BTreeSet::new(),
            condition: None,
        };
        role.attach("AWSLambdaBasicExecutionRole");
        for (index, policy) in function.list("Policies").iter().enumerate() {
            let entry = convert(
                out,
                function_id,
                &format!("{}Policy{index}", role.id),
                policy,
            );
            let entry = out.report(function_id, entry).unwrap_or_default();
            if let Some(arn) = entry.managed {
                role.attach_arn(arn);
            }
            if let Some(policy) = entry.inline.filter(|policy| out.reserve(policy)) {
                role.properties.push("Policies", policy);
            }
        }
        role
    }

    /// Assigns the generated role to the function wherever it specifies none. Returns whether the role is used.
    pub(super) fn assign(&mut self, out: &mut Expansion<'_>, function: &mut Fields) -> bool {
        let mut role = function.get("Role");
        let choice = role.get_mut("Fn::If").and_then(Value::as_array_mut);
        if let Some([Value::String(condition), if_true, if_false]) = choice.map(Vec::as_mut_slice) {
            match (*if_true == no_value(), *if_false == no_value()) {
                (false, false) => return false,
                (true, true) => role = arn_of(&self.id),
                (true, false) => {
                    (*if_true, self.condition) = (arn_of(&self.id), Some(condition.clone()))
                }
                (false, true) => {
                    let negation = format!("NOT{condition}");
                    out.conditions.insert(
                        negation.clone(),
                        json!({"Fn::Not": [{"Condition": condition}]}),
                    );
                    (*if_false, self.condition) = (arn_of(&self.id), Some(negation));
                }
            }
        } else if role.is_null() || role == no_value() {
            role = arn_of(&self.id);
        } else {
            return false;
        }
        function.set("Role", role);
        true
    }

    /// Attaches one of AWS's managed policies.
    pub(super) fn attach(&mut self, name: &str) {
        self.attach_arn(managed_policy_arn(name));
    }

    fn attach_arn(&mut self, arn: Value) {
        if self.attached.insert(arn.to_string()) {
            self.properties.push("ManagedPolicyArns", arn);
        }
    }

    /// Adds an inline policy for writing to a destination.
    pub(super) fn allow_destination(
        &mut self,
        name: &str,
        kind: &Value,
        arn: &Value,
    ) -> Result<(), String> {
        let statement = match kind.as_str() {
            Some("SQS") => allow("sqs", "SendMessage", arn),
            Some("SNS") => allow("sns", "Publish", arn),
            Some("EventBridge") => allow("events", "PutEvents", arn),
            Some("Lambda") => allow("lambda", "InvokeFunction", arn),
            Some("S3" | "S3Bucket") => allow(
                "s3",
                "ListBucket PutObject",
                &json!([arn, {"Fn::Join": ["", [arn, "/*"]]}]),
            ),
            _ => {
                return Err(format!(
                    "a destination of Type {kind} is not supported; use SQS, SNS, Lambda, EventBridge or S3Bucket"
                ));
            }
        };
        self.properties.push(
            "Policies",
            json!({"PolicyName": name, "PolicyDocument": policy_document(&[statement])}),
        );
        Ok(())
    }

    pub(super) fn add(self, out: &mut Expansion<'_>, source: &Source, tags: Value) {
        out.add(
            &self.id,
            "AWS::IAM::Role",
            source
                .inherited_attributes()
                .with("Condition", self.condition),
            self.properties.with("Tags", tags),
        );
    }
}

/// Converts a policy name, an ARN, a policy template or a policy document, possibly inside `Fn::If`.
fn convert(
    out: &mut Expansion<'_>,
    function_id: &str,
    name: &str,
    policy: &Value,
) -> Result<Entry, String> {
    if let Some([condition, if_true, if_false]) = policy
        .get("Fn::If")
        .and_then(Value::as_array)
        .map(Vec::as_slice)
    {
        let (if_true, if_false) = (
            convert(out, function_id, name, if_true)?,
            convert(out, function_id, name, if_false)?,
        );
        let choose = |first: Option<Value>, second: Option<Value>| {
            (first.is_some() || second.is_some()).then(|| json!({"Fn::If": [condition, first.unwrap_or_else(no_value), second.unwrap_or_else(no_value)]}))
        };
        return Ok(Entry {
            managed: choose(if_true.managed, if_false.managed),
            inline: choose(if_true.inline, if_false.inline),
        });
    }
    let managed = |arn| Entry {
        managed: Some(arn),
        inline: None,
    };
    let inline = |document: &Value| Entry {
        managed: None,
        inline: Some(json!({"PolicyName": name, "PolicyDocument": document})),
    };
    let only_field = policy
        .as_object()
        .filter(|fields| fields.len() == 1)
        .and_then(|fields| fields.iter().next());
    Ok(match (policy, only_field) {
        (Value::String(name), _) => managed(managed_policy_arn(name)),
        _ if *policy == no_value() => Entry::default(),
        _ if is_intrinsic(policy) => managed(policy.clone()),
        _ if policy.get("Statement").is_some() => inline(policy),
        (_, Some((template, _))) if policy_templates::is_for_absent_service(template) => {
            out.findings.ignored.push(format!("{function_id}: Policies.{template}"));
            Entry::default()
        }
        (_, Some((template, arguments))) => inline(&policy_templates::expand(template, arguments)?),
        _ => return Err("each entry of Policies must be a policy name, an ARN, a policy template or a document with a Statement".to_owned()),
    })
}

fn managed_policy_arn(name: &str) -> Value {
    if name.starts_with("arn:") || name.starts_with("{{") {
        return name.into();
    }
    let path = match name {
        "AWSCodeDeployRoleForLambda"
        | "AWSCodeDeployRoleForLambdaLimited"
        | "AWSLambdaBasicDurableExecutionRolePolicy"
        | "AWSLambdaENIManagementAccess"
        | "AmazonAPIGatewayPushToCloudWatchLogs"
        | "AmazonECSTaskExecutionRolePolicy"
        | "AmazonS3ObjectLambdaExecutionRolePolicy"
        | "CloudWatchEventsInvocationAccess" => "service-role/",
        "ViewOnlyAccess" => "job-function/",
        _ if name.ends_with("Role") && !name.contains('/') => "service-role/",
        _ => "",
    };
    format!("arn:aws:iam::aws:policy/{path}{name}").into()
}
