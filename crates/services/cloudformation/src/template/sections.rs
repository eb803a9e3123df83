//! The structure of a template. Expressions remain unevaluated trees.

use std::collections::BTreeMap;

use levada_host::expressions::Budget;
use levada_host::stacks::Findings;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::parameters::Declaration;
use super::tree;
use crate::limits::{DESCRIPTION_BYTES_MAX, NAME_LEN_MAX, RESOURCES_MAX, SECTION_ENTRIES_MAX};

pub(crate) const FORMAT_VERSION: &str = "2010-09-09";
pub(super) const LANGUAGE_EXTENSIONS: &str = "AWS::LanguageExtensions";
/// The key prefix of a loop.
pub(super) const LOOP_PREFIX: &str = "Fn::ForEach";

#[derive(Debug, Default)]
pub(crate) struct Template {
    pub(crate) description: Option<String>,
    pub(crate) metadata: Option<Value>,
    pub(crate) transforms: Vec<String>,
    pub(crate) parameters: BTreeMap<String, Declaration>,
    pub(crate) rules: BTreeMap<String, Rule>,
    pub(crate) mappings: BTreeMap<String, Value>,
    pub(crate) conditions: BTreeMap<String, Value>,
    pub(crate) resources: BTreeMap<String, Resource>,
    pub(crate) outputs: BTreeMap<String, Output>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "PascalCase")]
pub(crate) struct Resource {
    #[serde(rename = "Type")]
    pub(crate) type_name: String,
    pub(crate) properties: Value,
    pub(crate) metadata: Value,
    pub(crate) depends_on: Option<Value>,
    pub(crate) condition: Option<String>,
    pub(crate) deletion_policy: Value,
    pub(crate) update_replace_policy: Value,
    pub(crate) creation_policy: Option<Value>,
    pub(crate) update_policy: Option<Value>,
    /// Expanded by the SAM transform.
    pub(crate) connectors: Option<Value>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
pub(crate) struct Output {
    pub(crate) value: Value,
    pub(crate) description: Option<Value>,
    pub(crate) condition: Option<String>,
    pub(crate) export: Option<Export>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "PascalCase")]
pub(crate) struct Export {
    pub(crate) name: Value,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Rule {
    pub(crate) rule_condition: Option<Value>,
    pub(crate) assertions: Vec<Assertion>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Assertion {
    pub(crate) assert: Value,
    pub(crate) assert_description: Option<String>,
}

impl Template {
    pub(crate) fn read(root: Value) -> Result<Self, String> {
        let Value::Object(mut root) = root else {
            return Err("unsupported structure.".into());
        };
        if root
            .remove("AWSTemplateFormatVersion")
            .is_some_and(|version| version != FORMAT_VERSION)
        {
            return Err(format!(
                "AWSTemplateFormatVersion must be {FORMAT_VERSION}."
            ));
        }
        let transform_name = |transform: &Value| {
            tree::text(transform.get("Name").unwrap_or(transform)).unwrap_or_default()
        };
        let transforms: Vec<_> = tree::list(root.remove("Transform").as_ref())
            .iter()
            .map(transform_name)
            .collect();
        let has_loops =
            transforms.iter().any(|name| name == LANGUAGE_EXTENSIONS) && remove_loops(&mut root);
        prepare_resources(root.get_mut("Resources"), has_loops)?;
        let template = Self {
            description: root.remove("Description").as_ref().and_then(tree::text),
            metadata: root.remove("Metadata"),
            transforms,
            parameters: section(&mut root, "Parameters", SECTION_ENTRIES_MAX)?,
            rules: section(&mut root, "Rules", SECTION_ENTRIES_MAX)?,
            mappings: section(&mut root, "Mappings", SECTION_ENTRIES_MAX)?,
            conditions: section(&mut root, "Conditions", RESOURCES_MAX)?,
            resources: section(&mut root, "Resources", RESOURCES_MAX)?,
            outputs: section(&mut root, "Outputs", SECTION_ENTRIES_MAX)?,
        };
        // A transform can define further sections.
        if template.transforms.is_empty() && !root.is_empty() {
            let names: Vec<_> = root.keys().map(String::as_str).collect();
            return Err(format!(
                "Invalid template property or properties [{}]",
                names.join(", ")
            ));
        }
        if template
            .description
            .as_ref()
            .is_some_and(|text| text.len() > DESCRIPTION_BYTES_MAX)
        {
            return Err(format!(
                "'Description' length is greater than {DESCRIPTION_BYTES_MAX}."
            ));
        }
        template.check_names()?;
        Ok(template)
    }

    /// Reads only the sections that expressions can refer to before a deployment.
    pub(super) fn read_inputs(root: &Map<String, Value>) -> Result<Self, String> {
        let names = ["Parameters", "Mappings", "Conditions"].into_iter();
        let mut root = names
            .filter_map(|name| Some((name.to_owned(), root.get(name)?.clone())))
            .collect();
        Ok(Self {
            parameters: section(&mut root, "Parameters", SECTION_ENTRIES_MAX)?,
            mappings: section(&mut root, "Mappings", SECTION_ENTRIES_MAX)?,
            conditions: section(&mut root, "Conditions", RESOURCES_MAX)?,
            ..Self::default()
        })
    }

    /// Reports the conditions that pass a list to `Fn::Equals`.
    pub(crate) fn report_list_comparisons(&self, findings: &mut Findings) {
        for (name, _) in self
            .conditions
            .iter()
            .filter(|(_, condition)| self.compares_list(condition))
        {
            findings.errors.push(format!("{name:.NAME_LEN_MAX$}: Fn::Equals requires two strings; convert the list with Fn::Join"));
        }
    }

    fn compares_list(&self, condition: &Value) -> bool {
        let is_list = |operand: &Value| {
            let parameter = operand
                .get("Ref")
                .and_then(|name| self.parameters.get(name.as_str()?));
            operand.is_array()
                || operand.get("Fn::Split").is_some()
                || parameter.is_some_and(Declaration::is_list)
        };
        tree::list(condition.get("Fn::Equals")).iter().any(is_list)
            || tree::children(condition).any(|child| self.compares_list(child))
    }

    /// Reports the parameters whose `AllowedPattern` is rejected or ignored.
    pub(crate) fn report_patterns(&self, budget: &Budget, findings: &mut Findings) {
        for (name, declaration) in &self.parameters {
            declaration.report_pattern(name, budget, findings);
        }
    }

    fn check_names(&self) -> Result<(), String> {
        for name in self
            .resources
            .keys()
            .chain(self.parameters.keys())
            .chain(self.outputs.keys())
        {
            if !(1..=NAME_LEN_MAX).contains(&name.len())
                || !name.bytes().all(|byte| byte.is_ascii_alphanumeric())
            {
                return Err(format!(
                    "Logical ID {name} must consist of 1 to {NAME_LEN_MAX} alphanumeric characters."
                ));
            }
        }
        match self
            .parameters
            .keys()
            .find(|name| self.resources.contains_key(*name))
        {
            Some(name) => Err(format!(
                "{name} is the name of both a parameter and a resource."
            )),
            None => Ok(()),
        }
    }
}

/// Removes the entries that a transform will expand. Returns whether there were any.
fn remove_loops(root: &mut Map<String, Value>) -> bool {
    let mut has_loops = false;
    for name in ["Conditions", "Resources", "Outputs"] {
        if let Some(Value::Object(entries)) = root.get_mut(name) {
            let count = entries.len();
            entries.retain(|key, _| !key.starts_with(LOOP_PREFIX));
            has_loops |= entries.len() < count;
        }
    }
    has_loops
}

/// Reports structural errors in AWS's wording, and removes the members that only document a resource.
fn prepare_resources(resources: Option<&mut Value>, may_be_empty: bool) -> Result<(), String> {
    const NOT_AN_OBJECT: &str = "Any Resources member must be an object.";
    let resources = match resources {
        Some(Value::Object(resources)) if may_be_empty || !resources.is_empty() => resources,
        None | Some(Value::Null | Value::Object(_)) => {
            return Err("At least one Resources member must be defined.".into());
        }
        Some(_) => return Err(NOT_AN_OBJECT.into()),
    };
    for (name, resource) in resources {
        if name.starts_with(LOOP_PREFIX) {
            return Err(format!(
                "[/Resources] {name} requires the transform {LANGUAGE_EXTENSIONS}."
            ));
        }
        if name.starts_with("Fn::") {
            return Err(format!("[/Resources] {name} is not supported."));
        }
        let resource = resource.as_object_mut().ok_or(NOT_AN_OBJECT)?;
        if !resource.contains_key("Type") {
            return Err(format!(
                "[/Resources/{name}] Every Resources object must contain a Type member."
            ));
        }
        resource.remove("Description");
        resource.remove("Version");
        let type_name = resource.get("Type").and_then(Value::as_str);
        if type_name.is_some_and(|name| name.starts_with("AWS::Serverless::")) {
            // The transform reads the other attributes from the original tree. A resource that it does not expand is rejected.
            resource.retain(|name, _| name == "Type" || name == "Condition");
        }
    }
    Ok(())
}

fn section<T: DeserializeOwned>(
    root: &mut Map<String, Value>,
    name: &str,
    entries_max: usize,
) -> Result<BTreeMap<String, T>, String> {
    let entries = match root.remove(name) {
        None | Some(Value::Null) => Map::new(),
        Some(Value::Object(entries)) => entries,
        Some(_) => return Err(format!("The {name} section must be an object.")),
    };
    if entries.len() > entries_max {
        return Err(format!(
            "Number of {}, {}, is greater than maximum allowed, {entries_max}",
            name.to_lowercase(),
            entries.len()
        ));
    }
    let mut section = BTreeMap::new();
    for (key, entry) in entries {
        let entry = T::deserialize(entry).map_err(|error| format!("[/{name}/{key}] {error}"))?;
        section.insert(key, entry);
    }
    Ok(section)
}

#[test]
fn only_sam_resources_can_have_unknown_attributes() {
    for (type_name, is_valid) in [
        ("AWS::Serverless::Function", true),
        ("AWS::SQS::Queue", false),
    ] {
        let root =
            serde_json::json!({"Resources": {"R": {"Type": type_name, "IgnoreGlobals": "*"}}});
        assert_eq!(Template::read(root).is_ok(), is_valid);
    }
}
