//! Authorizes API requests, and runs each handler in a catalog transaction.

mod databases;
mod tables;
mod tags;

use levada_host::auth::access::{self, AccessRequest};
use levada_host::{Context, Failure};
use levada_identity::Transaction;
use levada_wire::AwsError;

use crate::shapes::{ErrorKind, GetTablesRequest, Request, Response};

/// A handler with its input. As trait objects, all handlers share one copy of the transaction code.
enum Handler<'a> {
    Read(Box<Read<'a>>),
    Change(Box<Change<'a>>),
}

type Read<'a> = dyn Fn(&Transaction<'_>) -> Result<Response, Failure> + Send + Sync + 'a;
type Change<'a> = dyn Fn(&mut Transaction<'_>) -> Result<Response, Failure> + Send + Sync + 'a;

pub(crate) async fn execute(cx: Context<'_>, request: &Request) -> Result<Response, Failure> {
    cx.caller.set_request_tags(tags::tags_in_request(request));
    authorize(cx, request)?;
    let (account, region) = (cx.caller.account, cx.caller.region.as_str());
    macro_rules! dispatch {
        ($($action:ident => $mode:ident($handler:path),)*) => {
            match request {
                $(Request::$action(input) => Handler::$mode(Box::new(|tx| Ok(Response::$action($handler(tx, region, input)?)))),)*
                Request::GetTables(input) => return list_tables(cx, input).await,
            }
        };
    }
    let handler = dispatch! {
        CreateDatabase => Change(databases::create),
        CreateTable => Change(tables::create),
        DeleteDatabase => Change(databases::delete),
        DeleteTable => Change(tables::delete),
        GetDatabase => Read(databases::get),
        GetDatabases => Read(databases::list),
        GetPartitionIndexes => Read(tables::list_indexes),
        GetTable => Read(tables::get),
        GetTags => Read(tags::list),
        TagResource => Change(tags::add),
        UntagResource => Change(tags::remove),
        UpdateDatabase => Change(databases::update),
        UpdateTable => Change(tables::update),
    };
    let (catalog, now_ms) = (cx.host.identity(), cx.host.now_ms());
    match handler {
        Handler::Read(handler) => catalog.read(account, now_ms, |tx| handler(tx)).await,
        Handler::Change(handler) => catalog.change(account, now_ms, |tx| handler(tx)).await,
    }
}

async fn list_tables(cx: Context<'_>, input: &GetTablesRequest) -> Result<Response, Failure> {
    let (host, account, region) = (cx.host, cx.caller.account, cx.caller.region.as_str());
    host.broker().catch_up_catalog().await?;
    let page = host.expressions.run_metered(account, |budget| {
        host.identity().read_local(account, host.now_ms(), |tx| {
            tables::list(tx, region, input, budget)
        })
    });
    let page = page
        .await?
        .map_err(|error| ErrorKind::InvalidInput.error(error.to_string()))?;
    Ok(Response::GetTables(page?))
}

fn authorize(cx: Context<'_>, request: &Request) -> Result<(), AwsError> {
    let database = |name: &str| format!("database/{}", name.to_lowercase());
    let table = |database: &str, name: &str| format!("table/{database}/{name}").to_lowercase();
    let resource = match request {
        Request::GetDatabases(_) => "catalog".to_owned(),
        Request::CreateDatabase(input) => database(&input.database_input.name),
        Request::DeleteDatabase(input) => database(&input.name),
        Request::GetDatabase(input) => database(&input.name),
        Request::GetTables(input) => database(&input.database_name),
        Request::UpdateDatabase(input) => database(&input.name),
        Request::CreateTable(input) => table(&input.database_name, &input.table_input.name),
        Request::DeleteTable(input) => table(&input.database_name, &input.name),
        Request::GetPartitionIndexes(input) => table(&input.database_name, &input.table_name),
        Request::GetTable(input) => table(&input.database_name, &input.name),
        Request::UpdateTable(input) => table(&input.database_name, &input.table_input.name),
        Request::GetTags(input) => tags::resource(&input.resource_arn),
        Request::TagResource(input) => tags::resource(&input.resource_arn),
        Request::UntagResource(input) => tags::resource(&input.resource_arn),
    };
    let (caller, region, owner) = (cx.caller, &cx.caller.region, cx.caller.account);
    let resource = &format!(
        "arn:{}:glue:{region}:{owner}:{resource}",
        region.partition()
    );
    let action = &format!("glue:{}", request.action());
    let request = AccessRequest {
        action,
        resource,
        owner,
        keys: &[],
        tags: None,
    };
    let decision = cx.host.access.check(caller, None, request);
    decision.map_err(|reason| {
        ErrorKind::AccessDenied.error(access::denial(caller, action, resource, reason))
    })
}
