//! The `AWS::Serverless-2016-10-31` transform: expands SAM resources into plain ones with the same logical IDs as on AWS.
//!
//! The transform runs before intrinsic functions are evaluated, so it treats most values as opaque. It passes on the properties
//! that it does not know, and the generated resource's type accepts or rejects them.

mod application;
mod connectors;
mod events;
mod expansion;
mod fields;
mod function;
mod layer;
mod policy_templates;
mod references;
mod role;
mod table;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use levada_host::stacks::Findings;
use serde_json::{Map, Value};

use crate::template::scalar::Dialect;
use crate::template::tree::is_intrinsic;
use expansion::{Expansion, Source};
use fields::Fields;

/// Maximum length of a logical ID. It is checked before the expansion, because generated names and references repeat
/// the ID.
const LOGICAL_ID_LEN_MAX: usize = 255;
/// The supported resource attributes. AWS's transform ignores any other, which usually results from wrong indentation.
const ATTRIBUTES: [&str; 5] = [
    "Condition",
    "DeletionPolicy",
    "DependsOn",
    "Metadata",
    "UpdateReplacePolicy",
];

type Expander = fn(&mut Expansion<'_>, &Source, Fields) -> Result<(), String>;

/// The types under `AWS::Serverless::`. Connectors come last, because they inspect generated resources.
const TYPES: [(&str, Expander); 5] = [
    ("Application", application::expand),
    ("LayerVersion", layer::expand),
    ("SimpleTable", table::expand),
    ("Function", function::expand),
    ("Connector", connectors::expand),
];

/// Expands a template in place. Unsupported `AWS::Serverless` types remain, for the caller to report.
pub(crate) fn transform(
    template: &mut Map<String, Value>,
    parameters: &BTreeMap<String, String>,
    is_resolved: bool,
    dialect: Dialect,
    findings: &mut Findings,
) {
    let globals = template.remove("Globals").unwrap_or_default();
    let Some(Value::Object(resources)) = template.get_mut("Resources") else {
        return;
    };
    if let Some(id) = resources.keys().find(|id| id.len() > LOGICAL_ID_LEN_MAX) {
        findings.errors.push(format!("{id:.LOGICAL_ID_LEN_MAX$}: a logical ID can have at most {LOGICAL_ID_LEN_MAX} characters"));
        return;
    }
    let mut out = Expansion::new(resources, parameters, findings);
    out.is_resolved = is_resolved;
    out.dialect = dialect;
    let mut globals = out
        .report("Globals", Fields::new(globals, "The section"))
        .unwrap_or_default();
    connectors::extract_embedded(&mut out);
    for (name, expander) in TYPES {
        let (kind, defaults) = (format!("AWS::Serverless::{name}"), globals.take(name));
        let ids: Vec<_> = out
            .resources
            .keys()
            .filter(|id| out.type_of(id) == kind)
            .cloned()
            .collect();
        for id in ids {
            let result = expand(&mut out, &id, &defaults, expander);
            out.report(&id, result);
        }
    }
    out.findings
        .ignored
        .extend(globals.0.keys().map(|name| format!("Globals: {name}")));
    let Expansion {
        aliases,
        conditions,
        ..
    } = out;
    if let Some(Value::Object(declared)) = template.get_mut("Conditions") {
        for (name, condition) in conditions {
            declared.entry(name).or_insert(condition);
        }
    }
    for section in template.values_mut() {
        references::rename(section, &aliases);
    }
}

fn expand(
    out: &mut Expansion<'_>,
    id: &str,
    defaults: &Value,
    expander: Expander,
) -> Result<(), String> {
    let mut attributes = Fields::new(out.resources.remove(id).unwrap_or_default(), "The resource")?;
    if !out.reserve(defaults) {
        return Ok(());
    }
    attributes.take("Type");
    let mut defaults = Fields::new(defaults.clone(), "Each section of Globals")?;
    for name in attributes.list("IgnoreGlobals") {
        if name == "*" {
            defaults.0.clear();
        }
        defaults.take(name.as_str().unwrap_or_default());
    }
    let mut properties = Value::from(defaults);
    merge(&mut properties, attributes.take("Properties"));
    if out.is_resolved {
        remove_no_values(&mut properties);
    }
    let supported = attributes.split_off(&ATTRIBUTES);
    if !attributes.0.is_empty() {
        let names: Vec<_> = attributes.0.keys().map(String::as_str).collect();
        out.findings
            .ignored
            .push(format!("{id}: {}", names.join(", ")));
    }
    expander(
        out,
        &Source {
            id: id.to_owned(),
            attributes: supported,
        },
        Fields::new(properties, "Properties")?,
    )
}

fn remove_no_values(value: &mut Value) {
    if !is_intrinsic(value)
        && let Value::Object(members) = value
    {
        members.retain(|_, member| *member != fields::no_value());
        members.values_mut().for_each(remove_no_values);
    }
}

/// Overlays a resource's value on a global one: maps are merged, lists are concatenated, and other values are replaced.
fn merge(global: &mut Value, local: Value) {
    let is_opaque = is_intrinsic(global) || is_intrinsic(&local);
    match (global, local) {
        (_, Value::Null) => {}
        (Value::Object(global), Value::Object(local)) if !is_opaque => {
            for (name, value) in local {
                // A function has exactly one architecture.
                if name == "Architectures" {
                    global.remove(&name);
                }
                merge(global.entry(name).or_insert(Value::Null), value);
            }
        }
        (Value::Array(global), Value::Array(local)) => global.extend(local),
        (global, local) => *global = local,
    }
}
