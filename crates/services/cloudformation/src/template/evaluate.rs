//! Evaluates expressions and records their references. A value that is not known yet evaluates to [`UNRESOLVED`].

use std::collections::{BTreeMap, BTreeSet};

use levada_host::stacks::{Physical, UNRESOLVED};
use serde_json::{Map, Value};

use super::functions;
use super::scalar::{self, Dialect};
use super::sections::Template;
use super::tree::{self, text};
use crate::graph::{self, Dependencies};
use crate::limits::{EXPANSION_BYTES_MAX, NAME_LEN_MAX, SECTION_ENTRIES_MAX};

/// The key of the placeholder for all attributes that a resource does not have yet.
pub(crate) const OTHER_ATTRIBUTES: &str = "{{*}}";

/// The deployed resources by logical ID.
pub(crate) type Deployed = BTreeMap<String, Physical>;

/// A template with the values that are known before its deployment.
pub(crate) struct Scope {
    pub(crate) template: Template,
    /// Parameters and pseudo parameters.
    variables: BTreeMap<String, Value>,
    conditions: BTreeMap<String, Value>,
    pub(crate) imports: BTreeMap<String, String>,
}

impl Scope {
    /// The value of a parameter or pseudo parameter, if it is a string.
    pub(crate) fn text_variable(&self, name: &str) -> Option<&str> {
        self.variables.get(name)?.as_str()
    }

    /// Evaluates the conditions.
    pub(crate) fn new(
        template: Template,
        variables: BTreeMap<String, Value>,
        imports: BTreeMap<String, String>,
    ) -> Result<Self, String> {
        let mut scope = Self {
            template,
            variables,
            conditions: BTreeMap::new(),
            imports,
        };
        let declared = scope.template.conditions.iter();
        let graph: Dependencies = declared
            .map(|(name, condition)| (name.clone(), conditions_in(condition)))
            .collect();
        let order = graph::sort(&graph).map_err(|cycle| {
            format!(
                "Circular dependency between conditions: [{}]",
                cycle.join(", ")
            )
        })?;
        let (deployed, mut bytes) = (Deployed::new(), 0);
        for name in order {
            let mut evaluator = Evaluator {
                bytes,
                ..Evaluator::new(&scope, &deployed)
            };
            let value = evaluator
                .test(&scope.template.conditions[name])
                .map_err(|error| format!("[/Conditions/{name}] {error}"))?;
            bytes = evaluator.bytes;
            scope.conditions.insert(
                name.to_owned(),
                value.map_or_else(|| UNRESOLVED.into(), Value::Bool),
            );
        }
        Ok(scope)
    }

    fn condition(&self, name: &str) -> Result<&Value, String> {
        self.conditions
            .get(name)
            .ok_or_else(|| format!("Unresolved condition dependency {name}"))
    }

    /// Whether a resource, output or branch is used. An unresolved condition counts as true.
    pub(crate) fn is_enabled(&self, condition: Option<&str>) -> Result<bool, String> {
        condition.map_or(Ok(true), |name| {
            Ok(self.condition(name)?.as_bool().unwrap_or(true))
        })
    }
}

/// An entry of a mapping. The unquoted key `yes` also matches the unquoted value `yes`, which has become `true`.
fn lookup<'a>(mapping: &'a Value, key: &str) -> Option<&'a Value> {
    mapping.get(key).or_else(|| {
        let mut entries = mapping.as_object()?.iter().take(SECTION_ENTRIES_MAX);
        let is_match = |name: &str| {
            name.len() <= NAME_LEN_MAX
                && text(&scalar::resolve(name, Dialect::Aws)).as_deref() == Some(key)
        };
        entries.find_map(|(name, value)| is_match(name).then_some(value))
    })
}

fn conditions_in(value: &Value) -> BTreeSet<String> {
    let own = value
        .get("Condition")
        .or_else(|| value.get("Fn::If")?.get(0));
    tree::children(value)
        .flat_map(conditions_in)
        .chain(own.and_then(text))
        .collect()
}

/// The names that an expression uses.
#[derive(Debug, Default)]
pub(crate) struct References {
    pub(crate) parameters: BTreeSet<String>,
    /// Logical IDs, each with the attribute of its `Fn::GetAtt`. The resources need not exist.
    pub(crate) resources: BTreeSet<(String, Option<String>)>,
    pub(crate) imports: BTreeSet<String>,
}

pub(crate) struct Evaluator<'a> {
    pub(crate) scope: &'a Scope,
    pub(crate) references: References,
    deployed: &'a Deployed,
    /// The size of all function results so far.
    bytes: usize,
    is_in_condition: bool,
}

impl<'a> Evaluator<'a> {
    pub(crate) fn new(scope: &'a Scope, deployed: &'a Deployed) -> Self {
        Self {
            scope,
            references: References::default(),
            deployed,
            bytes: 0,
            is_in_condition: false,
        }
    }

    /// Evaluates a condition or an assertion; `None` if it is unresolved.
    pub(crate) fn test(&mut self, condition: &Value) -> Result<Option<bool>, String> {
        self.is_in_condition = true;
        let value = self.evaluate(condition);
        self.is_in_condition = false;
        let References {
            resources, imports, ..
        } = std::mem::take(&mut self.references);
        if let Some(name) = resources.first().map(|(name, _)| name).or(imports.first()) {
            return Err(format!(
                "Unresolved dependencies [{name}]. A condition can refer only to parameters and mappings"
            ));
        }
        let value = value?;
        match functions::boolean(&value) {
            None if value != UNRESOLVED => Err("a condition must be true or false".into()),
            flag => Ok(flag),
        }
    }

    /// `AWS::NoValue` evaluates to null, and is removed from lists and objects. A literal null is retained.
    pub(crate) fn evaluate(&mut self, expression: &Value) -> Result<Value, String> {
        match expression {
            Value::Array(items) => {
                let mut values = Vec::new();
                for item in items {
                    values.extend(self.member(item)?);
                }
                Ok(values.into())
            }
            Value::Object(members) => {
                let mut values = Map::new();
                for (name, member) in members {
                    let is_reference =
                        name == "Ref" || (name == "Condition" && self.is_in_condition);
                    if members.len() == 1 && (is_reference || name.starts_with("Fn::")) {
                        self.charge_memory(0)?;
                        let value = self.call(name, member)?;
                        self.charge_memory(tree::bytes(&value))?;
                        return Ok(value);
                    }
                    if name.starts_with("Fn::") {
                        return Err(format!("{name} must be the only key of its object"));
                    }
                    values.extend(self.member(member)?.map(|value| (name.clone(), value)));
                }
                Ok(values.into())
            }
            scalar => Ok(scalar.clone()),
        }
    }

    /// Evaluates an expression for a transform. `None` if it depends on a resource, an import or a `NoEcho` parameter, whose
    /// value must not appear in the processed template.
    pub(super) fn evaluate_constant(
        &mut self,
        expression: &Value,
    ) -> Result<Option<Value>, String> {
        let value = self.evaluate(expression);
        let used = std::mem::take(&mut self.references);
        let mut parameters = used
            .parameters
            .iter()
            .filter_map(|name| self.scope.template.parameters.get(name));
        let is_constant = used.resources.is_empty()
            && used.imports.is_empty()
            && !parameters.any(|parameter| parameter.is_secret());
        Ok(is_constant.then_some(value?))
    }

    fn member(&mut self, expression: &Value) -> Result<Option<Value>, String> {
        let value = self.evaluate(expression)?;
        Ok((expression.is_null() || !value.is_null()).then_some(value))
    }

    /// Evaluates an expression that must be a scalar. `subject` identifies it in the error.
    pub(crate) fn string(&mut self, expression: &Value, subject: &str) -> Result<String, String> {
        text(&self.evaluate(expression)?).ok_or_else(|| format!("{subject} must be a string"))
    }

    fn charge_memory(&mut self, bytes: usize) -> Result<(), String> {
        self.bytes += bytes;
        if self.bytes > EXPANSION_BYTES_MAX {
            return Err("the template is too large after evaluating its functions".into());
        }
        Ok(())
    }

    fn call(&mut self, name: &str, argument: &Value) -> Result<Value, String> {
        match (name, tree::list(Some(argument))) {
            ("Ref", _) => {
                let target = self.string(argument, "the argument of Ref")?;
                Ok(self.reference(&target))
            }
            ("Condition", [Value::String(condition)]) => self.scope.condition(condition).cloned(),
            ("Fn::GetAtt", parts) => {
                let parts = parts
                    .iter()
                    .map(|part| self.string(part, "each argument of Fn::GetAtt"));
                let path = parts.collect::<Result<Vec<_>, _>>()?.join(".");
                self.attribute(&path)
            }
            ("Fn::If", [Value::String(condition), then, otherwise]) => {
                self.evaluate(if self.scope.is_enabled(Some(condition))? {
                    then
                } else {
                    otherwise
                })
            }
            ("Fn::If", _) => Err("Fn::If requires a condition name and two values".into()),
            ("Fn::Sub", [Value::String(format)]) => self.substitute(format, &Map::new()),
            ("Fn::Sub", [Value::String(format), Value::Object(locals)]) => {
                self.substitute(format, locals)
            }
            ("Fn::Sub", _) => Err("Fn::Sub requires a string, or a string and a map".into()),
            ("Fn::FindInMap", arguments @ ([_, _, _] | [_, _, _, _])) => {
                self.find_in_map(arguments)
            }
            ("Fn::FindInMap", _) => {
                Err("Fn::FindInMap requires a mapping name and two keys".into())
            }
            ("Fn::ImportValue", _) => {
                let export = self.string(argument, "the argument of Fn::ImportValue")?;
                let value = self
                    .scope
                    .imports
                    .get(&export)
                    .map_or(UNRESOLVED, String::as_str);
                self.references.imports.insert(export);
                Ok(value.into())
            }
            ("Fn::GetAZs", _) => {
                let region = text(&self.evaluate(argument)?).filter(|region| !region.is_empty());
                let region = region
                    .or_else(|| text(&self.reference("AWS::Region")))
                    .unwrap_or_default();
                Ok(('a'..='c').map(|zone| format!("{region}{zone}")).collect())
            }
            _ => functions::call(name, &self.evaluate(argument)?),
        }
    }

    fn reference(&mut self, name: &str) -> Value {
        if let Some(value) = self.scope.variables.get(name) {
            self.references.parameters.insert(name.to_owned());
            return value.clone();
        }
        self.references.resources.insert((name.to_owned(), None));
        self.deployed
            .get(name)
            .map_or(UNRESOLVED, |physical| &physical.id)
            .into()
    }

    fn attribute(&mut self, path: &str) -> Result<Value, String> {
        let (resource, name) = path
            .split_once('.')
            .ok_or("Fn::GetAtt requires a logical ID and an attribute name")?;
        self.references
            .resources
            .insert((resource.to_owned(), Some(name.to_owned())));
        let Some(physical) = self.deployed.get(resource) else {
            return Ok(UNRESOLVED.into());
        };
        physical
            .attributes
            .get(name)
            .or_else(|| physical.attributes.get(OTHER_ATTRIBUTES))
            .cloned()
            .ok_or_else(|| format!("resource {resource} has no attribute {name}"))
    }

    fn substitute(&mut self, format: &str, locals: &Map<String, Value>) -> Result<Value, String> {
        let mut values = BTreeMap::new();
        for (name, expression) in locals {
            values.insert(name.as_str(), self.evaluate(expression)?);
        }
        let (mut result, mut rest, mut is_unresolved) = (String::new(), format, false);
        while let Some((before, tail)) = rest.split_once("${") {
            let Some((name, after)) = tail.split_once('}') else {
                break;
            };
            result.push_str(before);
            rest = after;
            let value = match (name.strip_prefix('!'), values.get(name.trim())) {
                (Some(literal), _) => format!("${{{literal}}}").into(),
                (None, Some(value)) => value.clone(),
                (None, None) if name.contains('.') => self.attribute(name.trim())?,
                (None, None) => self.reference(name.trim()),
            };
            let part = text(&value).or_else(|| value.is_null().then(String::new));
            let part =
                part.ok_or_else(|| format!("variable {name} in Fn::Sub must be a string"))?;
            self.charge_memory(part.len())?;
            is_unresolved |= part == UNRESOLVED;
            result.push_str(&part);
        }
        Ok(if is_unresolved {
            UNRESOLVED.into()
        } else {
            (result + rest).into()
        })
    }

    fn find_in_map(&mut self, arguments: &[Value]) -> Result<Value, String> {
        let keys = arguments[..3]
            .iter()
            .map(|key| self.string(key, "each key of Fn::FindInMap"));
        let keys = keys.collect::<Result<Vec<_>, _>>()?;
        if keys.iter().any(|key| key == UNRESOLVED) {
            return Ok(UNRESOLVED.into());
        }
        let mapping = self.scope.template.mappings.get(&keys[0]);
        if let Some(value) =
            mapping.and_then(|mapping| lookup(lookup(mapping, &keys[1])?, &keys[2]))
        {
            return Ok(value.clone());
        }
        match arguments
            .get(3)
            .and_then(|options| options.get("DefaultValue"))
        {
            Some(default) => self.evaluate(default),
            None => Err(format!("Unable to get mapping for {}", keys.join("::"))),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::template::syntax::parse;

    fn evaluate(expression: &str) -> Result<Value, String> {
        let template = "Mappings: {M: {a: {b: [1, 2]}}}\nResources: {Q: {Type: T}}\n\
            Conditions: {Large: !Not [!Condition Small], Small: !Equals [!Ref Size, 5]}";
        let variables = [
            ("Size".into(), "5".into()),
            ("AWS::NoValue".into(), Value::Null),
        ];
        let scope = Scope::new(
            Template::read(parse(template)?)?,
            variables.into(),
            BTreeMap::new(),
        )?;
        let deployed = [("Q".to_owned(), Physical::new("url").with("Arn", "arn"))].into();
        Evaluator::new(&scope, &deployed).evaluate(&parse(expression)?)
    }

    #[test]
    fn functions_return_their_documented_values() {
        for (expression, expected) in [
            (
                "!Sub ['${Q} ${Q.Arn} ${Size} ${!Q} ${x} ${', {x: '${Q}'}]",
                json!("url arn 5 ${Q} ${Q} ${"),
            ),
            (
                "[null, !If [Large, a, !Ref 'AWS::NoValue'], !If [Small, b, c]]",
                json!([null, "b"]),
            ),
            ("!Join ['-', !FindInMap [M, a, b]]", json!("1-2")),
            ("!FindInMap [M, a, c, DefaultValue: d]", json!("d")),
            ("!Select ['1', !Split [',', 'a,,c']]", json!("")),
            ("!Base64 hi", json!("aGk=")),
            (
                "!Cidr [10.0.0.0/24, 2, 5]",
                json!(["10.0.0.0/27", "10.0.0.32/27"]),
            ),
            ("!Join ['', [a, !Sub 'b${Later}']]", json!(UNRESOLVED)),
            ("Condition: Small", json!({"Condition": "Small"})),
        ] {
            assert_eq!(evaluate(expression), Ok(expected), "{expression}");
        }
    }

    #[test]
    fn nested_substitutions_cannot_exhaust_memory() {
        let bomb = (0..15).fold("x".repeat(100), |inner, _| {
            format!("!Sub ['{}', {{x: {inner}}}]", "${x}".repeat(10))
        });
        assert!(evaluate(&bomb).unwrap_err().contains("too large"));
    }
}
