//! The validation trait, constraints and enums that DynamoDB requests share.

use levada_types::limits::{TABLE_ARN_LEN_MAX, TABLE_NAME_LEN_MAX, TABLE_NAME_LEN_MIN};
use levada_wire::kinesis::pattern;
use levada_wire::model::{Text, Violations, values};

use super::DynamoDbError;

/// The validation that every request implements.
pub trait Shape {
    /// Records the violated constraints of the model.
    fn violations(&self, _: &mut Violations) {}

    /// Runs the checks beyond the model's constraints that do not depend on the table.
    fn check_arguments(&self) -> Result<(), DynamoDbError> {
        Ok(())
    }

    /// Runs all checks that do not depend on the table.
    fn validate(&self) -> Result<(), DynamoDbError> {
        let mut violations = Violations::default();
        self.violations(&mut violations);
        if let Some(message) = violations.message() {
            return Err(DynamoDbError::validation(message));
        }
        self.check_arguments()
    }
}

/// A table's name, or its ARN.
pub(super) const TABLE: Text = Text::new(None, 1, TABLE_ARN_LEN_MAX);
/// An index's name.
pub(super) const INDEX_NAME: Text =
    Text::new(Some(&pattern::NAME), TABLE_NAME_LEN_MIN, TABLE_NAME_LEN_MAX);
pub(super) const ATTRIBUTE_NAME: Text = Text::new(None, 0, ATTRIBUTE_NAME_LEN_MAX);

pub(super) use super::value::{ATTRIBUTE_NAME_LEN_MAX, check_attribute_name};

/// Checks the name of a table.
pub fn check_table_name(name: &str) -> Result<(), DynamoDbError> {
    let fits = (TABLE_NAME_LEN_MIN..=TABLE_NAME_LEN_MAX).contains(&name.len());
    let is_name = name
        .bytes()
        .all(|b| b.is_ascii_alphanumeric() || matches!(b, b'_' | b'.' | b'-'));
    if fits && is_name {
        return Ok(());
    }
    Err(DynamoDbError::validation(
        "Invalid table/index name.  Table/index names must be between 3 and 255 characters long, and may contain only the characters a-z, A-Z, 0-9, '_', '-', and '.'",
    ))
}

/// Extracts the table name from a request member that is either a name or an ARN.
pub fn table_name(given: Option<&str>) -> &str {
    let given = given.unwrap_or_default();
    match given.strip_prefix("arn:") {
        Some(_) => {
            let resource = given.split_once(":table/").map_or("", |(_, rest)| rest);
            resource.split('/').next().unwrap_or_default()
        }
        None => given,
    }
}

values! {
    /// The attributes that a write returns.
    pub enum ReturnValues {
        /// No attributes.
        #[default]
        None = "NONE",
        /// The whole item before the write.
        AllOld = "ALL_OLD",
        /// The updated attributes before the write.
        UpdatedOld = "UPDATED_OLD",
        /// The whole item after the write.
        AllNew = "ALL_NEW",
        /// The updated attributes after the write.
        UpdatedNew = "UPDATED_NEW",
    }
}

values! {
    /// The attributes to return if a condition fails.
    pub enum ReturnOnFailure {
        /// The whole item.
        AllOld = "ALL_OLD",
        /// No attributes.
        #[default]
        None = "NONE",
    }
}

values! {
    /// The level of detail at which consumed capacity is returned.
    pub enum ReturnCapacity {
        /// The consumed capacity of the table and of each index.
        Indexes = "INDEXES",
        /// Only the total consumed capacity.
        Total = "TOTAL",
        /// Consumed capacity is not returned.
        #[default]
        None = "NONE",
    }
}

values! {
    /// The operator that combines legacy conditions.
    pub enum ConditionalOperator {
        /// All conditions must be true.
        #[default]
        And = "AND",
        /// At least one condition must be true.
        Or = "OR",
    }
}

values! {
    /// The attributes that a query or a scan returns.
    pub enum Select {
        /// All attributes.
        #[default]
        AllAttributes = "ALL_ATTRIBUTES",
        /// The attributes that the index projects.
        AllProjectedAttributes = "ALL_PROJECTED_ATTRIBUTES",
        /// Only the attributes in the request's projection.
        SpecificAttributes = "SPECIFIC_ATTRIBUTES",
        /// Only the number of items.
        Count = "COUNT",
    }
}

/// Converts a validated enum name. Returns the default if it is absent.
pub(super) fn named<T: levada_wire::model::Values + Default>(name: Option<&str>) -> T {
    name.and_then(T::from_name).unwrap_or_default()
}

pub(super) fn check_collection_metrics(violations: &mut Violations, value: &Option<String>) {
    violations.one_of_names("returnItemCollectionMetrics", value, &["SIZE", "NONE"]);
}

/// Rejects a request that mixes legacy parameters and expressions.
pub(super) fn reject_mixed_parameters(
    legacy: &[(&str, bool)],
    expressions: &[(&str, bool)],
) -> Result<(), DynamoDbError> {
    let given = |members: &[(&str, bool)]| {
        let given = members.iter().filter(|(_, is_set)| *is_set);
        given.map(|(name, _)| *name).collect::<Vec<_>>().join(", ")
    };
    let (legacy, expressions) = (given(legacy), given(expressions));
    if legacy.is_empty() || expressions.is_empty() {
        return Ok(());
    }
    Err(DynamoDbError::validation(format!(
        "Can not use both expression and non-expression parameters in the same request: Non-expression parameters: {{{legacy}}} Expression parameters: {{{expressions}}}"
    )))
}
