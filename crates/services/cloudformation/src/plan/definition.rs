//! Evaluates the resources and outputs of a deployment.

use std::collections::BTreeMap;

use levada_host::stacks::{Findings, Schema, TagList, UNRESOLVED};
use levada_host::tags::Tags;
use serde::Deserialize as _;
use serde_json::{Map, Value, json};

use crate::limits::{DEPTH_MAX, NAME_LEN_MAX, PROPERTIES_BYTES_MAX, SETTINGS_BYTES_MAX};
use crate::model::{Definition, Deployment, Retention, StackId, digest};
use crate::shapes::Output;
use crate::template::evaluate::{Evaluator, Scope};
use crate::template::scalar::Dialect;
use crate::template::sections::{Resource, Template};
use crate::template::{transform, tree};

pub(crate) fn scope(
    template: Template,
    stack: &StackId,
    deployment: &Deployment,
) -> Result<Scope, String> {
    let partition = stack.region.partition();
    let pseudo_parameters = [
        ("AWS::AccountId", json!(stack.account.to_string())),
        ("AWS::NoValue", Value::Null),
        ("AWS::NotificationARNs", json!(deployment.notification_arns)),
        ("AWS::Partition", json!(partition)),
        ("AWS::Region", json!(stack.region.as_str())),
        ("AWS::StackId", json!(stack.arn())),
        ("AWS::StackName", json!(stack.name)),
        (
            "AWS::URLSuffix",
            json!(if partition == "aws-cn" {
                "amazonaws.com.cn"
            } else {
                "amazonaws.com"
            }),
        ),
    ];
    let mut variables =
        BTreeMap::from(pseudo_parameters.map(|(name, value)| (name.to_owned(), value)));
    for (name, declaration) in &template.parameters {
        let value = deployment
            .parameters
            .get(name)
            .map_or(UNRESOLVED, |parameter| parameter.effective_value());
        variables.insert(name.clone(), declaration.typed_value(value));
    }
    Scope::new(template, variables, deployment.imports.clone())
}

/// Applies the transforms that the template `original` declares to its JSON tree, `root`.
pub(crate) fn transform(
    root: &mut Value,
    original: &Template,
    stack: &StackId,
    deployment: &Deployment,
    findings: &mut Findings,
) -> Result<(), String> {
    if deployment.dialect == Dialect::Aws {
        original.report_list_comparisons(findings);
    }
    let parameters = deployment.parameters.iter();
    let inputs = transform::Inputs {
        parameters: parameters
            .map(|(name, parameter)| (name.clone(), parameter.effective_value().to_owned()))
            .collect(),
        bind: &|template| scope(template, stack, deployment),
        dialect: deployment.dialect,
    };
    transform::apply(root, &original.transforms, &inputs, findings)
}

pub(crate) fn define(
    evaluator: &mut Evaluator<'_>,
    resource: &Resource,
    schema: &Schema,
    stack_tags: &Tags,
) -> Result<Definition, String> {
    let mut properties = match evaluator.evaluate(&resource.properties)? {
        Value::Object(properties) => properties,
        Value::Null => Map::new(),
        _ => return Err("Properties must be an object".into()),
    };
    if let Some(name) = schema.tags_property.filter(|_| !stack_tags.is_empty()) {
        let own = properties.get(name).filter(|tags| !tags.is_null());
        if let Some(own) = own.map_or_else(|| Some(TagList::default()), TagList::from_value) {
            let merged = TagList(stack_tags.clone().into_iter().chain(own.0).collect());
            properties.insert(name.to_owned(), merged.pairs().into());
        }
    }
    let properties = Value::Object(properties);
    let definition = Definition {
        digest: digest(&properties.to_string()),
        properties,
        metadata: evaluator.evaluate(&resource.metadata)?,
        deletion_policy: retention(evaluator, &resource.deletion_policy, "DeletionPolicy")?,
        replace_policy: retention(
            evaluator,
            &resource.update_replace_policy,
            "UpdateReplacePolicy",
        )?,
    };
    checked_bytes(&definition)?;
    Ok(definition)
}

/// The stored size of a definition, if it is within the limits.
pub(crate) fn checked_bytes(definition: &Definition) -> Result<usize, String> {
    let parts = [&definition.properties, &definition.metadata];
    let bytes = parts.iter().map(|part| part.to_string().len()).sum();
    if bytes > PROPERTIES_BYTES_MAX || parts.iter().any(|part| tree::depth(part) > DEPTH_MAX) {
        return Err(format!(
            "the properties and metadata exceed {PROPERTIES_BYTES_MAX} bytes or {DEPTH_MAX} levels"
        ));
    }
    Ok(bytes)
}

fn retention(
    evaluator: &mut Evaluator<'_>,
    policy: &Value,
    name: &str,
) -> Result<Retention, String> {
    let policy = evaluator.evaluate(policy)?;
    if policy.is_null() || policy == UNRESOLVED {
        return Ok(Retention::Delete);
    }
    Retention::deserialize(&policy)
        .map_err(|_| format!("{name} {policy} is not supported; use Delete or Retain"))
}

pub(crate) fn outputs(evaluator: &mut Evaluator<'_>) -> Result<Vec<Output>, String> {
    let scope = evaluator.scope;
    let mut outputs: Vec<Output> = Vec::new();
    for (key, output) in &scope.template.outputs {
        if !scope.is_enabled(output.condition.as_deref())? {
            continue;
        }
        let mut string = |expression, subject| {
            evaluator
                .string(expression, subject)
                .map_err(|error| format!("{key}: {error}"))
        };
        let export_name = output
            .export
            .as_ref()
            .map(|export| string(&export.name, "the export name"))
            .transpose()?;
        if let Some(name) = export_name.as_deref().filter(|name| *name != UNRESOLVED) {
            let is_duplicate = outputs.iter().any(|other| other.export_name == export_name);
            if is_duplicate || !(1..=NAME_LEN_MAX).contains(&name.len()) {
                return Err(format!(
                    "{key}: the export name must be unique and have 1 to {NAME_LEN_MAX} characters"
                ));
            }
        }
        outputs.push(Output {
            output_key: Some(key.clone()),
            output_value: Some(string(&output.value, "the value")?),
            description: output
                .description
                .as_ref()
                .map(|text| string(text, "the description"))
                .transpose()?,
            export_name,
        });
    }
    if json!(outputs).to_string().len() > SETTINGS_BYTES_MAX {
        return Err(format!("the outputs exceed {SETTINGS_BYTES_MAX} bytes"));
    }
    Ok(outputs)
}

/// The top-level properties whose change requires a new physical resource.
pub(crate) fn replacing_changes(schema: &Schema, old: &Value, new: &Value) -> Vec<String> {
    let mut paths: Vec<&str> = schema
        .replacing
        .iter()
        .copied()
        .chain(schema.name_property)
        .collect();
    if paths.contains(&"*") {
        let members = [old, new]
            .into_iter()
            .filter_map(Value::as_object)
            .flatten();
        paths = members.map(|(name, _)| name.as_str()).collect();
        paths.retain(|name| !schema.ignored.contains(name) && schema.tags_property != Some(*name));
    }
    // Writing out a default, such as `FifoQueue: false`, must not replace a queue and discard its messages.
    let is_unset = |value: &Value| {
        value.is_null() || matches!(tree::text(value).as_deref(), Some("" | "false"))
    };
    paths.retain(|path| {
        let [old, new] =
            [old, new].map(|root| path.split('.').fold(root, |value, name| &value[name]));
        let is_default = |value: &Value| {
            is_unset(value)
                || schema
                    .defaults
                    .iter()
                    .any(|(name, default)| name == path && value == default)
        };
        !(tree::is_equivalent(old, new) || (is_default(old) && is_default(new)))
    });
    paths
        .into_iter()
        .filter_map(|path| path.split('.').next())
        .chain((schema.replacing_change)(old, new))
        .map(str::to_owned)
        .collect()
}
