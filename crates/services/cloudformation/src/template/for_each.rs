//! Expands the `Fn::ForEach` loops of the `AWS::LanguageExtensions` transform.

use levada_host::stacks::UNRESOLVED;
use serde_json::{Map, Value};

use super::evaluate::Evaluator;
use super::sections::LOOP_PREFIX;
use super::tree;
use crate::limits::EXPANSION_BYTES_MAX;

/// Replaces every loop in a section with its output.
pub(super) fn expand(section: &mut Value, evaluator: Evaluator<'_>) -> Result<(), String> {
    Expander {
        evaluator,
        bytes: 0,
    }
    .expand(section)
}

struct Expander<'a> {
    evaluator: Evaluator<'a>,
    /// The size of everything that was generated.
    bytes: usize,
}

/// A loop's variable in one iteration.
struct Binding<'a> {
    name: &'a str,
    value: &'a str,
}

impl Expander<'_> {
    fn expand(&mut self, value: &mut Value) -> Result<(), String> {
        match value {
            Value::Array(items) => items.iter_mut().try_for_each(|item| self.expand(item)),
            Value::Object(members) => std::mem::take(members)
                .into_iter()
                .try_for_each(|(key, member)| self.add(members, key, member)),
            _ => Ok(()),
        }
    }

    fn add(
        &mut self,
        output: &mut Map<String, Value>,
        key: String,
        mut member: Value,
    ) -> Result<(), String> {
        if key.starts_with(LOOP_PREFIX) {
            return self
                .iterate(output, &member)
                .map_err(|error| format!("{key:.255}: {error}"));
        }
        self.expand(&mut member)?;
        insert_new(output, key, member)
    }

    fn iterate(
        &mut self,
        output: &mut Map<String, Value>,
        arguments: &Value,
    ) -> Result<(), String> {
        let [Value::String(name), collection, body @ Value::Object(_)] =
            tree::list(Some(arguments))
        else {
            return Err("a loop requires an identifier, a collection and a map".into());
        };
        let items = match self.evaluator.evaluate_constant(collection)? {
            Some(Value::Array(items)) if !items.iter().any(|item| item == UNRESOLVED) => items,
            Some(other) if tree::is_unresolved(&other) => return Err("specify a value for the parameter of the collection".into()),
            _ => return Err("the collection must be a list that does not depend on resources, imports or NoEcho parameters".into()),
        };
        for item in items {
            let value = &tree::text(&item).ok_or("each item of the collection must be a string")?;
            if let Value::Object(members) = self.substitute(body, &Binding { name, value })? {
                members
                    .into_iter()
                    .try_for_each(|(key, member)| self.add(output, key, member))?;
            }
        }
        Ok(())
    }

    /// Copies a tree, replacing the variable in keys, `Ref` and `Fn::Sub`.
    fn substitute(&mut self, value: &Value, binding: &Binding<'_>) -> Result<Value, String> {
        self.charge_memory(tree::node_bytes(value))?;
        let members = match value {
            Value::Object(members) => members,
            Value::Array(items) => {
                return items
                    .iter()
                    .map(|item| self.substitute(item, binding))
                    .collect();
            }
            scalar => return Ok(scalar.clone()),
        };
        if members.len() == 1 && members.get("Ref").is_some_and(|name| name == binding.name) {
            self.charge_memory(binding.value.len())?;
            return Ok(binding.value.into());
        }
        let mut output = Map::new();
        for (key, member) in members {
            let mut member = self.substitute(member, binding)?;
            if key == "Fn::Sub"
                && let Some(format) = tree::sub_format(&mut member)
            {
                *format = self.replace(format, binding)?;
                // The name of a condition must be a plain string.
                if members.len() == 1 && !format.contains("${") && !format.contains("&{") {
                    return Ok(format.as_str().into());
                }
            }
            insert_new(&mut output, self.replace(key, binding)?, member)?;
        }
        Ok(output.into())
    }

    /// Replaces the loop variable in a string. The form `&{Name}` omits the characters that a logical ID cannot
    /// contain.
    fn replace(
        &mut self,
        text: &str,
        Binding { name, value }: &Binding<'_>,
    ) -> Result<String, String> {
        let count = text.matches('{').count();
        if count == 0 {
            return Ok(text.to_owned());
        }
        self.charge_memory(name.len() + count * value.len())?;
        let alphanumeric = value.replace(|c: char| !c.is_ascii_alphanumeric(), "");
        Ok(text
            .replace(&format!("&{{{name}}}"), &alphanumeric)
            .replace(&format!("${{{name}}}"), &value.replace("${", "${!")))
    }

    fn charge_memory(&mut self, bytes: usize) -> Result<(), String> {
        self.bytes += bytes;
        if self.bytes > EXPANSION_BYTES_MAX {
            return Err("the template is too large after expanding its loops".into());
        }
        Ok(())
    }
}

fn insert_new(members: &mut Map<String, Value>, key: String, value: Value) -> Result<(), String> {
    if members.contains_key(&key) {
        return Err(format!(
            "Fn::ForEach generates the duplicate key {key:.255}"
        ));
    }
    members.insert(key, value);
    Ok(())
}
