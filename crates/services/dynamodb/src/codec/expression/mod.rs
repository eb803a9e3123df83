//! Parses condition, filter, update and projection expressions into steps for the engine.
//!
//! Placeholders for names and values are substituted here. Unlike AWS, Levada accepts reserved words as attribute
//! names. Source: "Using expressions in DynamoDB" in the developer guide.

mod condition;
mod expansion;
mod legacy;
mod lexer;
mod parser;
mod update;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use levada_types::limits::{EXPRESSION_BYTES_MAX, EXPRESSION_VARIABLES_BYTES_MAX};
use levada_types::{AttributeValue, Item};

use super::DynamoDbError;

pub use condition::{KeyQuery, RangeTest, key_query};
pub use legacy::{
    AttributeValueUpdate, Condition, ExpectedAttributeValue, expected, filter, key_conditions,
    projection_of_names, updates,
};
use parser::Parser;

/// One component of an attribute path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PathStep {
    /// A map key.
    Name(String),
    /// A list index.
    Index(u32),
}

/// The path of a value in an item. It starts with an attribute name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Path(pub Vec<PathStep>);

impl Path {
    /// The path of a top-level attribute.
    pub fn attribute(name: impl Into<String>) -> Self {
        Self(vec![PathStep::Name(name.into())])
    }

    /// The name of the top-level attribute.
    pub fn first(&self) -> &str {
        match self.0.first() {
            Some(PathStep::Name(name)) => name,
            _ => "",
        }
    }
}

impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let steps: Vec<String> = self
            .0
            .iter()
            .map(|step| match step {
                PathStep::Name(name) => name.clone(),
                PathStep::Index(index) => format!("[{index}]"),
            })
            .collect();
        write!(f, "[{}]", steps.join(", "))
    }
}

/// An operand of a comparison.
#[derive(Clone, Debug, PartialEq)]
pub enum Operand {
    /// The item's value at a path.
    Path(Path),
    /// A literal value, such as that of a `:value` placeholder.
    Value(AttributeValue),
    /// The size of the item's value at a path.
    Size(Path),
}

/// How two values are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparator {
    /// `=`
    Eq,
    /// `<>`
    Ne,
    /// `<`
    Lt,
    /// `<=`
    Le,
    /// `>`
    Gt,
    /// `>=`
    Ge,
}

/// A step of a condition for a stack machine. Tests push a result; `And`, `Or` and `Not` pop their operands.
#[derive(Clone, Debug, PartialEq)]
pub enum ConditionStep {
    /// Compares two operands.
    Compare(Comparator, Operand, Operand),
    /// `BETWEEN`: the first operand is between the other two, inclusive.
    Between(Operand, Operand, Operand),
    /// `IN`: the operand equals one of the listed operands.
    AnyOf(Operand, Vec<Operand>),
    /// `attribute_exists`.
    Exists(Path),
    /// `attribute_not_exists`.
    Absent(Path),
    /// `attribute_type`.
    HasType(Path, String),
    /// `begins_with`, on a string or binary value.
    BeginsWith(Operand, Operand),
    /// `contains`, on a string, set or list.
    Contains(Operand, Operand),
    /// Pops two results and pushes their logical AND.
    And,
    /// Pops two results and pushes their logical OR.
    Or,
    /// Negates the top result.
    Not,
}

/// A stack machine instruction that computes the new value in a `SET` action.
#[derive(Clone, Debug, PartialEq)]
pub enum SetStep {
    /// Pushes the item's value at a path.
    Path(Path),
    /// Pushes a literal value.
    Value(AttributeValue),
    /// Replaces the top value with the item's value at a path, if that exists.
    IfNotExists(Path),
    /// Adds the top two values.
    Plus,
    /// Subtracts the top value from the one below it.
    Minus,
    /// Appends the top list to the one below it.
    ListAppend,
}

/// A parsed update expression.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Update {
    /// The `SET` actions: each path and its new value.
    pub set: Vec<(Path, Vec<SetStep>)>,
    /// The paths to remove.
    pub remove: Vec<Path>,
    /// The `ADD` actions on numbers and sets.
    pub add: Vec<(Path, AttributeValue)>,
    /// The `DELETE` actions, which remove elements from sets.
    pub delete: Vec<(Path, AttributeValue)>,
}

impl Update {
    /// All paths that the update modifies.
    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        let set = self.set.iter().map(|(path, _)| path);
        let others = self.add.iter().chain(&self.delete).map(|(path, _)| path);
        set.chain(&self.remove).chain(others)
    }
}

/// The name and value placeholders of a request, and which of them its expressions have used.
#[derive(Debug)]
pub struct Variables<'a> {
    names: Option<&'a BTreeMap<String, String>>,
    values: Option<&'a Item>,
    used: BTreeSet<String>,
    seen_expression: bool,
    /// The remaining memory budget for substituting placeholders.
    expansion_left: usize,
}

impl<'a> Variables<'a> {
    /// Validates the placeholders of a request.
    pub fn new(
        names: Option<&'a BTreeMap<String, String>>,
        values: Option<&'a Item>,
    ) -> Result<Self, DynamoDbError> {
        let of_names = names.into_iter().flatten();
        let bytes: usize = of_names.map(|(key, name)| key.len() + name.len()).sum();
        let of_values = values.into_iter().flatten();
        let bytes = bytes
            + of_values
                .map(|(key, v)| key.len() + v.size())
                .sum::<usize>();
        if bytes > EXPRESSION_VARIABLES_BYTES_MAX {
            // This message is not verified against AWS.
            return Err(DynamoDbError::validation(
                "The total size of ExpressionAttributeNames and ExpressionAttributeValues has exceeded the maximum allowed size",
            ));
        }
        for name in names.into_iter().flat_map(BTreeMap::values) {
            super::shape::check_attribute_name(name).map_err(DynamoDbError::invalid)?;
        }
        let of_names = names.into_iter().flatten().map(|(_, name)| name.len());
        let of_values = values
            .into_iter()
            .flat_map(Item::values)
            .map(expansion::estimate_memory);
        Ok(Self {
            expansion_left: expansion::budget(of_names.chain(of_values).sum()),
            names,
            values,
            used: BTreeSet::new(),
            seen_expression: false,
        })
    }

    /// Parses the condition in the request member `what`. Returns no steps if it is absent.
    pub fn condition(
        &mut self,
        what: &'static str,
        text: Option<&str>,
    ) -> Result<Vec<ConditionStep>, DynamoDbError> {
        self.parse(what, text, |parser| parser.condition())
    }

    /// Parses an update expression.
    pub fn update(&mut self, text: Option<&str>) -> Result<Update, DynamoDbError> {
        self.parse("UpdateExpression", text, |parser| parser.update())
    }

    /// Parses a projection expression. Returns no paths if it is absent.
    pub fn projection(&mut self, text: Option<&str>) -> Result<Vec<Path>, DynamoDbError> {
        self.parse("ProjectionExpression", text, |parser| parser.projection())
    }

    fn parse<T: Default>(
        &mut self,
        what: &'static str,
        text: Option<&str>,
        parse: impl FnOnce(&mut Parser<'_, 'a>) -> Result<T, DynamoDbError>,
    ) -> Result<T, DynamoDbError> {
        let Some(text) = text else {
            return Ok(T::default());
        };
        self.seen_expression = true;
        if text.trim().is_empty() {
            let message = format!("Invalid {what}: The expression can not be empty;");
            return Err(DynamoDbError::validation(message));
        }
        if text.len() > EXPRESSION_BYTES_MAX {
            let message = format!(
                "Invalid {what}: Expression size has exceeded the maximum allowed size; expression size: {}",
                text.len()
            );
            return Err(DynamoDbError::validation(message));
        }
        let mut parser = Parser::new(what, text, self)?;
        let parsed = parse(&mut parser)?;
        parser.end()?;
        Ok(parsed)
    }

    /// Call this after parsing all expressions. Fails if a placeholder is unused.
    pub fn finish(self) -> Result<(), DynamoDbError> {
        let given = [
            (
                "ExpressionAttributeNames",
                self.names.map(|names| names.keys().collect::<Vec<_>>()),
            ),
            (
                "ExpressionAttributeValues",
                self.values.map(|v| v.keys().collect()),
            ),
        ];
        for (member, keys) in given {
            let Some(keys) = keys else { continue };
            if !self.seen_expression {
                let message = format!("{member} can only be specified when using expressions");
                return Err(DynamoDbError::validation(message));
            }
            if keys.is_empty() {
                let message = format!("{member} must not be empty");
                return Err(DynamoDbError::validation(message));
            }
            let unused: Vec<&str> = keys
                .into_iter()
                .filter(|key| !self.used.contains(*key))
                .map(String::as_str)
                .collect();
            if !unused.is_empty() {
                let message = format!(
                    "Value provided in {member} unused in expressions: keys: {{{}}}",
                    unused.join(", ")
                );
                return Err(DynamoDbError::validation(message));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
