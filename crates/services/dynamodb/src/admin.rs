//! `tables/list` and `tables/show`, which require the permissions of `ListTables` and `DescribeTable`.

use levada_admin_model::tables::{
    Index, Key, KeyAttribute, Schema, TableDetails, TableList, TableSummary,
};
use levada_broker::Table;
use levada_engine::proto::{KeyDefinition, KeySchema, KeyType, Projection};
use levada_host::admin::inspection::Inspection;
use levada_host::admin::{AdminCall, AdminOperation, AdminResult, Scope, Target, ViewError};
use levada_host::table_streams::TableStream;
use serde_json::json;

use crate::actions::arn_of;
use crate::topology::tables_after;

const DESCRIBE: &str = "dynamodb:DescribeTable";
const TABLE: Target = Target::Named("dynamodb", "table/");
const ALL_TABLES: Target = Target::Resolved(|call| Ok(vec![arn(&call.local_scope()?, "*")]));

pub(crate) const OPERATIONS: &[AdminOperation] = &[
    AdminOperation::view("tables/list", ALL_TABLES)
        .requiring_in_own_account(&["dynamodb:ListTables"]),
    AdminOperation::view("tables/show", TABLE).requiring_in_own_account(&[DESCRIBE]),
];

pub(crate) async fn execute(call: AdminCall<'_>) -> AdminResult {
    let inspection = Inspection::new(call).await?;
    Ok(match call.name {
        "tables/list" => json!(list(&inspection).await?),
        _ => json!(show(&inspection).await?),
    })
}

async fn list(inspection: &Inspection<'_>) -> Result<TableList, ViewError> {
    let scope = &inspection.scope;
    let tables = tables_after(
        &scope.broker,
        scope.account,
        &scope.region,
        inspection.after(),
    )
    .filter(|table| {
        inspection.matches(&table.row.name) && inspection.call.may_list(&arn_of(table))
    });
    let (tables, after) = inspection.page(tables, |table| table.row.name.clone());
    let arns = tables.iter().map(arn_of).collect();
    let usages = inspection.usage_totals(arns).await?;
    let tables = tables.into_iter().zip(usages).map(|(table, usage)| {
        let arn = arn_of(&table);
        let may_describe = inspection.call.is_allowed(DESCRIBE, &arn);
        TableSummary {
            schema: may_describe.then(|| schema(&table, stream(scope, &table).as_ref())),
            name: table.row.name,
            arn,
            usage,
        }
    });
    Ok(TableList {
        origin: scope.origin(),
        tables: tables.collect(),
        after,
    })
}

async fn show(inspection: &Inspection<'_>) -> Result<TableDetails, ViewError> {
    let (scope, name) = (&inspection.scope, inspection.name());
    let (broker, arn) = (&scope.broker, arn(scope, name));
    let table = broker
        .tables()
        .find(scope.account, &scope.region, name)
        .await?;
    let table = table.ok_or_else(|| scope.missing("table", name))?;
    let (size, usage) = futures::join!(broker.tables().size(&table), inspection.usage(&arn));
    let (size, stream) = (size.ok(), stream(scope, &table));
    Ok(TableDetails {
        name: name.to_owned(),
        schema: schema(&table, stream.as_ref()),
        item_count: size.as_ref().map(|size| size.items),
        size_bytes: size.map(|size| size.bytes),
        stream_arn: stream.as_ref().map(TableStream::arn),
        has_deletion_protection: table.row.protected,
        created_at_ms: table.row.created_at,
        usage: usage?,
        arn,
    })
}

fn arn(scope: &Scope, name: &str) -> String {
    scope.arn("dynamodb", &format!("table/{name}"))
}

/// Returns the table's stream, if one is enabled.
fn stream(scope: &Scope, table: &Table) -> Option<TableStream> {
    let mut feeds = table.row.feeds.iter();
    let feed = feeds.find(|feed| feed.destination.is_empty())?;
    TableStream::with_id(&scope.broker, feed.stream)
}

fn schema(table: &Table, stream: Option<&TableStream>) -> Schema {
    let indexes = table.row.indexes.iter();
    let indexes = indexes
        .filter_map(|index| index.config.as_ref())
        .map(|index| Index {
            name: index.name.clone(),
            key: key(index.key.as_ref()),
            projection: match index.projection() {
                Projection::All => "ALL",
                Projection::KeysOnly => "KEYS_ONLY",
                Projection::Include => "INCLUDE",
            }
            .to_owned(),
        });
    Schema {
        key: key(table.row.key.as_ref()),
        indexes: indexes.collect(),
        stream_view_type: stream.map(|stream| stream.view_type().to_owned()),
    }
}

fn key(schema: Option<&KeySchema>) -> Key {
    let attribute = |part: &KeyDefinition| KeyAttribute {
        name: part.name.clone(),
        data_type: match part.r#type() {
            KeyType::String => "S",
            KeyType::Number => "N",
            KeyType::Bytes => "B",
        }
        .to_owned(),
    };
    let partition = schema.and_then(|schema| schema.hash.as_ref());
    Key {
        partition: partition.map(attribute).unwrap_or_default(),
        sort: schema
            .and_then(|schema| schema.range.as_ref())
            .map(attribute),
    }
}
