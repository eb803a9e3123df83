//! Key rotation. It adds material, and re-encrypts nothing.

use levada_identity::Page;
use levada_types::Timestamp;

use crate::call::{Call, Result, paging};
use crate::model::{Key, Material, Rotation};
use crate::shapes::{
    self, Action, ErrorKind, ImportState, IncludeKeyMaterial, KeyMaterialState, KeySpec,
    OriginType, RotationType,
};

/// AWS's default for `RotationPeriodInDays`.
const PERIOD_DAYS_DEFAULT: u32 = 365;
/// AWS's quota of on-demand rotations per key.
const ON_DEMAND_ROTATIONS_MAX: usize = 25;

pub(super) async fn enable(call: Call<'_>, input: shapes::EnableKeyRotationRequest) -> Result<()> {
    let days = input.rotation_period_in_days;
    let call = call.for_key(&input.key_id).with(
        "kms:RotationPeriodInDays",
        days.unwrap_or(PERIOD_DAYS_DEFAULT),
    );
    call.update_key(&|key| {
        check_rotatable(&call, key)?;
        let current = key.rotation.map(|rotation| rotation.days);
        let days = days.or(current).unwrap_or(PERIOD_DAYS_DEFAULT);
        key.rotation = Some(Rotation::with_period_days(days, call.host.now_ms()));
        Ok(())
    })
    .await?;
    Ok(())
}

pub(super) async fn disable(
    call: Call<'_>,
    input: shapes::DisableKeyRotationRequest,
) -> Result<()> {
    let call = call.for_key(&input.key_id);
    call.update_key(&|key| {
        check_rotatable(&call, key)?;
        key.rotation = None;
        Ok(())
    })
    .await?;
    Ok(())
}

pub(super) async fn rotate(
    call: Call<'_>,
    input: shapes::RotateKeyOnDemandRequest,
) -> Result<shapes::RotateKeyOnDemandResponse> {
    let (now_ms, call) = (call.host.now_ms(), call.for_key(&input.key_id));
    let rotate = |key: &mut Key| {
        check_rotatable(&call, key)?;
        let earlier = key.materials.iter().filter(|material| material.on_demand);
        if earlier.count() >= ON_DEMAND_ROTATIONS_MAX {
            let problem = format!("has been rotated on demand {ON_DEMAND_ROTATIONS_MAX} times.");
            return Err(call.key_error(ErrorKind::LimitExceeded, key, &problem));
        }
        let imported = key.pending_material.take();
        key.materials.push(Material {
            on_demand: true,
            created_ms: now_ms,
            ..imported.unwrap_or_else(|| Material::symmetric(now_ms))
        });
        Ok(())
    };
    let key_id = Some(call.key_arn(&call.update_key(&rotate).await?));
    Ok(shapes::RotateKeyOnDemandResponse { key_id })
}

fn check_rotatable(call: &Call<'_>, key: &Key) -> Result<()> {
    call.check_enabled(key)?;
    if key.spec() != KeySpec::SymmetricDefault {
        return Err(ErrorKind::UnsupportedOperation.error("").into());
    }
    let unsupported = |problem| Err(call.key_error(ErrorKind::UnsupportedOperation, key, problem));
    let generates_material =
        key.pending_material.is_none() || call.action == Action::EnableKeyRotation;
    if key.origin() == OriginType::External && generates_material {
        return unsupported("origin is EXTERNAL which is not valid for this operation.");
    }
    if key.primary.is_some() && !key.is_primary() {
        return unsupported("is not a multi-region primary key.");
    }
    Ok(())
}

pub(super) async fn get_status(
    call: Call<'_>,
    input: shapes::GetKeyRotationStatusRequest,
) -> Result<shapes::GetKeyRotationStatusResponse> {
    let call = call.for_key(&input.key_id);
    let key = call.read_key().await?;
    let next_ms = key.rotation.map(|rotation| rotation.next_ms);
    Ok(shapes::GetKeyRotationStatusResponse {
        key_id: Some(call.key_arn(&key)),
        key_rotation_enabled: Some(key.rotation.is_some()),
        rotation_period_in_days: key.rotation.map(|rotation| rotation.days),
        next_rotation_date: next_ms.map(Timestamp::from_millis),
    })
}

pub(super) async fn list(
    call: Call<'_>,
    input: shapes::ListKeyRotationsRequest,
) -> Result<shapes::ListKeyRotationsResponse> {
    let call = call.for_key(&input.key_id);
    let key = call.read_key().await?;
    let includes_all = input.include_key_material == Some(IncludeKeyMaterial::AllKeyMaterial);
    let entries = (0..)
        .zip(key.materials.iter().chain(&key.pending_material))
        .map(|(index, material)| (index, entry(&call, &key, index, material)))
        .filter(|(_, entry)| includes_all || entry.rotation_type.is_some());
    let paging = paging(&input.marker, input.limit);
    let page = Page::from_sorted(entries, paging, |(index, _)| format!("{index:010}"));
    let page = page.map(|(_, entry)| entry);
    Ok(shapes::ListKeyRotationsResponse {
        rotations: Some(page.items),
        truncated: Some(page.marker.is_some()),
        next_marker: page.marker,
    })
}

/// Describes the material at `index`. Pending material follows the current one.
fn entry(
    call: &Call<'_>,
    key: &Key,
    index: usize,
    material: &Material,
) -> shapes::RotationsListEntry {
    let is_rotation = (1..key.materials.len()).contains(&index);
    let expiration_model = key.expiration_model(material, call.host.now_ms());
    let expires_ms = expiration_model.and(key.expires_ms(material));
    shapes::RotationsListEntry {
        key_id: Some(call.key_arn(key)),
        key_material_id: Some(material.id.clone()),
        key_material_description: material.description.clone(),
        key_material_state: Some(match key.materials.len() - index {
            0 => KeyMaterialState::PendingRotation,
            1 => KeyMaterialState::Current,
            _ => KeyMaterialState::NonCurrent,
        }),
        import_state: (key.origin() == OriginType::External).then_some(match expiration_model {
            Some(_) => ImportState::Imported,
            None => ImportState::PendingImport,
        }),
        expiration_model,
        valid_to: expires_ms.map(Timestamp::from_millis),
        rotation_date: is_rotation.then_some(Timestamp::from_millis(material.created_ms)),
        rotation_type: is_rotation.then_some(if material.on_demand {
            RotationType::OnDemand
        } else {
            RotationType::Automatic
        }),
    }
}
