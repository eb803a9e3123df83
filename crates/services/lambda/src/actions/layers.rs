//! Layers and their policies.

use std::collections::BTreeMap;

use levada_host::Failure;
use levada_shapes::Convert as _;
use levada_wire::AwsError;

use crate::actions::call::{Call, Edit, Page};
use crate::actions::code::{self, Package};
use crate::api::EXTENSION_PREFIX;
use crate::error::{check_revision, invalid, not_found, resource_not_found};
use crate::format::{new_id, offset_time, to_json};
use crate::limits::LAYER_VERSIONS_MAX;
use crate::model::function::Function;
use crate::model::layer::{LayerCounter, LayerVersion};
use crate::model::name::ResourceKey;
use crate::model::policy::{Policy, Statement, policy_not_found};
use crate::model::rows_under;
use crate::model::version::Version;
use crate::shapes::{
    AddLayerVersionPermissionRequest, AddLayerVersionPermissionResponse, Architecture,
    CodeDownload, DeleteLayerVersionRequest, ErrorKind, FunctionSettings,
    GetLayerVersionByArnRequest, GetLayerVersionPolicyRequest, GetLayerVersionPolicyResponse,
    GetLayerVersionRequest, GetLayerVersionResponse, LayerStateFilter, LayerVersionContentOutput,
    LayerVersionsListItem, LayersListItem, ListLayerVersionsRequest, ListLayerVersionsResponse,
    ListLayersRequest, ListLayersResponse, PublishLayerVersionRequest,
    RemoveLayerVersionPermissionRequest,
};

/// Maximum layers of one function.
const LAYERS_MAX: usize = 5;

fn version_arn(layer: &ResourceKey, number: u64) -> String {
    format!("{}:{number}", layer.arn_of("layer"))
}

/// Splits a validated ARN into the layer's ARN and the version number. A number that overflows matches no version.
fn split_version(arn: &str) -> (&str, i64) {
    let (layer, number) = arn.rsplit_once(':').unwrap_or_default();
    (layer, number.parse().unwrap_or(i64::MAX))
}

fn version_not_found(layer: &ResourceKey, number: u64) -> Failure {
    not_found(format!(
        "Layer version {} does not exist.",
        version_arn(layer, number)
    ))
}

/// Parses a layer's name or ARN, which must be in the caller's account and region.
fn layer_key(call: &Call<'_>, name: &str) -> Result<ResourceKey, AwsError> {
    let name = name
        .strip_prefix(&call.key("").arn_of("layer"))
        .unwrap_or(name);
    if name.contains(':') {
        return Err(AwsError::access_denied(""));
    }
    Ok(call.key(name))
}

/// Parses the ARN of a layer version, if it is in the caller's account and region.
pub(super) fn parse_own_version_arn(call: &Call<'_>, arn: &str) -> Option<(ResourceKey, u64)> {
    let (layer, number) = split_version(arn);
    Some((layer_key(call, layer).ok()?, number.unsigned_abs()))
}

fn authorize_version(
    call: &Call<'_>,
    name: &str,
    number: i64,
) -> Result<(ResourceKey, u64), Failure> {
    let layer = layer_key(call, name)?;
    let Ok(number @ 1..) = u64::try_from(number) else {
        return Err(invalid("Layer Version Cannot be less than 1"));
    };
    call.auth.resource(&version_arn(&layer, number))?;
    Ok((layer, number))
}

fn summarize(layer: &ResourceKey, version: &LayerVersion) -> LayerVersionsListItem {
    LayerVersionsListItem {
        layer_version_arn: Some(version_arn(layer, version.number)),
        version: version.number.try_into().ok(),
        description: Some(version.settings.description.clone().unwrap_or_default()),
        created_date: Some(offset_time(version.created_ms)),
        ..version.settings.convert()
    }
}

fn describe(
    call: &Call<'_>,
    layer: &ResourceKey,
    version: &LayerVersion,
) -> GetLayerVersionResponse {
    let path = format!("{EXTENSION_PREFIX}{}/layers/{}", layer.name, version.number);
    GetLayerVersionResponse {
        layer_arn: Some(layer.arn_of("layer")),
        content: Some(LayerVersionContentOutput {
            location: Some(call.link(&path)),
            code_sha256: Some(version.code_sha256.clone()),
            code_size: Some(version.code_bytes),
        }),
        ..summarize(layer, version).convert()
    }
}

pub(super) async fn publish(
    call: &Call<'_>,
    input: PublishLayerVersionRequest,
) -> Result<GetLayerVersionResponse, Failure> {
    let layer = layer_key(call, &input.layer_name)?;
    call.auth.resource(&layer.arn_of("layer"))?;
    let package = Package::read(call, &input.content.convert()).await?;
    if call.rows::<LayerVersion>().len() >= LAYER_VERSIONS_MAX {
        let message =
            format!("The limit is {LAYER_VERSIONS_MAX} layer versions. Delete unused ones.");
        return Err(ErrorKind::CodeStorageExceeded.error(message).into());
    }
    let counter = call.write::<LayerCounter>(layer.to_string(), &|counter| {
        counter.get_or_insert_default().last_version += 1;
        Ok(())
    });
    let number = counter.await?.unwrap_or_default().last_version;
    let version = LayerVersion {
        name: layer.name.clone(),
        number,
        created_ms: call.host.now_ms(),
        settings: input.convert(),
        code_sha256: package.sha256.clone(),
        code_bytes: package.zip.len() as u64,
        policy: Policy::default(),
        revision: new_id(),
    };
    package.store(call).await?;
    call.replace(layer.version_row(number), Some(&version))
        .await?;
    Ok(describe(call, &layer, &version))
}

pub(super) async fn get(
    call: &Call<'_>,
    input: GetLayerVersionRequest,
) -> Result<GetLayerVersionResponse, Failure> {
    let (layer, number) = authorize_version(call, &input.layer_name, input.version_number)?;
    let version = call.find(&layer.version_row(number)).await?;
    Ok(describe(
        call,
        &layer,
        &version.ok_or_else(resource_not_found)?,
    ))
}

pub(super) async fn get_by_arn(
    call: &Call<'_>,
    input: GetLayerVersionByArnRequest,
) -> Result<GetLayerVersionResponse, Failure> {
    let (layer, version_number) = split_version(&input.arn);
    let request = GetLayerVersionRequest {
        layer_name: layer.to_owned(),
        version_number,
    };
    get(call, request).await
}

pub(super) async fn get_code(
    call: &Call<'_>,
    input: GetLayerVersionRequest,
) -> Result<CodeDownload, Failure> {
    let (layer, number) = authorize_version(call, &input.layer_name, input.version_number)?;
    let version = call.find(&layer.version_row(number)).await?;
    let version: LayerVersion = version.ok_or_else(resource_not_found)?;
    code::download(call, &version.code_sha256).await
}

fn retain_compatible(
    versions: &mut Vec<LayerVersion>,
    runtime: Option<String>,
    architecture: Option<Architecture>,
) {
    versions.retain(|LayerVersion { settings, .. }| {
        let runtimes = settings.compatible_runtimes.as_deref().unwrap_or_default();
        let architectures = settings
            .compatible_architectures
            .as_deref()
            .unwrap_or_default();
        runtime
            .as_ref()
            .is_none_or(|requested| runtimes.contains(requested))
            && architecture.is_none_or(|requested| architectures.contains(&requested))
    });
}

pub(super) async fn list_versions(
    call: &Call<'_>,
    input: ListLayerVersionsRequest,
) -> Result<ListLayerVersionsResponse, Failure> {
    let layer = layer_key(call, &input.layer_name)?;
    call.auth.resource(&layer.arn_of("layer"))?;
    call.broker.catch_up_catalog().await?;
    let mut versions = rows_under(call.broker, &layer);
    retain_compatible(
        &mut versions,
        input.compatible_runtime,
        input.compatible_architecture,
    );
    let newest_first = versions.iter().rev().map(|version| {
        let marker = format!("{:020}", u64::MAX - version.number);
        (marker, summarize(&layer, version))
    });
    let (page, next_marker) = Page::new(input.marker, input.max_items).select(newest_first);
    Ok(ListLayerVersionsResponse {
        layer_versions: Some(page),
        next_marker,
    })
}

pub(super) async fn list(
    call: &Call<'_>,
    input: ListLayersRequest,
) -> Result<ListLayersResponse, Failure> {
    call.auth.resource("*")?;
    call.broker.catch_up_catalog().await?;
    let mut versions = call.rows();
    retain_compatible(
        &mut versions,
        input.compatible_runtime,
        input.compatible_architecture,
    );
    // Only a layer that `CreateLayer` created has a state, and Levada does not implement that action.
    if input
        .states
        .is_some_and(|states| !states.contains(&LayerStateFilter::None))
    {
        versions.clear();
    }
    let latest: BTreeMap<_, _> = versions
        .iter()
        .map(|version| (&version.name, version))
        .collect();
    let items = latest.into_iter().map(|(name, version)| {
        let layer = call.key(name);
        let item = LayersListItem {
            layer_name: Some(name.clone()),
            layer_arn: Some(layer.arn_of("layer")),
            latest_matching_version: Some(summarize(&layer, version)),
        };
        (layer.name, item)
    });
    let (page, next_marker) = Page::new(input.marker, input.max_items).select(items);
    Ok(ListLayersResponse {
        layers: Some(page),
        next_marker,
    })
}

/// Stores a layer's hash in the functions that use it, so that they retain its content after it is deleted. Earlier
/// releases stored only the layer's ARN.
async fn record_missing_hashes(
    call: &Call<'_>,
    layer: &ResourceKey,
    number: u64,
) -> Result<(), Failure> {
    let stored = call
        .find::<LayerVersion>(&layer.version_row(number))
        .await?;
    let Some(stored) = stored.filter(|stored| stored.code_bytes > 0) else {
        return Ok(());
    };
    let arn = version_arn(layer, number);
    let lacks_hash = |settings: &FunctionSettings| {
        settings
            .layers
            .as_ref()
            .is_some_and(|layers| layers.contains(&arn))
            && settings
                .layer_hashes
                .as_ref()
                .is_none_or(|hashes| !hashes.contains_key(&arn))
    };
    let record = |settings: &mut FunctionSettings| -> Result<(), Failure> {
        if lacks_hash(settings) {
            let hashes = settings.layer_hashes.get_or_insert_default();
            hashes.insert(arn.clone(), stored.code_sha256.clone());
        }
        Ok(())
    };
    let prefix = format!("{}/{}/", layer.account, layer.region);
    for (row, function) in call.broker.catalog().documents::<Function>(&prefix) {
        if lacks_hash(&function.settings) {
            call.update::<Function>(row, &|function| record(&mut function.settings))
                .await?;
        }
    }
    for (row, version) in call.broker.catalog().documents::<Version>(&prefix) {
        if lacks_hash(&version.function.settings) {
            call.update::<Version>(row, &|version| record(&mut version.function.settings))
                .await?;
        }
    }
    Ok(())
}

pub(super) async fn delete(
    call: &Call<'_>,
    input: DeleteLayerVersionRequest,
) -> Result<(), Failure> {
    let (layer, number) = authorize_version(call, &input.layer_name, input.version_number)?;
    record_missing_hashes(call, &layer, number).await?;
    call.replace::<LayerVersion>(layer.version_row(number), None)
        .await?;
    Ok(())
}

/// Edits the policy of a layer version, and returns its new revision.
async fn update_policy(
    call: &Call<'_>,
    layer: &ResourceKey,
    number: u64,
    revision: Option<String>,
    edit: Edit<'_, Policy>,
) -> Result<String, Failure> {
    let updated = call
        .update::<LayerVersion>(layer.version_row(number), &|version| {
            check_revision(revision.as_deref(), &version.revision, "GetLayerPolicy")?;
            version.revision = new_id();
            edit(&mut version.policy)
        })
        .await?;
    Ok(updated
        .ok_or_else(|| version_not_found(layer, number))?
        .revision)
}

pub(super) async fn add_permission(
    call: &Call<'_>,
    input: AddLayerVersionPermissionRequest,
) -> Result<AddLayerVersionPermissionResponse, Failure> {
    let (layer, number) = authorize_version(call, &input.layer_name, input.version_number)?;
    let arn = version_arn(&layer, number);
    let statement = Statement::allow(input.statement_id, &input.principal, input.action, arn)?
        .when("StringEquals", "aws:PrincipalOrgID", input.organization_id);
    let revision = update_policy(call, &layer, number, input.revision_id, &|policy| {
        policy.add(&statement)
    })
    .await?;
    Ok(AddLayerVersionPermissionResponse {
        statement: Some(to_json(&statement)),
        revision_id: Some(revision),
    })
}

pub(super) async fn remove_permission(
    call: &Call<'_>,
    input: RemoveLayerVersionPermissionRequest,
) -> Result<(), Failure> {
    let (layer, number) = authorize_version(call, &input.layer_name, input.version_number)?;
    update_policy(call, &layer, number, input.revision_id, &|policy| {
        policy.remove(&input.statement_id)
    })
    .await
    .map(drop)
}

pub(super) async fn get_policy(
    call: &Call<'_>,
    input: GetLayerVersionPolicyRequest,
) -> Result<GetLayerVersionPolicyResponse, Failure> {
    let (layer, number) = authorize_version(call, &input.layer_name, input.version_number)?;
    let version = call.find(&layer.version_row(number)).await?;
    let version: LayerVersion = version.ok_or_else(|| version_not_found(&layer, number))?;
    Ok(GetLayerVersionPolicyResponse {
        policy: Some(version.policy.document().ok_or_else(policy_not_found)?),
        revision_id: Some(version.revision),
    })
}

/// For a layer of another account, the latest version of the caller's layer with the same name, and its ARN.
pub(super) fn find_substitute_layer(call: &Call<'_>, arn: &str) -> Option<(String, LayerVersion)> {
    if parse_own_version_arn(call, arn).is_some() {
        return None;
    }
    let layer = call.key(split_version(arn).0.rsplit_once(':')?.1);
    let versions = rows_under::<LayerVersion>(call.broker, &layer).into_iter();
    let latest = versions
        .filter(|version| version.code_bytes > 0)
        .max_by_key(|version| version.number)?;
    Some((version_arn(&layer, latest.number), latest))
}

/// Validates a function's layers and records their sizes and hashes.
pub(super) async fn resolve(
    call: &Call<'_>,
    settings: &mut FunctionSettings,
) -> Result<(), Failure> {
    let Some(arns) = &settings.layers else {
        return Ok(());
    };
    if arns.len() > LAYERS_MAX {
        return Err(invalid(format!(
            "Cannot reference more than {LAYERS_MAX} layers."
        )));
    }
    let region = &call.caller.region;
    let (mut sizes, mut hashes, mut seen) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
    for arn in arns {
        if arn.split(':').nth(3) != Some(region.as_str()) {
            return Err(invalid(format!(
                "Layers are not in the same region as the function. Layers are expected to be in region {region}."
            )));
        }
        let (layer_arn, mut size) = (split_version(arn).0, 0);
        if let Some((layer, number)) = parse_own_version_arn(call, arn) {
            call.auth.layer(&version_arn(&layer, number))?;
            let version: Option<LayerVersion> = call.find(&layer.version_row(number)).await?;
            let version =
                version.ok_or_else(|| invalid(format!("Layer version {arn} does not exist.")))?;
            size = version.code_bytes;
            hashes.extend((size > 0).then(|| (arn.clone(), version.code_sha256)));
        } else if let Some((local_arn, version)) = find_substitute_layer(call, arn)
            && call.auth.layer(&local_arn).is_ok()
        {
            size = version.code_bytes;
            hashes.insert(arn.clone(), version.code_sha256);
        }
        if let Some(other) = seen.insert(layer_arn, arn) {
            return Err(invalid(format!(
                "Two different versions of the same layer are not allowed to be referenced in the same function. {other} and {arn} are versions of the same layer."
            )));
        }
        sizes.push(size);
    }
    (settings.layer_sizes, settings.layer_hashes) = (Some(sizes), Some(hashes));
    Ok(())
}
