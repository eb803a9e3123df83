//! The CloudFormation resource types of the Glue Data Catalog.

use levada_host::Failure;
use levada_host::stacks::{Physical, Provider, ResourceType, Schema, Shape, StackContext, invalid};
use serde::Deserialize;
use serde_json::json;

use crate::service::API;
use crate::shapes::{DatabaseInput, TableInput};

/// The resource types that stacks can deploy.
pub static RESOURCE_TYPES: &[Provider] = &[Provider::new::<Database>(), Provider::new::<Table>()];

/// Glue's length limit for a database or table name.
const NAME_LEN_MAX: usize = 255;

/// A template can specify a name as a property, inside the input structure, or both.
fn name(cx: &StackContext<'_>, outer: Option<&str>, inner: &str) -> Result<String, Failure> {
    if let Some(outer) =
        outer.filter(|outer| !inner.is_empty() && !outer.eq_ignore_ascii_case(inner))
    {
        return Err(invalid(format!(
            "The names {outer} and {inner} differ. Specify only one."
        )));
    }
    Ok(cx.name(outer.or(Some(inner)), NAME_LEN_MAX).to_lowercase())
}

fn check_catalog(cx: &StackContext<'_>, id: Option<&str>) -> Result<(), Failure> {
    let account = cx.account.to_string();
    if id.is_some_and(|id| id != account) {
        return Err(invalid(format!(
            "CatalogId must be the stack's account, {account}."
        )));
    }
    Ok(())
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Database {
    catalog_id: Option<String>,
    database_input: Shape<DatabaseInput>,
    database_name: Option<String>,
}

impl Database {
    fn input(&self, cx: &StackContext<'_>) -> Result<DatabaseInput, Failure> {
        check_catalog(cx, self.catalog_id.as_deref())?;
        let input = self.database_input.0.clone();
        Ok(DatabaseInput {
            name: name(cx, self.database_name.as_deref(), &input.name)?,
            ..input
        })
    }
}

impl ResourceType for Database {
    const SCHEMA: Schema = Schema {
        replacing: &["DatabaseName"],
        ignored: &["DatabaseInput.CreateTableDefaultPermissions"],
        ..Schema::new("AWS::Glue::Database")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let name = self.input(cx)?.name;
        cx.call(&API, "GetDatabase", json!({"Name": name})).await?;
        Ok(Some(Physical::new(name)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let input = self.input(cx)?;
        cx.call(&API, "CreateDatabase", json!({"DatabaseInput": input}))
            .await?;
        Ok(Physical::new(input.name))
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        if old.is_some() {
            if self.input(cx)?.name != physical.id {
                return Err(invalid(
                    "A database cannot be renamed. To replace it and delete its tables, change the DatabaseName property.",
                ));
            }
            let input = json!({"Name": physical.id, "DatabaseInput": self.input(cx)?});
            cx.call(&API, "UpdateDatabase", input).await?;
        }
        Ok(())
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        cx.call(&API, "DeleteDatabase", json!({"Name": physical.id}))
            .await
            .map(drop)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Table {
    catalog_id: Option<String>,
    database_name: String,
    name: Option<String>,
    table_input: Shape<TableInput>,
}

impl Table {
    fn input(&self, cx: &StackContext<'_>) -> Result<TableInput, Failure> {
        check_catalog(cx, self.catalog_id.as_deref())?;
        let input = self.table_input.0.clone();
        Ok(TableInput {
            name: name(cx, self.name.as_deref(), &input.name)?,
            ..input
        })
    }
}

impl ResourceType for Table {
    const SCHEMA: Schema = Schema {
        replacing: &["CatalogId", "DatabaseName", "Name", "TableInput.Name"],
        ..Schema::new("AWS::Glue::Table")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let name = self.input(cx)?.name;
        cx.call(
            &API,
            "GetTable",
            json!({"DatabaseName": self.database_name, "Name": name}),
        )
        .await?;
        Ok(Some(Physical::new(name)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let table = self.input(cx)?;
        cx.call(
            &API,
            "CreateTable",
            json!({"DatabaseName": self.database_name, "TableInput": table}),
        )
        .await?;
        Ok(Physical::new(table.name))
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        _: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        if old.is_some() {
            let input = json!({"DatabaseName": self.database_name, "TableInput": self.input(cx)?});
            cx.call(&API, "UpdateTable", input).await?;
        }
        Ok(())
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        let input = json!({"DatabaseName": self.database_name, "Name": physical.id});
        cx.call(&API, "DeleteTable", input).await.map(drop)
    }
}
