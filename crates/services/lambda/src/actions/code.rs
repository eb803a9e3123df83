//! Uploads and downloads deployment packages.

use bytes::Bytes;
use levada_capacity::{Permit, Work};
use levada_host::Failure;
use levada_host::buckets::{BucketActor, ObjectLocation};
use levada_host::web::memory::{Full, reserve};
use levada_wire::AwsError;
use levada_wire::lambda::package::{HOT_RELOAD_FILE, ZIP_BYTES_MAX};

use crate::actions::call::Call;
use crate::error::{invalid, not_found};
use crate::format::to_json;
use crate::packages::{builder, store, validation};
use crate::shapes::{Action, CodeDownload, ErrorKind, FunctionCode, GetFunctionRequest};

/// With `--dev`, a key in this bucket is the path of a local directory, as in LocalStack.
const HOT_RELOAD_BUCKET: &str = "hot-reload";

/// A validated package of the caller's account.
pub(super) struct Package {
    /// The package's SHA-256, in base64.
    pub(super) sha256: String,
    /// The zip file. Empty if the function's code is a container image.
    pub(super) zip: Bytes,
    _memory: Option<Permit>,
}

async fn reserve_memory(call: &Call<'_>) -> Result<Option<Permit>, AwsError> {
    reserve(
        call.broker.memory(),
        Work::Requests,
        Some(call.caller.account),
        ZIP_BYTES_MAX,
    )
    .await
    .map_err(|Full| AwsError::throttling())
}

impl Package {
    /// Reads a package from the request or from a bucket, and applies the account's quotas.
    pub(super) async fn read(call: &Call<'_>, code: &FunctionCode) -> Result<Self, Failure> {
        let (zip, memory) = match (&code.zip_file, &code.s3_bucket, &code.s3_key) {
            // The gateway has reserved the memory for the request.
            (Some(zip), None, None) => (zip.clone(), None),
            (Some(_), ..) => {
                return Err(invalid(
                    "Please do not provide other FunctionCode parameters when providing a ZipFile.",
                ));
            }
            (None, Some(bucket), Some(path))
                if call.host.options.is_dev && bucket == HOT_RELOAD_BUCKET =>
            {
                (hot_reload_package(call, path)?, None)
            }
            (None, Some(bucket), Some(key)) => {
                let memory = reserve_memory(call).await?;
                (
                    fetch(
                        call,
                        ObjectLocation {
                            bucket,
                            key,
                            version: code.s3_object_version.as_deref(),
                        },
                    )
                    .await?,
                    memory,
                )
            }
            // An image is not fetched, so its location is hashed instead of its content.
            _ if code.image_uri.is_some() => {
                return Ok(Self {
                    sha256: store::hash(to_json(code).as_bytes()),
                    zip: Bytes::new(),
                    _memory: None,
                });
            }
            _ => return Err(invalid("Please provide a source for function code.")),
        };
        if zip.len() > ZIP_BYTES_MAX {
            return Err(ErrorKind::RequestTooLarge
                .error(format!(
                    "Zipped size must be smaller than {ZIP_BYTES_MAX} bytes"
                ))
                .into());
        }
        let file = zip.clone();
        let checking = tokio::task::spawn_blocking(move || {
            validation::check(&file).map(|()| store::hash(&file))
        });
        let sha256 = checking.await.map_err(|_| AwsError::internal_failure())??;
        call.host
            .quotas
            .admit_write("lambda", call.caller, call.caller.account, zip.len())
            .await?;
        Ok(Self {
            sha256,
            zip,
            _memory: memory,
        })
    }

    /// Stores the package. Call this before writing a row that refers to it.
    pub(super) async fn store(&self, call: &Call<'_>) -> Result<(), Failure> {
        if !self.zip.is_empty() {
            store::put(call.broker, call.caller.account, &self.sha256, &self.zip).await?;
        }
        Ok(())
    }
}

fn hot_reload_package(call: &Call<'_>, path: &str) -> Result<Bytes, Failure> {
    if !path.starts_with('/') || call.action == Action::PublishLayerVersion {
        return Err(invalid(
            "With the bucket hot-reload, S3Key must be the absolute path of a function's directory. Layers cannot be reloaded.",
        ));
    }
    let zip = builder::package(&[(HOT_RELOAD_FILE, path)]);
    Ok(zip.map_err(|_| AwsError::internal_failure())?.into())
}

async fn fetch(call: &Call<'_>, location: ObjectLocation<'_>) -> Result<Bytes, Failure> {
    let object = call.host.ports.buckets()?.get(
        call.host,
        BucketActor::Caller(call.caller),
        location,
        ZIP_BYTES_MAX,
    );
    object.await.map_err(|failure| match failure {
        Failure::Aws(error) => {
            let cause = format!("S3 Error Code: {}. S3 Error Message: {}", error.query_code, error.message);
            if error.query_code == "AccessDenied" {
                let ObjectLocation { bucket, key, .. } = location;
                return AwsError::access_denied(format!(
                    "Your access has been denied by S3, please make sure your request credentials have permission to GetObject for {bucket}/{key}. {cause}"
                ))
                .into();
            }
            invalid(format!("Error occurred while GetObject. {cause}"))
        }
        other => other,
    })
}

/// Loads a package of the caller's account.
pub(super) async fn download(call: &Call<'_>, sha256: &str) -> Result<CodeDownload, Failure> {
    let _memory = reserve_memory(call).await?;
    let get = || store::get(call.broker, call.caller.account, sha256);
    let mut body = get().await?;
    if body.is_none() {
        call.dispatcher.migrate_packages().await?;
        body = get().await?;
    }
    let body = body.ok_or_else(|| {
        not_found("No deployment package is stored for this version. Upload the code again.")
    })?;
    Ok(CodeDownload { body })
}

pub(super) async fn get(
    call: &Call<'_>,
    input: GetFunctionRequest,
) -> Result<CodeDownload, Failure> {
    let target = call.authorize(&input.function_name, input.qualifier.as_deref())?;
    call.broker.catch_up_catalog().await?;
    let resolved = call.resolve(&target).await?;
    download(call, &resolved.snapshot().code_sha256).await
}
