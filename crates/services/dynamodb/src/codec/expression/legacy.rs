//! Converts the legacy parameters `Expected`, `AttributeUpdates`, `KeyConditions` and the filters to the same steps as
//! expressions.
//!
//! Source: "Legacy conditional parameters" in the DynamoDB developer guide.

use std::collections::BTreeMap;

use levada_types::AttributeValue;
use levada_wire::model::input;

use super::{Comparator, ConditionStep, KeyQuery, Operand, Path, SetStep, Update, key_query};
use crate::codec::DynamoDbError;

input! {
    /// A legacy condition in `Expected`.
    pub struct ExpectedAttributeValue {
        /// The value that the attribute must equal.
        pub value: Option<AttributeValue>,
        /// Whether the attribute must exist. True requires a value.
        pub exists: Option<bool>,
        /// The comparison operator.
        pub comparison_operator: Option<String>,
        /// The operands of the comparison.
        pub attribute_value_list: Option<Vec<AttributeValue>>,
    }
}

input! {
    /// A legacy update of one attribute.
    pub struct AttributeValueUpdate {
        /// The operand of the update.
        pub value: Option<AttributeValue>,
        /// `PUT`, `ADD` or `DELETE`. The default is `PUT`.
        pub action: Option<String>,
    }
}

input! {
    /// A condition on an attribute.
    pub struct Condition {
        /// The operands of the comparison.
        pub attribute_value_list: Option<Vec<AttributeValue>>,
        /// The comparison operator.
        pub comparison_operator: Option<String>,
    }
}

type Steps = Vec<ConditionStep>;

/// Converts the legacy `Expected` parameter to condition steps.
pub fn expected(
    expected: Option<&BTreeMap<String, ExpectedAttributeValue>>,
    operator: Option<&str>,
) -> Result<Steps, DynamoDbError> {
    let mut tests = Vec::new();
    for (name, expected) in expected.into_iter().flatten() {
        let path = Path::attribute(name);
        let invalid =
            |what: &str| DynamoDbError::invalid(format_args!("{what} for Attribute: {name}"));
        let list = match (&expected.value, &expected.attribute_value_list) {
            (Some(_), Some(_)) => {
                return Err(invalid(
                    "Value and AttributeValueList cannot be used together",
                ));
            }
            // KCL 1.x passes the operand in `Value` instead of `AttributeValueList`.
            (Some(value), None) => Some(std::slice::from_ref(value)),
            (None, list) => list.as_deref(),
        };
        if let Some(comparison) = &expected.comparison_operator {
            if expected.exists.is_some() {
                return Err(invalid(
                    "Exists and ComparisonOperator cannot be used together",
                ));
            }
            if list.is_none() && !matches!(comparison.as_str(), "NULL" | "NOT_NULL") {
                return Err(invalid(&format!(
                    "Value or AttributeValueList must be used with ComparisonOperator: {comparison}"
                )));
            }
            tests.push(comparison_steps(
                path,
                comparison,
                list.unwrap_or_default(),
            )?);
            continue;
        }
        if expected.attribute_value_list.is_some() {
            return Err(invalid(
                "AttributeValueList can only be used with a ComparisonOperator",
            ));
        }
        tests.push(match (&expected.value, expected.exists) {
            (Some(_), Some(false)) => {
                return Err(invalid("Value cannot be used when Exists is false"));
            }
            (Some(value), _) => vec![ConditionStep::Compare(
                Comparator::Eq,
                Operand::Path(path),
                Operand::Value(value.clone()),
            )],
            (None, Some(false)) => vec![ConditionStep::Absent(path)],
            (None, _) => {
                let exists = expected.exists.map_or("null", |_| "true");
                return Err(invalid(&format!(
                    "Value must be provided when Exists is {exists}"
                )));
            }
        });
    }
    Ok(combine(tests, operator))
}

/// Converts a legacy `QueryFilter` or `ScanFilter` to condition steps.
pub fn filter(
    conditions: Option<&BTreeMap<String, Condition>>,
    operator: Option<&str>,
) -> Result<Steps, DynamoDbError> {
    let tests = conditions.into_iter().flatten().map(|(name, condition)| {
        let list = condition
            .attribute_value_list
            .as_deref()
            .unwrap_or_default();
        let comparison = condition.comparison_operator.as_deref().unwrap_or("EQ");
        comparison_steps(Path::attribute(name), comparison, list)
    });
    Ok(combine(tests.collect::<Result<_, _>>()?, operator))
}

/// Converts the legacy `KeyConditions` parameter.
pub fn key_conditions(
    conditions: &BTreeMap<String, Condition>,
    hash: &str,
    range: Option<&str>,
) -> Result<KeyQuery, DynamoDbError> {
    // Sort the hash key first, because errors about any other attribute are reported as range key errors.
    let mut named: Vec<(&String, &Condition)> = conditions.iter().collect();
    named.sort_by_key(|(name, _)| *name != hash);
    let mut steps = Vec::new();
    for (name, condition) in named {
        let list = condition
            .attribute_value_list
            .as_deref()
            .unwrap_or_default();
        let comparison = condition.comparison_operator.as_deref().unwrap_or("EQ");
        let and = !steps.is_empty();
        steps.extend(comparison_steps(Path::attribute(name), comparison, list)?);
        if and {
            steps.push(ConditionStep::And);
        }
    }
    key_query(&steps, hash, range)
}

/// Converts the legacy `AttributesToGet` parameter to a projection.
pub fn projection_of_names(names: Option<&[String]>) -> Vec<Path> {
    names.into_iter().flatten().map(Path::attribute).collect()
}

/// Combines conditions with `AND` or `OR`.
fn combine(tests: Vec<Steps>, operator: Option<&str>) -> Steps {
    let mut steps = Vec::new();
    for test in tests {
        let is_first = steps.is_empty();
        steps.extend(test);
        if !is_first {
            steps.push(if operator == Some("OR") {
                ConditionStep::Or
            } else {
                ConditionStep::And
            });
        }
    }
    steps
}

fn comparison_steps(
    path: Path,
    operator_name: &str,
    list: &[AttributeValue],
) -> Result<Steps, DynamoDbError> {
    let count_fits = match operator_name {
        "NULL" | "NOT_NULL" => list.is_empty(),
        "BETWEEN" => list.len() == 2,
        "IN" => !list.is_empty(),
        _ => list.len() == 1,
    };
    if !count_fits {
        return Err(DynamoDbError::invalid(format_args!(
            "Invalid number of argument(s) for the {operator_name} ComparisonOperator"
        )));
    }
    let value = |n: usize| Operand::Value(list.get(n).cloned().unwrap_or(AttributeValue::Null));
    let compare =
        |comparator| ConditionStep::Compare(comparator, Operand::Path(path.clone()), value(0));
    Ok(vec![match operator_name {
        "EQ" => compare(Comparator::Eq),
        "NE" => compare(Comparator::Ne),
        "LT" => compare(Comparator::Lt),
        "LE" => compare(Comparator::Le),
        "GT" => compare(Comparator::Gt),
        "GE" => compare(Comparator::Ge),
        "NULL" => ConditionStep::Absent(path),
        "NOT_NULL" => ConditionStep::Exists(path),
        "BEGINS_WITH" => ConditionStep::BeginsWith(Operand::Path(path), value(0)),
        "CONTAINS" => ConditionStep::Contains(Operand::Path(path), value(0)),
        "NOT_CONTAINS" => {
            let contains = ConditionStep::Contains(Operand::Path(path), value(0));
            return Ok(vec![contains, ConditionStep::Not]);
        }
        "BETWEEN" => ConditionStep::Between(Operand::Path(path), value(0), value(1)),
        "IN" => {
            let list = list.iter().cloned().map(Operand::Value);
            ConditionStep::AnyOf(Operand::Path(path), list.collect())
        }
        other => {
            return Err(DynamoDbError::validation(format!(
                "1 validation error detected: Value '{other}' at 'comparisonOperator' failed to satisfy constraint: Member must satisfy enum value set: [EQ, NE, IN, LE, LT, GE, GT, BETWEEN, NOT_NULL, NULL, CONTAINS, NOT_CONTAINS, BEGINS_WITH]"
            )));
        }
    }])
}

/// Converts the legacy `AttributeUpdates` parameter to an update.
pub fn updates(
    updates: Option<&BTreeMap<String, AttributeValueUpdate>>,
) -> Result<Update, DynamoDbError> {
    let mut update = Update::default();
    for (name, one) in updates.into_iter().flatten() {
        let path = Path::attribute(name);
        let action = one.action.as_deref().unwrap_or("PUT");
        match (action, &one.value) {
            ("PUT", Some(value)) => {
                update.set.push((path, vec![SetStep::Value(value.clone())]));
            }
            ("ADD", Some(value)) => update.add.push((path, value.clone())),
            ("DELETE", Some(value)) => update.delete.push((path, value.clone())),
            ("DELETE", None) => update.remove.push(path),
            ("PUT" | "ADD", None) => {
                return Err(DynamoDbError::invalid(format_args!(
                    "Only DELETE action is allowed when no attribute value is specified"
                )));
            }
            (other, _) => {
                return Err(DynamoDbError::validation(format!(
                    "1 validation error detected: Value '{other}' at 'attributeUpdates.{name}.member.action' failed to satisfy constraint: Member must satisfy enum value set: [ADD, PUT, DELETE]"
                )));
            }
        }
    }
    Ok(update)
}
