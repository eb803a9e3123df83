//! Parses a policy into statements. Unknown elements are rejected, so that a policy never enforces less than it appears
//! to. As on AWS, a statement without a principal and a condition without values are accepted; they allow nothing.

use levada_types::limits::{IAM_POLICY_BYTES_MAX, IAM_POLICY_DEPTH_MAX};

use super::condition::Condition;
use super::pattern::{Pattern, Syntax};
use super::principal::Principals;
use super::{Listed, Policy, PolicyError, Statement};
use crate::json::{Json, tree};

/// The version of the language that has variables.
const WITH_VARIABLES: &str = "2012-10-17";
const VERSIONS: &[&str] = &[WITH_VARIABLES, "2008-10-17"];

pub(super) fn parse(text: &str) -> Result<Policy, PolicyError> {
    if text.len() > IAM_POLICY_BYTES_MAX {
        return Err(PolicyError::TooLarge(IAM_POLICY_BYTES_MAX));
    }
    let document = |reason: &str| PolicyError::Document(reason.to_owned());
    let json = tree(text, IAM_POLICY_DEPTH_MAX).map_err(PolicyError::Document)?;
    let Json::Object(elements) = json else {
        return Err(document("expected a JSON object"));
    };
    let mut id = None;
    let mut variables = false;
    let mut statements = None;
    for (name, value) in elements {
        match (name.as_str(), value) {
            ("Version", Json::Text(version)) if VERSIONS.contains(&version.as_str()) => {
                variables = version == WITH_VARIABLES;
            }
            ("Version", _) => return Err(document("Version must be 2012-10-17 or 2008-10-17")),
            ("Id", Json::Text(text)) => id = Some(text),
            ("Id", _) => return Err(document("Id must be a string")),
            ("Statement", Json::List(list)) => statements = Some(list),
            ("Statement", one @ Json::Object(_)) => statements = Some(vec![one]),
            ("Statement", _) => return Err(document("Statement must be an object or an array")),
            (other, _) => return Err(document(&format!("unknown policy element \"{other}\""))),
        }
    }
    let statements = statements
        .filter(|list| !list.is_empty())
        .ok_or_else(|| document("Statement is missing or empty"))?;
    let statements = (1..)
        .zip(&statements)
        .map(|(number, json)| statement(number, json, variables))
        .collect::<Result<_, _>>()?;
    Ok(Policy {
        text_bytes: text.len(),
        id,
        statements,
    })
}

/// The elements of a statement that were parsed so far.
#[derive(Default)]
struct StatementElements {
    sid: Option<String>,
    denies: Option<bool>,
    principals: Option<Listed<Principals>>,
    actions: Option<Listed<Vec<Pattern>>>,
    resources: Option<Listed<Vec<Pattern>>>,
    conditions: Vec<Condition>,
}

fn statement(number: usize, json: &Json, variables: bool) -> Result<Statement, PolicyError> {
    let invalid = |reason: String| PolicyError::Statement { number, reason };
    let Json::Object(elements) = json else {
        return Err(invalid("expected a JSON object".to_owned()));
    };
    let mut parts = StatementElements::default();
    for (name, value) in elements {
        parts.take(name, value, variables).map_err(invalid)?;
    }
    Ok(Statement {
        sid: parts.sid,
        denies: parts
            .denies
            .ok_or_else(|| invalid("Effect is missing".to_owned()))?,
        principals: parts.principals,
        actions: parts.actions.ok_or(PolicyError::MissingAction(number))?,
        resources: parts.resources,
        conditions: parts.conditions,
    })
}

impl StatementElements {
    fn take(&mut self, name: &str, value: &Json, variables: bool) -> Result<(), String> {
        // Actions support only wildcards. Resources also support variables.
        let actions = Syntax {
            wildcards: true,
            variables: false,
        };
        let resources = Syntax {
            wildcards: true,
            variables,
        };
        match (name, value) {
            ("Sid", Json::Text(sid)) => self.sid = Some(sid.clone()),
            ("Sid", _) => return Err("Sid must be a string".to_owned()),
            ("Effect", Json::Text(effect)) if effect == "Allow" => self.denies = Some(false),
            ("Effect", Json::Text(effect)) if effect == "Deny" => self.denies = Some(true),
            ("Effect", _) => return Err("Effect must be Allow or Deny".to_owned()),
            ("Principal", value) => {
                once(
                    &mut self.principals,
                    name,
                    Listed::These(Principals::parse(value)?),
                )?;
            }
            ("NotPrincipal", value) => {
                once(
                    &mut self.principals,
                    name,
                    Listed::AllBut(Principals::parse(value)?),
                )?;
            }
            ("Action", value) => {
                once(
                    &mut self.actions,
                    name,
                    Listed::These(patterns(name, value, actions)?),
                )?;
            }
            ("NotAction", value) => {
                once(
                    &mut self.actions,
                    name,
                    Listed::AllBut(patterns(name, value, actions)?),
                )?;
            }
            ("Resource", value) => {
                once(
                    &mut self.resources,
                    name,
                    Listed::These(patterns(name, value, resources)?),
                )?;
            }
            ("NotResource", value) => {
                once(
                    &mut self.resources,
                    name,
                    Listed::AllBut(patterns(name, value, resources)?),
                )?;
            }
            ("Condition", value) => self.conditions = conditions(value, variables)?,
            (other, _) => return Err(format!("unknown statement element \"{other}\"")),
        }
        Ok(())
    }
}

/// Sets an element such as `Action`. It shares a slot with its negation (`NotAction`), so only one of them may be
/// present.
fn once<T>(part: &mut Option<T>, name: &str, value: T) -> Result<(), String> {
    if part.is_some() {
        return Err(format!(
            "{name} conflicts with an earlier element: use an element or its Not form, not both"
        ));
    }
    *part = Some(value);
    Ok(())
}

fn patterns(name: &str, value: &Json, syntax: Syntax) -> Result<Vec<Pattern>, String> {
    let one = |json: &Json| match json {
        Json::Text(text) if !text.is_empty() => Pattern::parse(text, syntax),
        _ => Err(format!("{name} must be a string, or an array of strings")),
    };
    match value {
        Json::List(list) if list.is_empty() => Err(format!("{name} must not be an empty array")),
        Json::List(list) => list.iter().map(one).collect(),
        single => Ok(vec![one(single)?]),
    }
}

fn conditions(value: &Json, variables: bool) -> Result<Vec<Condition>, String> {
    let Json::Object(operators) = value else {
        return Err("Condition must be an object".to_owned());
    };
    let mut conditions = Vec::new();
    for (operator, keys) in operators {
        let Json::Object(keys) = keys else {
            return Err(format!(
                "{operator} must be an object of condition keys and values"
            ));
        };
        for (key, values) in keys {
            conditions.push(Condition::parse(operator, key, values, variables)?);
        }
    }
    Ok(conditions)
}
