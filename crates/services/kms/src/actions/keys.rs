//! The life cycle of keys: creation, replication, state and deletion.

use levada_host::random;
use levada_identity::Page;
use levada_keys::Mac;
use levada_types::Timestamp;

use super::{aliases, tags};
use crate::call::{Call, Result, invalid, paging, resource_name};
use crate::model::{DAY_MS, Key, MULTI_REGION_PREFIX, Material};
use crate::policy::{self, BYPASS_CONDITION_KEY};
use crate::shapes::{
    self, ErrorKind, KeyManagerType, KeySpec, KeyState, KeyUsageType, MultiRegionKeyType,
    OriginType, ResourceOwnerType,
};
use crate::specs::{Algorithm, Primitive};
use crate::{key_pairs, store};

/// AWS's default for `PendingWindowInDays`.
const DELETION_DAYS_DEFAULT: u32 = 30;
/// Services whose key `alias/aws/SERVICE` is created by the first `DescribeKey`.
const MANAGED_KEY_SERVICES: [&str; 5] = ["dynamodb", "kinesis", "s3", "sns", "sqs"];

pub(super) async fn create(
    call: Call<'_>,
    input: shapes::CreateKeyRequest,
) -> Result<shapes::CreateKeyResponse> {
    let spec = input.key_spec.or(input.customer_master_key_spec);
    let spec = spec.unwrap_or(KeySpec::SymmetricDefault);
    let usage = input.key_usage.unwrap_or(KeyUsageType::EncryptDecrypt);
    let origin = input.origin.unwrap_or(OriginType::AwsKms);
    let is_multi_region = input.multi_region == Some(true);
    let bypass = input.bypass_policy_lockout_safety_check == Some(true);
    let call = call
        .with(BYPASS_CONDITION_KEY, bypass)
        .with("kms:CustomerMasterKeySpec", spec)
        .with("kms:CustomerMasterKeyUsage", usage)
        .with("kms:KeyOrigin", origin)
        .with("kms:KeySpec", spec)
        .with("kms:KeyUsage", usage)
        .with("kms:MultiRegion", is_multi_region);
    let added = input.tags.unwrap_or_default();
    tags::add_to_context(&call, &added);
    call.authorize_account()?;

    let mut key = Key {
        tags: tags::validate_initial(&call, &added)?,
        policy: policy::validate(&call, input.policy.as_deref(), bypass)?,
        description: input.description.unwrap_or_default(),
        ..new_key(&call, is_multi_region)
    };
    if spec != KeySpec::SymmetricDefault {
        let message = "You must specify a KeyUsage value for all KMS keys except for symmetric encryption keys.";
        key.usage = Some(input.key_usage.ok_or_else(|| invalid(message))?);
        key.spec = Some(spec);
    }
    if !spec.supports(usage) {
        let message = format!("KeyUsage {usage} is not compatible with KeySpec {spec}");
        return Err(invalid(message));
    }
    match origin {
        OriginType::AwsKms => key.materials = vec![new_material(spec, key.created_ms).await?],
        OriginType::External => key.import_token_key = Some(Material::symmetric(key.created_ms)),
        OriginType::AwsCloudhsm | OriginType::ExternalKeyStore => {
            let message = format!("Origin {origin} is not supported. Use AWS_KMS or EXTERNAL.");
            return Err(ErrorKind::UnsupportedOperation.error(message).into());
        }
    }
    call.transact(&|tx| {
        store::purge_deleted_keys(tx);
        store::put_key(tx, &key);
        Ok(())
    })
    .await?;
    let key_metadata = Some(metadata(&call, &key));
    Ok(shapes::CreateKeyResponse { key_metadata })
}

fn new_key(call: &Call<'_>, is_multi_region: bool) -> Key {
    let mut id = random::uuid().text().as_str().to_owned();
    if is_multi_region {
        id = format!("{MULTI_REGION_PREFIX}{}", id.replace('-', ""));
    }
    Key {
        row_name: Key::row_name(call.region, &id),
        region: call.region.to_owned(),
        id,
        created_ms: call.host.now_ms(),
        primary: is_multi_region.then(|| call.region.to_owned()),
        ..Key::default()
    }
}

async fn new_material(spec: KeySpec, now_ms: u64) -> Result<Material> {
    let secret = match spec.primitive() {
        Primitive::Aes => return Ok(Material::symmetric(now_ms)),
        Primitive::Hmac(hash) => Mac::new_secret(hash),
        Primitive::Pair(_) => key_pairs::generate(spec.name()).await?.private,
    };
    Ok(Material::new(&secret, now_ms))
}

/// A replica shares the primary's id and material, but has its own policy, tags, grants and description.
pub(super) async fn replicate(
    call: Call<'_>,
    input: shapes::ReplicateKeyRequest,
) -> Result<shapes::ReplicateKeyResponse> {
    let (region, added) = (&input.replica_region, input.tags.unwrap_or_default());
    let bypass = input.bypass_policy_lockout_safety_check == Some(true);
    let call = call
        .for_key(&input.key_id)
        .with(BYPASS_CONDITION_KEY, bypass)
        .with("kms:ReplicaRegion", region);
    tags::add_to_context(&call, &added);
    call.transact(&|tx| {
        let mut key = call.mutable_key(tx)?;
        call.check_enabled(&key)?;
        if !key.is_primary() {
            let problem = "is not a multi-region primary key.";
            return Err(call.key_error(ErrorKind::UnsupportedOperation, &key, problem));
        }
        call.authorize_dependent("CreateKey", "*")?;
        key.replicas.insert(region.clone());
        let replica = Key {
            row_name: Key::row_name(region, &key.id),
            region: region.clone(),
            created_ms: tx.now_ms(),
            description: input.description.clone().unwrap_or_default(),
            tags: tags::validate_initial(&call, &added)?,
            policy: policy::validate(&call, input.policy.as_deref(), bypass)?,
            grant_count: 0,
            ..key.clone()
        };
        let existing = tx.find::<Key>(&replica.row_name);
        if existing.is_some_and(|existing| !existing.is_deleted(tx.now_ms())) {
            return Err(call.key_error(ErrorKind::AlreadyExists, &replica, "already exists."));
        }
        store::put_key(tx, &key);
        store::put_key(tx, &replica);
        Ok(shapes::ReplicateKeyResponse {
            replica_key_metadata: Some(metadata(&call, &replica)),
            replica_policy: Some(replica.policy),
            replica_tags: (!added.is_empty()).then(|| added.clone()),
        })
    })
    .await
}

pub(super) async fn describe(
    call: Call<'_>,
    input: shapes::DescribeKeyRequest,
) -> Result<shapes::DescribeKeyResponse> {
    let call = call.for_key(&input.key_id);
    let name = resource_name(&input.key_id);
    let key = match name.strip_prefix("alias/aws/") {
        Some(service) if MANAGED_KEY_SERVICES.contains(&service) => {
            managed_key(&call, name, service).await?
        }
        _ => call.read_key().await?,
    };
    let key_metadata = Some(metadata(&call, &key));
    Ok(shapes::DescribeKeyResponse { key_metadata })
}

/// Returns a service's default key, and creates it if necessary.
async fn managed_key(call: &Call<'_>, alias: &str, service: &str) -> Result<Key> {
    call.transact(&|tx| {
        if call.find_alias(tx, alias).is_ok() {
            return call.key(tx);
        }
        call.authorize_account()?;
        let key = Key {
            is_managed: true,
            description: format!(
                "Default key that protects my {service} data when no other key is defined"
            ),
            policy: policy::default(call),
            materials: vec![Material::symmetric(tx.now_ms())],
            ..new_key(call, false)
        };
        store::put_key(tx, &key);
        aliases::insert(call, tx, alias, &key);
        Ok(key)
    })
    .await
}

pub(super) async fn list(
    call: Call<'_>,
    input: shapes::ListKeysRequest,
) -> Result<shapes::ListKeysResponse> {
    call.authorize_account()?;
    let paging = paging(&input.marker, input.limit);
    let page = match input.resource_owners {
        // No keys are shared through Resource Access Manager.
        Some(owners) if !owners.contains(&ResourceOwnerType::ValueSelf) => Page::default(),
        _ => {
            call.transact(&|tx| Ok(store::list_keys(tx, call.region, paging)))
                .await?
        }
    };
    let page = page.map(|key| shapes::KeyListEntry {
        key_arn: Some(call.key_arn(&key)),
        key_id: Some(key.id),
    });
    Ok(shapes::ListKeysResponse {
        keys: Some(page.items),
        truncated: Some(page.marker.is_some()),
        next_marker: page.marker,
    })
}

pub(super) async fn update_description(
    call: Call<'_>,
    input: shapes::UpdateKeyDescriptionRequest,
) -> Result<()> {
    let call = call.for_key(&input.key_id);
    call.update_key(&|key| {
        key.description.clone_from(&input.description);
        Ok(())
    })
    .await?;
    Ok(())
}

pub(super) async fn enable(call: Call<'_>, input: shapes::EnableKeyRequest) -> Result<()> {
    set_disabled(call.for_key(&input.key_id), false).await
}

pub(super) async fn disable(call: Call<'_>, input: shapes::DisableKeyRequest) -> Result<()> {
    set_disabled(call.for_key(&input.key_id), true).await
}

async fn set_disabled(call: Call<'_>, is_disabled: bool) -> Result<()> {
    call.update_key(&|key| {
        key.is_disabled = is_disabled;
        Ok(())
    })
    .await?;
    Ok(())
}

pub(super) async fn schedule_deletion(
    call: Call<'_>,
    input: shapes::ScheduleKeyDeletionRequest,
) -> Result<shapes::ScheduleKeyDeletionResponse> {
    let days = input
        .pending_window_in_days
        .unwrap_or(DELETION_DAYS_DEFAULT);
    let call = call
        .for_key(&input.key_id)
        .with("kms:ScheduleKeyDeletionPendingWindowInDays", days);
    call.transact(&|tx| {
        let mut key = call.mutable_key(tx)?;
        let mut related = store::related_keys(tx, &key).into_iter();
        if key.is_primary()
            && let Some(replica) = related.find(|replica| replica.deleted_ms.is_none())
        {
            let problem = format!("has a replica in {}. Delete that first.", replica.region);
            return Err(call.key_error(ErrorKind::KMSInvalidState, &key, &problem));
        }
        key.deleted_ms = Some(tx.now_ms() + u64::from(days) * DAY_MS);
        store::put_key(tx, &key);
        Ok(shapes::ScheduleKeyDeletionResponse {
            key_id: Some(call.key_arn(&key)),
            deletion_date: key.deleted_ms.map(Timestamp::from_millis),
            key_state: Some(KeyState::PendingDeletion),
            pending_window_in_days: Some(days),
        })
    })
    .await
}

/// Cancels a scheduled deletion. As on AWS, the key is left disabled.
pub(super) async fn cancel_deletion(
    call: Call<'_>,
    input: shapes::CancelKeyDeletionRequest,
) -> Result<shapes::CancelKeyDeletionResponse> {
    let call = call.for_key(&input.key_id);
    call.transact(&|tx| {
        let mut key = call.key(tx)?;
        if key.deleted_ms.take().is_none() {
            let problem = "is not pending deletion.";
            return Err(call.key_error(ErrorKind::KMSInvalidState, &key, problem));
        }
        key.is_disabled = true;
        store::put_key(tx, &key);
        let key_id = Some(call.key_arn(&key));
        Ok(shapes::CancelKeyDeletionResponse { key_id })
    })
    .await
}

fn metadata(call: &Call<'_>, key: &Key) -> shapes::KeyMetadata {
    let (spec, usage, now_ms) = (key.spec(), key.usage(), call.host.now_ms());
    let material = key.materials.last();
    let expiration_model = material.and_then(|material| key.expiration_model(material, now_ms));
    let expires_ms = expiration_model
        .and(material)
        .and_then(|material| key.expires_ms(material));
    shapes::KeyMetadata {
        aws_account_id: Some(call.owner.to_string()),
        key_id: key.id.clone(),
        arn: Some(call.key_arn(key)),
        creation_date: Some(Timestamp::from_millis(key.created_ms)),
        enabled: Some(key.state(now_ms) == KeyState::Enabled),
        description: Some(key.description.clone()),
        key_usage: Some(usage),
        key_state: Some(key.state(now_ms)),
        deletion_date: key.deleted_ms.map(Timestamp::from_millis),
        valid_to: expires_ms.map(Timestamp::from_millis),
        origin: Some(key.origin()),
        expiration_model,
        key_manager: Some(if key.is_managed {
            KeyManagerType::Aws
        } else {
            KeyManagerType::Customer
        }),
        customer_master_key_spec: Some(spec),
        key_spec: Some(spec),
        encryption_algorithms: Algorithm::list(spec, usage),
        signing_algorithms: Algorithm::list(spec, usage),
        key_agreement_algorithms: Algorithm::list(spec, usage),
        mac_algorithms: Algorithm::list(spec, usage),
        multi_region: Some(key.primary.is_some()),
        multi_region_configuration: regions(call, key),
        current_key_material_id: key.material_id(),
    }
}

fn regions(call: &Call<'_>, key: &Key) -> Option<shapes::MultiRegionConfiguration> {
    let entry = |region: &String| shapes::MultiRegionKey {
        arn: Some(call.arn_in(region, &format!("key/{}", key.id))),
        region: Some(region.clone()),
    };
    Some(shapes::MultiRegionConfiguration {
        primary_key: Some(entry(key.primary.as_ref()?)),
        replica_keys: Some(key.replicas.iter().map(entry).collect()),
        multi_region_key_type: Some(if key.is_primary() {
            MultiRegionKeyType::Primary
        } else {
            MultiRegionKeyType::Replica
        }),
    })
}
