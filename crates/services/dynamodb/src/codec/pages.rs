//! `Query` and `Scan`.

use std::collections::BTreeMap;

use levada_types::Item;
use levada_types::limits::SCAN_SEGMENTS_MAX;
use levada_wire::model::{Violations, input};
use serde::Serialize;

use super::expression::{
    Condition, ConditionStep, KeyQuery, Path, Variables, filter, key_conditions, key_query,
    projection_of_names,
};
use super::items::ConsumedCapacity;
use super::shape::{
    ATTRIBUTE_NAME, ConditionalOperator, INDEX_NAME, ReturnCapacity, Select, Shape, TABLE, named,
    reject_mixed_parameters,
};
use super::{DynamoDbError, value};

/// A request for a page of items.
macro_rules! page_input {
    ($(#[$doc:meta])* pub struct $name:ident {
        $($(#[$member_doc:meta])* pub $member:ident: $kind:ty,)*
    }) => {
        input! {
            $(#[$doc])*
            pub struct $name {
                $($(#[$member_doc])* pub $member: $kind,)*
                /// The table's name or ARN.
                pub table_name: Option<String>,
                /// The secondary index to read instead of the table.
                pub index_name: Option<String>,
                /// Which attributes to return; see [`Select`].
                pub select: Option<String>,
                /// Legacy: the attributes to return.
                pub attributes_to_get: Option<Vec<String>>,
                /// The maximum number of items to evaluate.
                pub limit: Option<i64>,
                /// Levada always reads consistently. AWS does not support consistent reads of an index.
                pub consistent_read: Option<bool>,
                /// Legacy: a [`ConditionalOperator`].
                pub conditional_operator: Option<String>,
                /// The last key of the previous page.
                pub exclusive_start_key: Option<Item>,
                /// Whether to return the consumed capacity; see [`ReturnCapacity`].
                pub return_consumed_capacity: Option<String>,
                /// The attributes to return.
                pub projection_expression: Option<String>,
                /// The filter on the evaluated items.
                pub filter_expression: Option<String>,
                /// The substitutions for `#name` placeholders.
                pub expression_attribute_names: Option<BTreeMap<String, String>>,
                /// The substitutions for `:value` placeholders.
                pub expression_attribute_values: Option<Item>,
            }
        }

        impl $name {
            /// Whether the request selects only the item count.
            pub fn counts_only(&self) -> bool {
                named::<Select>(self.select.as_deref()) == Select::Count
            }

            fn common_violations(&self, violations: &mut Violations) {
                violations.text("tableName", &self.table_name, &TABLE.required());
                violations.text("indexName", &self.index_name, &INDEX_NAME);
                violations.texts("attributesToGet", &self.attributes_to_get, 1, &ATTRIBUTE_NAME);
                violations.one_of::<Select>("select", &self.select);
                violations.int("limit", self.limit, 1..=u32::MAX);
                violations.one_of::<ConditionalOperator>("conditionalOperator", &self.conditional_operator);
                violations.one_of::<ReturnCapacity>("returnConsumedCapacity", &self.return_consumed_capacity);
            }

            fn check_common_arguments(&self) -> Result<(), DynamoDbError> {
                let select = self.select.as_deref();
                let projects = self.projection_expression.is_some() || self.attributes_to_get.is_some();
                if select.is_some_and(|select| select != "SPECIFIC_ATTRIBUTES") && projects {
                    return Err(DynamoDbError::validation(format!(
                        "Cannot specify the {} when choosing to get {}",
                        if self.attributes_to_get.is_some() { "AttributesToGet" } else { "ProjectionExpression" },
                        select.unwrap_or_default()
                    )));
                }
                if select == Some("SPECIFIC_ATTRIBUTES") && !projects {
                    return Err(DynamoDbError::validation(
                        "Must specify the AttributesToGet or ProjectionExpression when choosing to get SPECIFIC_ATTRIBUTES",
                    ));
                }
                if select == Some("ALL_PROJECTED_ATTRIBUTES") && self.index_name.is_none() {
                    return Err(DynamoDbError::validation(
                        "ALL_PROJECTED_ATTRIBUTES can be used only when Querying using an IndexName",
                    ));
                }
                if self.index_name.is_some() && self.consistent_read == Some(true) {
                    return Err(DynamoDbError::validation(
                        "Consistent reads are not supported on global secondary indexes",
                    ));
                }
                Ok(())
            }

            fn variables(&self) -> Result<Variables<'_>, DynamoDbError> {
                Variables::new(
                    self.expression_attribute_names.as_ref(),
                    self.expression_attribute_values.as_ref(),
                )
            }

            fn projection(&self, variables: &mut Variables<'_>) -> Result<Vec<Path>, DynamoDbError> {
                let paths = variables.projection(self.projection_expression.as_deref())?;
                if self.projection_expression.is_some() {
                    return Ok(paths);
                }
                Ok(projection_of_names(self.attributes_to_get.as_deref()))
            }
        }
    };
}

/// The parsed expressions of a query or scan.
#[derive(Clone, Debug, PartialEq)]
pub struct PageExpressions {
    /// The key condition. `None` for a scan.
    pub keys: Option<KeyQuery>,
    /// The filter.
    pub filter: Vec<ConditionStep>,
    /// The attributes to return.
    pub projection: Vec<Path>,
}

page_input! {
    /// Requests the items with one hash key.
    pub struct QueryRequest {
        /// Legacy: the key conditions.
        pub key_conditions: Option<BTreeMap<String, Condition>>,
        /// Legacy: the filter.
        pub query_filter: Option<BTreeMap<String, Condition>>,
        /// False for descending order.
        pub scan_index_forward: Option<bool>,
        /// The key condition.
        pub key_condition_expression: Option<String>,
    }
}

impl QueryRequest {
    /// Parses the expressions for a table or an index with these keys.
    pub fn parse_expressions(
        &self,
        hash: &str,
        range: Option<&str>,
    ) -> Result<PageExpressions, DynamoDbError> {
        let mut variables = self.variables()?;
        let keys = match (&self.key_condition_expression, &self.key_conditions) {
            (Some(text), _) => {
                let steps = variables.condition("KeyConditionExpression", Some(text))?;
                key_query(&steps, hash, range)?
            }
            (None, Some(conditions)) => key_conditions(conditions, hash, range)?,
            (None, None) => {
                return Err(DynamoDbError::validation(
                    "Either the KeyConditions or KeyConditionExpression parameter must be specified in the request.",
                ));
            }
        };
        let filter = match &self.filter_expression {
            Some(text) => variables.condition("FilterExpression", Some(text))?,
            None => filter(
                self.query_filter.as_ref(),
                self.conditional_operator.as_deref(),
            )?,
        };
        let projection = self.projection(&mut variables)?;
        variables.finish()?;
        for step in &filter {
            let of_key = referenced_attributes(step)
                .into_iter()
                .find(|name| *name == hash || Some(*name) == range);
            if let Some(name) = of_key {
                return Err(DynamoDbError::validation(format!(
                    "Filter Expression can only contain non-primary key attributes: Primary key attribute: {name}"
                )));
            }
        }
        Ok(PageExpressions {
            keys: Some(keys),
            filter,
            projection,
        })
    }
}

/// The attributes that a condition step reads.
fn referenced_attributes(step: &ConditionStep) -> Vec<&str> {
    use super::expression::Operand;
    fn path(operand: &Operand) -> Option<&str> {
        match operand {
            Operand::Path(path) | Operand::Size(path) => Some(path.first()),
            Operand::Value(_) => None,
        }
    }
    match step {
        ConditionStep::Compare(_, left, right)
        | ConditionStep::BeginsWith(left, right)
        | ConditionStep::Contains(left, right) => {
            [left, right].into_iter().filter_map(path).collect()
        }
        ConditionStep::Between(one, low, high) => {
            [one, low, high].into_iter().filter_map(path).collect()
        }
        ConditionStep::AnyOf(one, list) => {
            std::iter::once(one).chain(list).filter_map(path).collect()
        }
        ConditionStep::Exists(path)
        | ConditionStep::Absent(path)
        | ConditionStep::HasType(path, _) => vec![path.first()],
        ConditionStep::And | ConditionStep::Or | ConditionStep::Not => Vec::new(),
    }
}

impl Shape for QueryRequest {
    fn violations(&self, violations: &mut Violations) {
        self.common_violations(violations);
    }

    fn check_arguments(&self) -> Result<(), DynamoDbError> {
        reject_mixed_parameters(
            &[
                ("KeyConditions", self.key_conditions.is_some()),
                ("QueryFilter", self.query_filter.is_some()),
                ("AttributesToGet", self.attributes_to_get.is_some()),
                ("ConditionalOperator", self.conditional_operator.is_some()),
            ],
            &[
                (
                    "KeyConditionExpression",
                    self.key_condition_expression.is_some(),
                ),
                ("FilterExpression", self.filter_expression.is_some()),
                ("ProjectionExpression", self.projection_expression.is_some()),
            ],
        )?;
        self.check_common_arguments()
    }
}

page_input! {
    /// Requests all items, or a segment of them.
    pub struct ScanRequest {
        /// Legacy: the filter.
        pub scan_filter: Option<BTreeMap<String, Condition>>,
        /// How many segments there are.
        pub total_segments: Option<i64>,
        /// The segment to scan, starting at 0.
        pub segment: Option<i64>,
    }
}

impl ScanRequest {
    /// Parses the filter and the projection.
    pub fn parse_expressions(&self) -> Result<PageExpressions, DynamoDbError> {
        let mut variables = self.variables()?;
        let filter = match &self.filter_expression {
            Some(text) => variables.condition("FilterExpression", Some(text))?,
            None => filter(
                self.scan_filter.as_ref(),
                self.conditional_operator.as_deref(),
            )?,
        };
        let projection = self.projection(&mut variables)?;
        variables.finish()?;
        Ok(PageExpressions {
            keys: None,
            filter,
            projection,
        })
    }
}

impl Shape for ScanRequest {
    fn violations(&self, violations: &mut Violations) {
        self.common_violations(violations);
        violations.int("totalSegments", self.total_segments, 1..=SCAN_SEGMENTS_MAX);
        violations.int("segment", self.segment, 0..=SCAN_SEGMENTS_MAX - 1);
    }

    fn check_arguments(&self) -> Result<(), DynamoDbError> {
        reject_mixed_parameters(
            &[
                ("ScanFilter", self.scan_filter.is_some()),
                ("AttributesToGet", self.attributes_to_get.is_some()),
                ("ConditionalOperator", self.conditional_operator.is_some()),
            ],
            &[
                ("FilterExpression", self.filter_expression.is_some()),
                ("ProjectionExpression", self.projection_expression.is_some()),
            ],
        )?;
        self.check_common_arguments()?;
        match (self.segment, self.total_segments) {
            (None, None) => Ok(()),
            (Some(segment), Some(total)) if segment < total => Ok(()),
            (Some(segment), Some(total)) => Err(DynamoDbError::validation(format!(
                "The Segment parameter is zero-based and must be less than parameter TotalSegments: Segment: {segment} is not less than TotalSegments: {total}"
            ))),
            (Some(_), None) => Err(DynamoDbError::validation(
                "The TotalSegments parameter is required but was not present in the request when Segment parameter is present",
            )),
            (None, Some(_)) => Err(DynamoDbError::validation(
                "The Segment parameter is required but was not present in the request when parameter TotalSegments is present",
            )),
        }
    }
}

/// A page of items.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct PageResponse {
    /// The items, unless only the count was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub items: Option<Vec<value::EncodedItem>>,
    /// The number of items that passed the filter.
    pub count: u64,
    /// The number of items that were evaluated.
    pub scanned_count: u64,
    /// The last evaluated key, if more items may follow.
    #[serde(
        skip_serializing_if = "Option::is_none",
        serialize_with = "value::opt_item"
    )]
    pub last_evaluated_key: Option<Item>,
    /// The consumed capacity, if it was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumed_capacity: Option<ConsumedCapacity>,
}
