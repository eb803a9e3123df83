//! The actions on one item: `PutItem`, `GetItem`, `UpdateItem`, `DeleteItem`.

use std::collections::BTreeMap;

use levada_types::Item;
use levada_wire::model::{Violations, input};
use serde::Serialize;

use super::expression::{
    ConditionStep, ExpectedAttributeValue, Path, Update, Variables, expected, projection_of_names,
    updates,
};
use super::shape::{
    ATTRIBUTE_NAME, ConditionalOperator, ReturnCapacity, ReturnOnFailure, ReturnValues, Shape,
    TABLE, check_collection_metrics, named, reject_mixed_parameters,
};
use super::{AttributeValueUpdate, DynamoDbError, value};

/// Declares a request that writes one item, with the members that all such requests share.
macro_rules! write_input {
    ($(#[$doc:meta])* pub struct $name:ident {
        $($(#[$member_doc:meta])* pub $member:ident: $kind:ty,)*
    }) => {
        input! {
            $(#[$doc])*
            pub struct $name {
                $($(#[$member_doc])* pub $member: $kind,)*
                /// The table's name or ARN.
                pub table_name: Option<String>,
                /// Legacy: conditions on attributes.
                pub expected: Option<BTreeMap<String, ExpectedAttributeValue>>,
                /// Legacy: a [`ConditionalOperator`].
                pub conditional_operator: Option<String>,
                /// The condition.
                pub condition_expression: Option<String>,
                /// The substitutions for `#name` placeholders.
                pub expression_attribute_names: Option<BTreeMap<String, String>>,
                /// The substitutions for `:value` placeholders.
                pub expression_attribute_values: Option<Item>,
                /// The attributes to return; see [`ReturnValues`].
                pub return_values: Option<String>,
                /// The attributes to return if the condition fails; see [`ReturnOnFailure`].
                pub return_values_on_condition_check_failure: Option<String>,
                /// Whether to return the consumed capacity; see [`ReturnCapacity`].
                pub return_consumed_capacity: Option<String>,
                /// Ignored.
                pub return_item_collection_metrics: Option<String>,
            }
        }

        impl $name {
            /// The attributes to return.
            pub fn returned(&self) -> ReturnValues {
                named(self.return_values.as_deref())
            }

            /// Whether the item is returned if the condition does not hold.
            pub fn item_on_failure(&self) -> bool {
                named::<ReturnOnFailure>(self.return_values_on_condition_check_failure.as_deref())
                    == ReturnOnFailure::AllOld
            }

            fn common_violations(&self, violations: &mut Violations) {
                violations.text("tableName", &self.table_name, &TABLE.required());
                violations.one_of::<ConditionalOperator>("conditionalOperator", &self.conditional_operator);
                check_collection_metrics(violations, &self.return_item_collection_metrics);
                violations.one_of::<ReturnValues>("returnValues", &self.return_values);
                violations.one_of::<ReturnOnFailure>(
                    "returnValuesOnConditionCheckFailure",
                    &self.return_values_on_condition_check_failure,
                );
                violations.one_of::<ReturnCapacity>("returnConsumedCapacity", &self.return_consumed_capacity);
            }

            fn variables(&self) -> Result<Variables<'_>, DynamoDbError> {
                Variables::new(
                    self.expression_attribute_names.as_ref(),
                    self.expression_attribute_values.as_ref(),
                )
            }

            fn conditions(
                &self,
                variables: &mut Variables<'_>,
            ) -> Result<Vec<ConditionStep>, DynamoDbError> {
                let condition = self.condition_expression.as_deref();
                if condition.is_some() {
                    return variables.condition("ConditionExpression", condition);
                }
                expected(self.expected.as_ref(), self.conditional_operator.as_deref())
            }
        }
    };
}

/// Rejects `ReturnValues` other than `NONE` and `ALL_OLD`.
fn check_return_values(returned: ReturnValues) -> Result<(), DynamoDbError> {
    if matches!(returned, ReturnValues::None | ReturnValues::AllOld) {
        return Ok(());
    }
    Err(DynamoDbError::validation(
        "Return values set to invalid value",
    ))
}

write_input! {
    /// Creates or replaces an item.
    pub struct PutItemRequest {
        /// The whole item.
        pub item: Option<Item>,
    }
}

impl PutItemRequest {
    /// Parses the condition.
    pub fn condition(&self) -> Result<Vec<ConditionStep>, DynamoDbError> {
        let mut variables = self.variables()?;
        let steps = self.conditions(&mut variables)?;
        variables.finish()?;
        Ok(steps)
    }
}

impl Shape for PutItemRequest {
    fn violations(&self, violations: &mut Violations) {
        self.common_violations(violations);
        violations.required("item", &self.item);
    }

    fn check_arguments(&self) -> Result<(), DynamoDbError> {
        reject_mixed_parameters(
            &[("Expected", self.expected.is_some())],
            &[("ConditionExpression", self.condition_expression.is_some())],
        )?;
        check_return_values(self.returned())
    }
}

write_input! {
    /// Deletes an item.
    pub struct DeleteItemRequest {
        /// The item's key.
        pub key: Option<Item>,
    }
}

impl DeleteItemRequest {
    /// Parses the condition.
    pub fn condition(&self) -> Result<Vec<ConditionStep>, DynamoDbError> {
        let mut variables = self.variables()?;
        let steps = self.conditions(&mut variables)?;
        variables.finish()?;
        Ok(steps)
    }
}

impl Shape for DeleteItemRequest {
    fn violations(&self, violations: &mut Violations) {
        self.common_violations(violations);
        violations.required("key", &self.key);
    }

    fn check_arguments(&self) -> Result<(), DynamoDbError> {
        reject_mixed_parameters(
            &[("Expected", self.expected.is_some())],
            &[("ConditionExpression", self.condition_expression.is_some())],
        )?;
        check_return_values(self.returned())
    }
}

write_input! {
    /// Updates an item, or creates it if it does not exist.
    pub struct UpdateItemRequest {
        /// The item's key.
        pub key: Option<Item>,
        /// Legacy: the update of each attribute.
        pub attribute_updates: Option<BTreeMap<String, AttributeValueUpdate>>,
        /// The update expression.
        pub update_expression: Option<String>,
    }
}

impl UpdateItemRequest {
    /// Parses the condition and the update.
    pub fn parse_expressions(&self) -> Result<(Vec<ConditionStep>, Update), DynamoDbError> {
        let mut variables = self.variables()?;
        let update = match &self.update_expression {
            Some(text) => variables.update(Some(text))?,
            None => updates(self.attribute_updates.as_ref())?,
        };
        let steps = self.conditions(&mut variables)?;
        variables.finish()?;
        Ok((steps, update))
    }
}

impl Shape for UpdateItemRequest {
    fn violations(&self, violations: &mut Violations) {
        self.common_violations(violations);
        violations.required("key", &self.key);
    }

    fn check_arguments(&self) -> Result<(), DynamoDbError> {
        reject_mixed_parameters(
            &[
                ("AttributeUpdates", self.attribute_updates.is_some()),
                ("Expected", self.expected.is_some()),
            ],
            &[
                ("UpdateExpression", self.update_expression.is_some()),
                ("ConditionExpression", self.condition_expression.is_some()),
            ],
        )
    }
}

input! {
    /// Reads an item.
    pub struct GetItemRequest {
        /// The table's name or ARN.
        pub table_name: Option<String>,
        /// The item's key.
        pub key: Option<Item>,
        /// Legacy: the attributes to return.
        pub attributes_to_get: Option<Vec<String>>,
        /// Ignored, because reads are always strongly consistent.
        pub consistent_read: Option<bool>,
        /// Whether to return the consumed capacity; see [`ReturnCapacity`].
        pub return_consumed_capacity: Option<String>,
        /// The attributes to return.
        pub projection_expression: Option<String>,
        /// The substitutions for `#name` placeholders.
        pub expression_attribute_names: Option<BTreeMap<String, String>>,
    }
}

impl GetItemRequest {
    /// Parses the projection. An empty result selects all attributes.
    pub fn projection(&self) -> Result<Vec<Path>, DynamoDbError> {
        projection(
            self.projection_expression.as_deref(),
            self.expression_attribute_names.as_ref(),
            self.attributes_to_get.as_deref(),
        )
    }
}

impl Shape for GetItemRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text("tableName", &self.table_name, &TABLE.required());
        violations.required("key", &self.key);
        violations
            .one_of::<ReturnCapacity>("returnConsumedCapacity", &self.return_consumed_capacity);
        violations.texts(
            "attributesToGet",
            &self.attributes_to_get,
            1,
            &ATTRIBUTE_NAME,
        );
    }

    fn check_arguments(&self) -> Result<(), DynamoDbError> {
        reject_mixed_parameters(
            &[("AttributesToGet", self.attributes_to_get.is_some())],
            &[("ProjectionExpression", self.projection_expression.is_some())],
        )
    }
}

/// Parses a projection from an expression or from legacy attribute names.
pub(super) fn projection(
    expression: Option<&str>,
    names: Option<&BTreeMap<String, String>>,
    attributes: Option<&[String]>,
) -> Result<Vec<Path>, DynamoDbError> {
    let mut variables = Variables::new(names, None)?;
    let paths = variables.projection(expression)?;
    variables.finish()?;
    if expression.is_some() {
        return Ok(paths);
    }
    Ok(projection_of_names(attributes))
}

/// The capacity that a request consumed, in units of 1 KiB written or 4 KiB read.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ConsumedCapacity {
    /// The table.
    pub table_name: String,
    /// The total capacity units.
    pub capacity_units: f64,
}

/// The response to a single-item write.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct WriteItemResponse {
    /// The attributes that `ReturnValues` selected.
    #[serde(
        skip_serializing_if = "Option::is_none",
        serialize_with = "value::opt_item"
    )]
    pub attributes: Option<Item>,
    /// The consumed capacity, if it was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumed_capacity: Option<ConsumedCapacity>,
}

/// The response of `GetItem`.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct GetItemResponse {
    /// The item, if it exists.
    #[serde(
        skip_serializing_if = "Option::is_none",
        serialize_with = "value::opt_item"
    )]
    pub item: Option<Item>,
    /// The consumed capacity, if it was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumed_capacity: Option<ConsumedCapacity>,
}
