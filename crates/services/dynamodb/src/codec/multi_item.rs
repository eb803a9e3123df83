//! The actions on several items: `BatchGetItem`, `BatchWriteItem`, `TransactGetItems`, `TransactWriteItems`.

use std::collections::BTreeMap;

use levada_types::Item;
use levada_types::limits::{
    BATCH_GET_MAX, BATCH_WRITE_MAX, TRANSACTION_ITEMS_MAX, TRANSACTION_TOKEN_LEN_MAX,
};
use levada_wire::model::{Text, Violations, input};
use serde::Serialize;
use serde::ser::{SerializeMap, SerializeStruct, Serializer};

use super::DynamoDbError;
use super::expression::{ConditionStep, Path, Update, Variables};
use super::items::{ConsumedCapacity, projection};
use super::shape::{
    ATTRIBUTE_NAME, ReturnCapacity, ReturnOnFailure, Shape, TABLE, check_collection_metrics, named,
    reject_mixed_parameters,
};
use super::value::{EncodedItem, JsonItem};

/// Records a violation if a collection is empty or too long.
fn count(violations: &mut Violations, path: &str, len: Option<usize>, max: usize) {
    if let Some(len) = len {
        violations.length(path, &format!("[{len} members]"), len, 1..=max);
    }
}

input! {
    /// The keys and the projection for one table of a batch read.
    pub struct KeysAndAttributes {
        /// The keys of the items to read.
        pub keys: Option<Vec<Item>>,
        /// Legacy: the attributes to return.
        pub attributes_to_get: Option<Vec<String>>,
        /// Ignored, because reads are always strongly consistent.
        pub consistent_read: Option<bool>,
        /// The attributes to return.
        pub projection_expression: Option<String>,
        /// The substitutions for `#name` placeholders.
        pub expression_attribute_names: Option<BTreeMap<String, String>>,
    }
}

impl KeysAndAttributes {
    /// Parses the projection. An empty result selects all attributes.
    pub fn projection(&self) -> Result<Vec<Path>, DynamoDbError> {
        projection(
            self.projection_expression.as_deref(),
            self.expression_attribute_names.as_ref(),
            self.attributes_to_get.as_deref(),
        )
    }
}

impl Serialize for KeysAndAttributes {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        let mut map = s.serialize_map(None)?;
        let keys = self.keys.as_deref().unwrap_or_default();
        let keys: Vec<JsonItem<'_>> = keys.iter().map(JsonItem).collect();
        map.serialize_entry("Keys", &keys)?;
        if let Some(names) = &self.attributes_to_get {
            map.serialize_entry("AttributesToGet", names)?;
        }
        if let Some(consistent) = self.consistent_read {
            map.serialize_entry("ConsistentRead", &consistent)?;
        }
        if let Some(projection) = &self.projection_expression {
            map.serialize_entry("ProjectionExpression", projection)?;
        }
        if let Some(names) = &self.expression_attribute_names {
            map.serialize_entry("ExpressionAttributeNames", names)?;
        }
        map.end()
    }
}

input! {
    /// Reads items from one or more tables.
    pub struct BatchGetItemRequest {
        /// The reads, by table.
        pub request_items: Option<BTreeMap<String, KeysAndAttributes>>,
        /// Whether to return the consumed capacity; see [`ReturnCapacity`].
        pub return_consumed_capacity: Option<String>,
    }
}

impl Shape for BatchGetItemRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.required("requestItems", &self.request_items);
        count(
            violations,
            "requestItems",
            self.request_items.as_ref().map(BTreeMap::len),
            BATCH_GET_MAX,
        );
        violations
            .one_of::<ReturnCapacity>("returnConsumedCapacity", &self.return_consumed_capacity);
        for (table, keys) in self.request_items.iter().flatten() {
            violations.text("requestItems", &Some(table), &TABLE);
            let path = format!("requestItems.{table}.member.attributesToGet");
            violations.texts(&path, &keys.attributes_to_get, 1, &ATTRIBUTE_NAME);
            let path = format!("requestItems.{table}.member.keys");
            violations.required(&path, &keys.keys);
            count(
                violations,
                &path,
                keys.keys.as_ref().map(Vec::len),
                BATCH_GET_MAX,
            );
        }
    }

    fn check_arguments(&self) -> Result<(), DynamoDbError> {
        let mut keys = 0;
        for table in self.request_items.iter().flat_map(BTreeMap::values) {
            keys += table.keys.as_ref().map_or(0, Vec::len);
            reject_mixed_parameters(
                &[("AttributesToGet", table.attributes_to_get.is_some())],
                &[(
                    "ProjectionExpression",
                    table.projection_expression.is_some(),
                )],
            )?;
        }
        if keys > BATCH_GET_MAX {
            return Err(DynamoDbError::validation(
                "Too many items requested for the BatchGetItem call",
            ));
        }
        Ok(())
    }
}

/// The response of `BatchGetItem`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BatchGetItemResponse {
    /// The items that exist, by table.
    pub responses: BTreeMap<String, Vec<EncodedItem>>,
    /// The keys that did not fit in the response.
    pub unprocessed_keys: BTreeMap<String, KeysAndAttributes>,
    /// The consumed capacity, if it was requested.
    pub consumed_capacity: Option<Vec<ConsumedCapacity>>,
}

impl Serialize for BatchGetItemResponse {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        let mut response = s.serialize_struct("BatchGetItemResponse", 3)?;
        response.serialize_field("Responses", &self.responses)?;
        response.serialize_field("UnprocessedKeys", &self.unprocessed_keys)?;
        if let Some(consumed) = &self.consumed_capacity {
            response.serialize_field("ConsumedCapacity", consumed)?;
        }
        response.end()
    }
}

input! {
    /// A put in a batch.
    pub struct PutRequest {
        /// The item.
        pub item: Option<Item>,
    }
}

input! {
    /// A delete in a batch.
    pub struct DeleteRequest {
        /// The item's key.
        pub key: Option<Item>,
    }
}

input! {
    /// A put or a delete in a batch.
    pub struct WriteRequest {
        /// Set if the write is a put.
        pub put_request: Option<PutRequest>,
        /// Set if the write is a delete.
        pub delete_request: Option<DeleteRequest>,
    }
}

input! {
    /// Puts and deletes items in one or more tables.
    pub struct BatchWriteItemRequest {
        /// The writes, by table.
        pub request_items: Option<BTreeMap<String, Vec<WriteRequest>>>,
        /// Whether to return the consumed capacity; see [`ReturnCapacity`].
        pub return_consumed_capacity: Option<String>,
        /// Ignored.
        pub return_item_collection_metrics: Option<String>,
    }
}

impl Shape for BatchWriteItemRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.required("requestItems", &self.request_items);
        count(
            violations,
            "requestItems",
            self.request_items.as_ref().map(BTreeMap::len),
            BATCH_WRITE_MAX,
        );
        violations
            .one_of::<ReturnCapacity>("returnConsumedCapacity", &self.return_consumed_capacity);
        for (table, writes) in self.request_items.iter().flatten() {
            violations.text("requestItems", &Some(table), &TABLE);
            count(
                violations,
                &format!("requestItems.{table}.member"),
                Some(writes.len()),
                BATCH_WRITE_MAX,
            );
        }
        check_collection_metrics(violations, &self.return_item_collection_metrics);
    }

    fn check_arguments(&self) -> Result<(), DynamoDbError> {
        let mut writes = self
            .request_items
            .iter()
            .flat_map(BTreeMap::values)
            .flatten();
        if writes.clone().count() > BATCH_WRITE_MAX {
            return Err(DynamoDbError::validation(
                "Too many items requested for the BatchWriteItem call",
            ));
        }
        let has_one = |write: &WriteRequest| {
            let put = write
                .put_request
                .as_ref()
                .is_some_and(|put| put.item.is_some());
            let delete = write
                .delete_request
                .as_ref()
                .is_some_and(|delete| delete.key.is_some());
            put != delete
        };
        if writes.all(has_one) {
            return Ok(());
        }
        Err(DynamoDbError::validation(
            "Supplied AttributeValue has more than one datatypes set, must contain exactly one of the supported datatypes",
        ))
    }
}

/// The response of `BatchWriteItem`. There are never unprocessed items: a batch that cannot be accepted fails as a
/// whole.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct BatchWriteItemResponse {
    /// Always empty.
    pub unprocessed_items: BTreeMap<String, ()>,
    /// The consumed capacity, if it was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumed_capacity: Option<Vec<ConsumedCapacity>>,
}

/// Declares one kind of write in a transaction.
macro_rules! transact_input {
    ($(#[$doc:meta])* pub struct $name:ident {
        $($(#[$member_doc:meta])* pub $member:ident: $kind:ty,)*
    }) => {
        input! {
            $(#[$doc])*
            pub struct $name {
                $($(#[$member_doc])* pub $member: $kind,)*
                /// The table's name or ARN.
                pub table_name: Option<String>,
                /// The condition.
                pub condition_expression: Option<String>,
                /// The substitutions for `#name` placeholders.
                pub expression_attribute_names: Option<BTreeMap<String, String>>,
                /// The substitutions for `:value` placeholders.
                pub expression_attribute_values: Option<Item>,
                /// The attributes to return if the condition fails; see [`ReturnOnFailure`].
                pub return_values_on_condition_check_failure: Option<String>,
            }
        }

        impl $name {
            fn common_violations(&self, violations: &mut Violations, path: &str) {
                violations.text(&format!("{path}.tableName"), &self.table_name, &TABLE.required());
                violations.one_of::<ReturnOnFailure>(
                    &format!("{path}.returnValuesOnConditionCheckFailure"),
                    &self.return_values_on_condition_check_failure,
                );
            }

            fn variables(&self) -> Result<Variables<'_>, DynamoDbError> {
                Variables::new(
                    self.expression_attribute_names.as_ref(),
                    self.expression_attribute_values.as_ref(),
                )
            }

            fn parse<'a>(
                &'a self,
                action: TransactAction<'a>,
                condition: Vec<ConditionStep>,
            ) -> ParsedWrite<'a> {
                ParsedWrite {
                    table: super::table_name(self.table_name.as_deref()),
                    action,
                    condition,
                    item_on_failure: named::<ReturnOnFailure>(
                        self.return_values_on_condition_check_failure.as_deref(),
                    ) == ReturnOnFailure::AllOld,
                }
            }
        }
    };
}

transact_input! {
    /// A condition check in a transaction.
    pub struct TransactCheck {
        /// The item's key.
        pub key: Option<Item>,
    }
}

transact_input! {
    /// A put in a transaction.
    pub struct TransactPut {
        /// The item.
        pub item: Option<Item>,
    }
}

transact_input! {
    /// A delete in a transaction.
    pub struct TransactDelete {
        /// The item's key.
        pub key: Option<Item>,
    }
}

transact_input! {
    /// An update in a transaction.
    pub struct TransactUpdate {
        /// The item's key.
        pub key: Option<Item>,
        /// The update expression.
        pub update_expression: Option<String>,
    }
}

input! {
    /// One write of a transaction. Exactly one member must be set.
    pub struct TransactWriteItem {
        /// Checks a condition without changing the item.
        pub condition_check: Option<TransactCheck>,
        /// Creates or replaces an item.
        pub put: Option<TransactPut>,
        /// Deletes an item.
        pub delete: Option<TransactDelete>,
        /// Updates an item.
        pub update: Option<TransactUpdate>,
    }
}

/// What a transaction does to an item.
#[derive(Clone, Debug, PartialEq)]
pub enum TransactAction<'a> {
    /// Only checks the condition.
    Check(&'a Item),
    /// Puts the item.
    Put(&'a Item),
    /// Deletes the item with this key.
    Delete(&'a Item),
    /// Updates the item with this key.
    Update(&'a Item, Update),
}

/// A transaction write with its expressions parsed.
#[derive(Clone, Debug, PartialEq)]
pub struct ParsedWrite<'a> {
    /// The table's name.
    pub table: &'a str,
    /// The action on the item.
    pub action: TransactAction<'a>,
    /// The condition.
    pub condition: Vec<ConditionStep>,
    /// Whether to return the item if the condition fails.
    pub item_on_failure: bool,
}

impl TransactWriteItem {
    /// Parses the write's expressions.
    pub fn parse(&self) -> Result<ParsedWrite<'_>, DynamoDbError> {
        const MEMBER_NAME: &str = "ConditionExpression";
        static EMPTY_ITEM: Item = Item::new();
        fn item_or_empty(item: &Option<Item>) -> &Item {
            item.as_ref().unwrap_or(&EMPTY_ITEM)
        }
        macro_rules! simple {
            ($one:ident, $action:ident, $member:ident) => {{
                let mut variables = $one.variables()?;
                let steps =
                    variables.condition(MEMBER_NAME, $one.condition_expression.as_deref())?;
                variables.finish()?;
                Ok($one.parse(TransactAction::$action(item_or_empty(&$one.$member)), steps))
            }};
        }
        match (&self.condition_check, &self.put, &self.delete, &self.update) {
            (Some(one), None, None, None) => simple!(one, Check, key),
            (None, Some(one), None, None) => simple!(one, Put, item),
            (None, None, Some(one), None) => simple!(one, Delete, key),
            (None, None, None, Some(one)) => {
                let mut variables = one.variables()?;
                let update = variables.update(one.update_expression.as_deref())?;
                let steps =
                    variables.condition(MEMBER_NAME, one.condition_expression.as_deref())?;
                variables.finish()?;
                Ok(one.parse(
                    TransactAction::Update(item_or_empty(&one.key), update),
                    steps,
                ))
            }
            _ => Err(DynamoDbError::validation(
                "TransactItems can only contain one of Check, Put, Update or Delete",
            )),
        }
    }

    fn violations(&self, violations: &mut Violations, path: &str) {
        if let Some(one) = &self.condition_check {
            let path = format!("{path}.conditionCheck");
            one.common_violations(violations, &path);
            violations.required(&format!("{path}.key"), &one.key);
            violations.required(
                &format!("{path}.conditionExpression"),
                &one.condition_expression,
            );
        }
        if let Some(one) = &self.put {
            let path = format!("{path}.put");
            one.common_violations(violations, &path);
            violations.required(&format!("{path}.item"), &one.item);
        }
        if let Some(one) = &self.delete {
            let path = format!("{path}.delete");
            one.common_violations(violations, &path);
            violations.required(&format!("{path}.key"), &one.key);
        }
        if let Some(one) = &self.update {
            let path = format!("{path}.update");
            one.common_violations(violations, &path);
            violations.required(&format!("{path}.key"), &one.key);
            violations.required(&format!("{path}.updateExpression"), &one.update_expression);
        }
    }
}

input! {
    /// Applies several writes atomically.
    pub struct TransactWriteItemsRequest {
        /// The writes to apply atomically.
        pub transact_items: Option<Vec<TransactWriteItem>>,
        /// The idempotency token. A repeated request within 10 minutes is applied only once.
        pub client_request_token: Option<String>,
        /// Whether to return the consumed capacity; see [`ReturnCapacity`].
        pub return_consumed_capacity: Option<String>,
        /// Ignored.
        pub return_item_collection_metrics: Option<String>,
    }
}

impl Shape for TransactWriteItemsRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.required("transactItems", &self.transact_items);
        count(
            violations,
            "transactItems",
            self.transact_items.as_ref().map(Vec::len),
            TRANSACTION_ITEMS_MAX,
        );
        let token = Text::new(None, 1, TRANSACTION_TOKEN_LEN_MAX);
        violations.text("clientRequestToken", &self.client_request_token, &token);
        violations
            .one_of::<ReturnCapacity>("returnConsumedCapacity", &self.return_consumed_capacity);
        for (n, item) in self.transact_items.iter().flatten().enumerate() {
            item.violations(violations, &format!("transactItems.{}.member", n + 1));
        }
        check_collection_metrics(violations, &self.return_item_collection_metrics);
    }
}

/// The response of `TransactWriteItems`.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct TransactWriteItemsResponse {
    /// The consumed capacity by table, if it was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumed_capacity: Option<Vec<ConsumedCapacity>>,
}

input! {
    /// A read of one item in a transaction.
    pub struct TransactGet {
        /// The item's key.
        pub key: Option<Item>,
        /// The table's name or ARN.
        pub table_name: Option<String>,
        /// The attributes to return.
        pub projection_expression: Option<String>,
        /// The substitutions for `#name` placeholders.
        pub expression_attribute_names: Option<BTreeMap<String, String>>,
    }
}

impl TransactGet {
    /// Parses the projection. An empty result selects all attributes.
    pub fn projection(&self) -> Result<Vec<Path>, DynamoDbError> {
        projection(
            self.projection_expression.as_deref(),
            self.expression_attribute_names.as_ref(),
            None,
        )
    }
}

input! {
    /// An entry of `TransactGetItems`.
    pub struct TransactGetItem {
        /// The item to read.
        pub get: Option<TransactGet>,
    }
}

input! {
    /// Reads several items atomically.
    pub struct TransactGetItemsRequest {
        /// The items to read atomically.
        pub transact_items: Option<Vec<TransactGetItem>>,
        /// Whether to return the consumed capacity; see [`ReturnCapacity`].
        pub return_consumed_capacity: Option<String>,
    }
}

impl Shape for TransactGetItemsRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.required("transactItems", &self.transact_items);
        count(
            violations,
            "transactItems",
            self.transact_items.as_ref().map(Vec::len),
            TRANSACTION_ITEMS_MAX,
        );
        violations
            .one_of::<ReturnCapacity>("returnConsumedCapacity", &self.return_consumed_capacity);
        for (n, item) in self.transact_items.iter().flatten().enumerate() {
            let path = format!("transactItems.{}.member.get", n + 1);
            violations.required(&path, &item.get);
            if let Some(get) = &item.get {
                violations.required(&format!("{path}.key"), &get.key);
                violations.text(
                    &format!("{path}.tableName"),
                    &get.table_name,
                    &TABLE.required(),
                );
            }
        }
    }
}

/// The result of one read in a transaction.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ItemResponse {
    /// The item, if it exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub item: Option<EncodedItem>,
}

/// The response of `TransactGetItems`.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct TransactGetItemsResponse {
    /// The results, in the order of the request.
    pub responses: Vec<ItemResponse>,
    /// The consumed capacity, if it was requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consumed_capacity: Option<Vec<ConsumedCapacity>>,
}
