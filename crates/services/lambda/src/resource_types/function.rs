//! `AWS::Lambda::Function`.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_host::Failure;
use levada_host::stacks::{
    Findings, Physical, ResourceType, Schema, Shape, StackContext, TagList, UNRESOLVED, encode,
    invalid,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::inline_code;
use super::requests::{changes, function_path, with};
use crate::limits::{MEMORY_MB_DEFAULT, TIMEOUT_SECS_DEFAULT};
use crate::shapes::{EphemeralStorage, SnapStart, TracingConfig, VpcConfig};

const NAME_LEN_MAX: usize = 64;
const INLINE_RUNTIMES: &str = "property Code.ZipFile requires a Python or Node.js runtime";

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Function {
    function_name: Option<String>,
    #[serde(skip_serializing)]
    code: Code,
    role: String,
    runtime: Option<String>,
    handler: Option<String>,
    package_type: Option<PackageType>,
    architectures: Option<Vec<String>>,
    description: Option<String>,
    timeout: Option<i64>,
    memory_size: Option<i64>,
    environment: Option<Environment>,
    layers: Option<Vec<String>>,
    dead_letter_config: Option<DeadLetterConfig>,
    logging_config: Option<LoggingConfig>,
    ephemeral_storage: Option<Shape<EphemeralStorage>>,
    #[serde(rename(serialize = "KMSKeyArn"))]
    kms_key_arn: Option<String>,
    snap_start: Option<Shape<SnapStart>>,
    tracing_config: Option<Shape<TracingConfig>>,
    vpc_config: Option<Shape<VpcConfig>>,
    #[serde(skip_serializing)]
    reserved_concurrent_executions: Option<i64>,
    #[serde(skip_serializing)]
    recursive_loop: Option<String>,
    #[serde(default, skip_serializing)]
    tags: TagList,
}

#[derive(Deserialize, Serialize)]
enum PackageType {
    Zip,
}

#[derive(PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Code {
    zip_file: Option<String>,
    s3_bucket: Option<String>,
    s3_key: Option<String>,
    s3_object_version: Option<String>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Environment {
    #[serde(default)]
    variables: BTreeMap<String, String>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct DeadLetterConfig {
    #[serde(default)]
    target_arn: String,
}

#[derive(Clone, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct LoggingConfig {
    log_group: Option<String>,
    log_format: Option<String>,
    application_log_level: Option<String>,
    system_log_level: Option<String>,
}

impl Function {
    fn physical(&self, cx: &StackContext<'_>) -> Physical {
        let name = cx.name(self.function_name.as_deref(), NAME_LEN_MAX);
        Physical::new(&name).with("Arn", cx.arn("lambda", &format!("function:{name}")))
    }

    fn inline_files(&self) -> Option<Vec<(&'static str, &str)>> {
        inline_code::files(self.runtime.as_deref()?, self.code.zip_file.as_deref()?)
    }

    /// The code as the API expects it.
    fn packaged_code(&self) -> Result<Value, Failure> {
        if self.code.zip_file.is_none() {
            return Ok(json!(self.code));
        }
        let files = self
            .inline_files()
            .ok_or_else(|| invalid(INLINE_RUNTIMES))?;
        let package = crate::packages::builder::package(&files)
            .map_err(|error| invalid(format!("Failed to package Code.ZipFile: {error}")))?;
        Ok(with(
            json!(self.code),
            json!({"ZipFile": BASE64_STANDARD.encode(package)}),
        ))
    }

    /// Returns the logging configuration with explicit defaults, because the API merges it into the stored one.
    fn explicit_logging(&self, name: &str) -> LoggingConfig {
        let mut config = self.logging_config.clone().unwrap_or_default();
        config
            .log_group
            .get_or_insert_with(|| format!("/aws/lambda/{name}"));
        if config.log_format.get_or_insert_with(|| "Text".to_owned()) == "JSON" {
            for level in [
                &mut config.application_log_level,
                &mut config.system_log_level,
            ] {
                level.get_or_insert_with(|| "INFO".to_owned());
            }
        }
        config
    }

    async fn update(&self, cx: &StackContext<'_>, name: &str, old: &Self) -> Result<(), Failure> {
        let defaults = json!({
            "Role": null,
            "Runtime": null,
            "Handler": null,
            "Description": "",
            "Timeout": TIMEOUT_SECS_DEFAULT,
            "MemorySize": MEMORY_MB_DEFAULT,
            "Environment": {},
            "Layers": [],
            "DeadLetterConfig": {"TargetArn": ""},
            "EphemeralStorage": {"Size": 512},
            "KMSKeyArn": "",
            "SnapStart": {},
            "TracingConfig": {},
            "VpcConfig": {},
        });
        let logging =
            (self.logging_config != old.logging_config).then(|| self.explicit_logging(name));
        let input = with(
            changes(&json!(old), &json!(self), defaults),
            json!({"LoggingConfig": logging}),
        );
        cx.rest("PUT", &function_path(name, "/configuration"), input)
            .await?;
        if self.code != old.code
            || self.architectures != old.architectures
            || self.inline_files() != old.inline_files()
        {
            let architectures = changes(
                &json!(old),
                &json!(self),
                json!({"Architectures": ["x86_64"]}),
            );
            cx.rest(
                "PUT",
                &function_path(name, "/code"),
                with(self.packaged_code()?, architectures),
            )
            .await?;
        }
        Ok(())
    }
}

impl ResourceType for Function {
    const SCHEMA: Schema = Schema {
        name_property: Some("FunctionName"),
        tags_property: Some("Tags"),
        ignored: &[
            "Code.SourceKMSKeyArn",
            "CodeSigningConfigArn",
            "RuntimeManagementConfig",
        ],
        attributes: &["Arn"],
        ..Schema::new("AWS::Lambda::Function")
    };

    fn check(&self, findings: &mut Findings) {
        let logging = self.logging_config.as_ref();
        let logs_json = logging.is_some_and(|config| config.log_format.as_deref() == Some("JSON"));
        if let Some(runtime) = self
            .runtime
            .as_ref()
            .filter(|name| name.starts_with("dotnet") || name.starts_with("ruby"))
        {
            findings.ignored.push(format!(
                "Runtime (the function host cannot run {runtime:.30}; use `levada functions run`)"
            ));
        }
        // The following properties have no effect. They are still stored, so that a stack can publish a version in
        // which only they changed.
        for (name, is_set) in [
            ("EphemeralStorage", self.ephemeral_storage.is_some()),
            ("KmsKeyArn", self.kms_key_arn.is_some()),
            ("LoggingConfig.LogFormat", logs_json),
            ("SnapStart", self.snap_start.is_some()),
            ("TracingConfig", self.tracing_config.is_some()),
            ("VpcConfig", self.vpc_config.is_some()),
        ] {
            findings.ignored.extend(is_set.then(|| name.to_owned()));
        }
        if self.code.zip_file.is_some()
            && self.inline_files().is_none()
            && self.runtime.as_deref() != Some(UNRESOLVED)
        {
            findings.errors.push(INLINE_RUNTIMES.to_owned());
        }
    }

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let physical = self.physical(cx);
        cx.rest(
            "GET",
            &function_path(&physical.id, "/configuration"),
            Value::Null,
        )
        .await?;
        Ok(Some(physical))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let physical = self.physical(cx);
        let extra = json!({"FunctionName": physical.id, "Code": self.packaged_code()?, "Tags": self.tags.map()});
        cx.rest("POST", "/2015-03-31/functions", with(json!(self), extra))
            .await?;
        Ok(physical)
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        if let Some(old) = old {
            self.update(cx, &physical.id, old).await?;
            cx.update_tags(physical.attribute("Arn"), &old.tags, &self.tags)
                .await?;
        }
        // An older release ignored this property, so it is set even if it has not changed.
        if self.recursive_loop.is_some() || old.is_some_and(|old| old.recursive_loop.is_some()) {
            let name = encode(&physical.id);
            let path = format!("/2024-08-31/functions/{name}/recursion-config");
            let setting = self.recursive_loop.as_deref().unwrap_or("Terminate");
            cx.rest("PUT", &path, json!({"RecursiveLoop": setting}))
                .await?;
        }
        let reserved = self.reserved_concurrent_executions;
        if reserved != old.and_then(|old| old.reserved_concurrent_executions) {
            let path = format!("/2017-10-31/functions/{}/concurrency", encode(&physical.id));
            let method = if reserved.is_some() { "PUT" } else { "DELETE" };
            cx.rest(
                method,
                &path,
                json!({"ReservedConcurrentExecutions": reserved}),
            )
            .await?;
        }
        Ok(())
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        cx.rest("DELETE", &function_path(&physical.id, ""), Value::Null)
            .await
            .map(drop)
    }
}
