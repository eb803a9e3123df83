//! Builds table descriptions.

use levada_broker::Table;
use levada_engine::proto::{IndexRow, KeySchema, Projection, TableSizeReply, Throughput};
use levada_host::table_streams::TableStream;
use levada_types::Timestamp;

use super::context::{Context, arn_of};
use super::{encryption, feeds, keys};
use crate::codec::{
    self, AttributeDefinition, BillingMode, BillingModeSummary, GlobalSecondaryIndexDescription,
    KeySchemaElement, KeyType, ProjectionType, ProvisionedThroughputDescription,
    ScalarAttributeType, TableClassSummary, TableDescription, TableStatus, WarmThroughput,
};

/// The default warm throughput of an on-demand table, according to AWS's documentation.
const WARM_READ_UNITS_DEFAULT: u64 = 12_000;
const WARM_WRITE_UNITS_DEFAULT: u64 = 4_000;

/// Describes a table. Changes complete synchronously, so a status other than `ACTIVE` appears only in the response to a
/// change.
pub(super) fn describe(
    cx: &Context<'_>,
    table: &Table,
    status: TableStatus,
    size: TableSizeReply,
    index_status: impl Fn(&str) -> TableStatus,
) -> TableDescription {
    let row = &table.row;
    let table_key = keys::schema(table);
    let mut definitions: Vec<AttributeDefinition> = Vec::new();
    let of_indexes = row
        .indexes
        .iter()
        .filter_map(|index| index.config.as_ref()?.key.as_ref());
    for attribute in std::iter::once(&table_key)
        .chain(of_indexes)
        .flat_map(keys::key_attributes)
    {
        if !definitions
            .iter()
            .any(|has| has.attribute_name == attribute.name)
        {
            definitions.push(AttributeDefinition {
                attribute_name: attribute.name.clone(),
                attribute_type: scalar_type(keys::type_name(attribute.r#type())),
            });
        }
    }
    let indexes = row.indexes.iter().map(|index| {
        let name = index.config.as_ref().map_or("", |config| &config.name);
        describe_index(table, index, index_status(name))
    });
    let stream = feeds::streams(cx, table).rfind(TableStream::is_public);
    let changed_at = Timestamp::from_millis(row.billing_changed_at);
    TableDescription {
        attribute_definitions: Some(definitions),
        table_name: Some(row.name.clone()),
        key_schema: Some(key_schema_elements(&table_key)),
        table_status: Some(status),
        creation_date_time: Some(Timestamp::from_millis(row.created_at).into()),
        provisioned_throughput: Some(throughput(row.throughput.as_ref())),
        table_size_bytes: Some(size.bytes),
        item_count: Some(size.items),
        table_arn: Some(arn_of(table)),
        table_id: Some(row.id.clone()),
        billing_mode_summary: row.on_demand.then(|| BillingModeSummary {
            billing_mode: Some(BillingMode::PayPerRequest),
            last_update_to_pay_per_request_date_time: (row.billing_changed_at != 0
                && status != TableStatus::Creating)
                .then(|| changed_at.into()),
        }),
        global_secondary_indexes: (!row.indexes.is_empty()).then(|| indexes.collect()),
        table_class_summary: (!row.table_class.is_empty()).then(|| TableClassSummary {
            table_class: Some(row.table_class.clone()),
        }),
        warm_throughput: describe_warm_throughput(table, row.throughput.as_ref(), status),
        deletion_protection_enabled: Some(row.protected),
        sse_description: encryption::describe(cx, table),
        stream_specification: stream
            .as_ref()
            .filter(|stream| row.feeds.contains(&stream.feed))
            .map(|stream| codec::StreamSpecification {
                stream_enabled: Some(true),
                stream_view_type: Some(stream.view_type().to_owned()),
            }),
        latest_stream_arn: stream.as_ref().map(TableStream::arn),
        latest_stream_label: stream.map(|stream| stream.label),
    }
}

fn scalar_type(name: &str) -> ScalarAttributeType {
    use levada_wire::model::Values as _;
    ScalarAttributeType::from_name(name).unwrap_or_default()
}

fn key_schema_elements(key: &KeySchema) -> Vec<KeySchemaElement> {
    let kinds = [KeyType::Hash, KeyType::Range];
    let elements = keys::key_attributes(key)
        .zip(kinds)
        .map(|(attribute, key_type)| KeySchemaElement {
            attribute_name: attribute.name.clone(),
            key_type,
        });
    elements.collect()
}

fn throughput(of: Option<&Throughput>) -> ProvisionedThroughputDescription {
    ProvisionedThroughputDescription {
        read_capacity_units: Some(of.map_or(0, |of| of.read)),
        write_capacity_units: Some(of.map_or(0, |of| of.write)),
        number_of_decreases_today: Some(0),
    }
}

/// Returns the warm throughput of a table or index: its provisioned throughput, or AWS's on-demand default. As on AWS,
/// it is omitted during creation and `ACTIVE` otherwise.
fn describe_warm_throughput(
    table: &Table,
    of: Option<&Throughput>,
    status: TableStatus,
) -> Option<WarmThroughput> {
    let ordered = of.filter(|_| !table.row.on_demand);
    (status != TableStatus::Creating).then(|| WarmThroughput {
        read_units_per_second: Some(ordered.map_or(WARM_READ_UNITS_DEFAULT, |of| of.read)),
        write_units_per_second: Some(ordered.map_or(WARM_WRITE_UNITS_DEFAULT, |of| of.write)),
        status: Some(TableStatus::Active),
    })
}

fn describe_index(
    table: &Table,
    index: &IndexRow,
    status: TableStatus,
) -> GlobalSecondaryIndexDescription {
    let config = index.config.clone().unwrap_or_default();
    let (kind, names) = match config.projection() {
        Projection::All => (ProjectionType::All, None),
        Projection::KeysOnly => (ProjectionType::KeysOnly, None),
        Projection::Include => (ProjectionType::Include, Some(config.included.clone())),
    };
    GlobalSecondaryIndexDescription {
        index_arn: Some(format!("{}/index/{}", arn_of(table), config.name)),
        key_schema: Some(key_schema_elements(&config.key.unwrap_or_default())),
        index_name: Some(config.name),
        projection: Some(codec::Projection {
            projection_type: Some(kind),
            non_key_attributes: names,
        }),
        index_status: Some(status),
        backfilling: (status == TableStatus::Creating).then_some(true),
        provisioned_throughput: Some(throughput(index.throughput.as_ref())),
        index_size_bytes: Some(0),
        item_count: Some(0),
        warm_throughput: describe_warm_throughput(table, index.throughput.as_ref(), status),
    }
}
