//! The stored rows. Their serialized form is shared with older nodes during an upgrade, and must not change.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use levada_identity::Row;
use levada_shapes::lenient;
use serde::{Deserialize, Serialize, Serializer};

use crate::shapes::{
    ExpirationModelType, GrantOperation, KeySpec, KeyState, KeyUsageType, OriginType,
};

pub(crate) const DAY_MS: u64 = 86_400_000;
pub(crate) const SYMMETRIC_KEY_BYTES: usize = 32;
/// The prefix of a multi-Region key's id.
pub(crate) const MULTI_REGION_PREFIX: &str = "mrk-";

/// Pairs that are authenticated with a ciphertext, and required to decrypt it.
pub(crate) type EncryptionContext = BTreeMap<String, String>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Key {
    #[serde(rename = "place")]
    pub(crate) row_name: String,
    pub(crate) region: String,
    pub(crate) id: String,
    pub(crate) created_ms: u64,
    pub(crate) description: String,
    pub(crate) policy: String,
    pub(crate) is_disabled: bool,
    /// The time of the scheduled deletion.
    pub(crate) deleted_ms: Option<u64>,
    pub(crate) tags: BTreeMap<String, String>,
    /// The key's material versions, oldest first. The last one encrypts, and all decrypt.
    pub(crate) materials: Vec<Material>,
    pub(crate) rotation: Option<Rotation>,
    /// Whether this is a service's default key, which cannot be modified.
    pub(crate) is_managed: bool,
    /// `None` for a symmetric encryption key, as is `usage`.
    #[serde(serialize_with = "name_or_empty", deserialize_with = "lenient")]
    pub(crate) spec: Option<KeySpec>,
    #[serde(serialize_with = "name_or_empty", deserialize_with = "lenient")]
    pub(crate) usage: Option<KeyUsageType>,
    #[serde(rename = "grants")]
    pub(crate) grant_count: usize,
    /// Encrypts import tokens. Set exactly if the origin is `EXTERNAL`.
    #[serde(rename = "seals_tokens")]
    pub(crate) import_token_key: Option<Material>,
    /// When all imported material expires. Releases up to 0.4.0 know only this time.
    #[serde(rename = "material_until_ms")]
    pub(crate) material_expires_ms: Option<u64>,
    /// Imported material that the next rotation makes current.
    #[serde(rename = "next_material")]
    pub(crate) pending_material: Option<Material>,
    /// The primary region of a multi-Region key.
    pub(crate) primary: Option<String>,
    /// The replica regions of a multi-Region key.
    pub(crate) replicas: BTreeSet<String>,
}

fn name_or_empty<S: Serializer>(
    value: &Option<impl AsRef<str>>,
    out: S,
) -> Result<S::Ok, S::Error> {
    out.serialize_str(value.as_ref().map_or("", AsRef::as_ref))
}

impl Row for Key {
    const KIND: &'static str = "kms/key";
}

impl Key {
    pub(crate) fn row_name(region: &str, id: &str) -> String {
        format!("{region}/{id}")
    }

    pub(crate) fn spec(&self) -> KeySpec {
        self.spec.unwrap_or(KeySpec::SymmetricDefault)
    }

    pub(crate) fn usage(&self) -> KeyUsageType {
        self.usage.unwrap_or(KeyUsageType::EncryptDecrypt)
    }

    pub(crate) fn origin(&self) -> OriginType {
        match self.import_token_key {
            Some(_) => OriginType::External,
            None => OriginType::AwsKms,
        }
    }

    pub(crate) fn is_primary(&self) -> bool {
        self.primary.as_ref() == Some(&self.region)
    }

    pub(crate) fn is_deleted(&self, now_ms: u64) -> bool {
        self.deleted_ms.is_some_and(|at_ms| at_ms <= now_ms)
    }

    pub(crate) fn state(&self, now_ms: u64) -> KeyState {
        match self.materials.last() {
            _ if self.deleted_ms.is_some() => KeyState::PendingDeletion,
            current if !current.is_some_and(|material| self.is_available(material, now_ms)) => {
                KeyState::PendingImport
            }
            _ if self.is_disabled => KeyState::Disabled,
            _ => KeyState::Enabled,
        }
    }

    /// Whether a material can be used. Imported material can expire or be deleted.
    pub(crate) fn is_available(&self, material: &Material, now_ms: u64) -> bool {
        !material.secret.is_empty() && self.expires_ms(material).is_none_or(|at_ms| at_ms > now_ms)
    }

    /// When an imported material expires.
    pub(crate) fn expires_ms(&self, material: &Material) -> Option<u64> {
        material.expires_ms.or(self.material_expires_ms)
    }

    /// `None` unless the material is imported and available.
    pub(crate) fn expiration_model(
        &self,
        material: &Material,
        now_ms: u64,
    ) -> Option<ExpirationModelType> {
        let is_imported =
            self.origin() == OriginType::External && self.is_available(material, now_ms);
        is_imported.then_some(match self.expires_ms(material) {
            Some(_) => ExpirationModelType::KeyMaterialExpires,
            None => ExpirationModelType::KeyMaterialDoesNotExpire,
        })
    }

    /// The id of the current material. AWS reports it only for symmetric encryption keys.
    pub(crate) fn material_id(&self) -> Option<String> {
        let material = self.materials.last()?;
        self.spec.is_none().then(|| material.id.clone())
    }

    /// The bytes of the current material.
    pub(crate) fn secret(&self) -> Option<Vec<u8>> {
        self.materials.last()?.bytes()
    }

    /// Rotates the key if its automatic rotation is due. Returns whether the key changed.
    pub(crate) fn rotate_if_due(&mut self, now_ms: u64) -> bool {
        let Some(due) = self.rotation.filter(|rotation| rotation.next_ms <= now_ms) else {
            return false;
        };
        self.rotation = Some(Rotation::with_period_days(due.days, now_ms));
        self.materials.push(Material::symmetric(now_ms));
        true
    }
}

/// One version of a key's secret.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Material {
    /// 64 hexadecimal digits.
    pub(crate) id: String,
    /// An AES key, an HMAC key or a PKCS #8 private key, in base64. Empty once imported material is deleted.
    pub(crate) secret: String,
    #[serde(rename = "made_ms")]
    pub(crate) created_ms: u64,
    pub(crate) on_demand: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) description: Option<String>,
    #[serde(rename = "until_ms", skip_serializing_if = "Option::is_none")]
    pub(crate) expires_ms: Option<u64>,
}

impl Material {
    pub(crate) fn new(secret: &[u8], created_ms: u64) -> Self {
        Self {
            id: levada_types::hex(&rand::random::<[u8; 32]>()),
            secret: BASE64_STANDARD.encode(secret),
            created_ms,
            ..Self::default()
        }
    }

    pub(crate) fn symmetric(created_ms: u64) -> Self {
        Self::new(&rand::random::<[u8; SYMMETRIC_KEY_BYTES]>(), created_ms)
    }

    /// `None` if the material was deleted.
    pub(crate) fn bytes(&self) -> Option<Vec<u8>> {
        let bytes = BASE64_STANDARD.decode(&self.secret).ok();
        bytes.filter(|bytes| !bytes.is_empty())
    }
}

/// Formats key material without its secret.
impl std::fmt::Debug for Material {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Material({})", self.id)
    }
}

/// The schedule of automatic rotation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Rotation {
    pub(crate) days: u32,
    pub(crate) next_ms: u64,
}

impl Rotation {
    pub(crate) fn with_period_days(days: u32, now_ms: u64) -> Self {
        let next_ms = now_ms + u64::from(days) * DAY_MS;
        Self { days, next_ms }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Alias {
    #[serde(rename = "place")]
    pub(crate) row_name: String,
    pub(crate) region: String,
    /// The alias's name, including `alias/`.
    pub(crate) name: String,
    #[serde(rename = "target")]
    pub(crate) key_id: String,
    pub(crate) created_ms: u64,
    pub(crate) updated_ms: u64,
}

/// Aliases are case-sensitive, which only global row names are. The row name therefore starts with the account.
impl Row for Alias {
    const KIND: &'static str = "kms/alias";
    const IS_GLOBAL: bool = true;
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Grant {
    #[serde(rename = "place")]
    pub(crate) row_name: String,
    pub(crate) region: String,
    #[serde(rename = "key")]
    pub(crate) key_id: String,
    pub(crate) id: String,
    pub(crate) name: Option<String>,
    pub(crate) created_ms: u64,
    pub(crate) grantee: String,
    #[serde(rename = "retiring")]
    pub(crate) retiring_principal: Option<String>,
    pub(crate) retiring_service: Option<String>,
    /// The ARN of the creator's account.
    pub(crate) issuer: String,
    pub(crate) operations: Vec<GrantOperation>,
    /// Pairs that a request's encryption context must contain.
    pub(crate) context: EncryptionContext,
    /// Whether the request's encryption context must equal `context`, with no additional pairs.
    #[serde(rename = "is_whole_context")]
    pub(crate) is_exact_context: bool,
    pub(crate) source_arn: Option<String>,
}

impl Row for Grant {
    const KIND: &'static str = "kms/grant";
}

impl Grant {
    pub(crate) fn row_name(key: &Key, id: &str) -> String {
        format!("{}/{}/{id}", key.region, key.id)
    }

    /// Whether the grant allows the operation to one of the principals, ignoring its constraints.
    pub(crate) fn allows(&self, principals: &[String], operation: &str) -> bool {
        let mut names = self.operations.iter().map(|operation| operation.name());
        principals.contains(&self.grantee) && names.any(|name| name == operation)
    }

    /// Whether `other` allows nothing that this grant does not.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        let has_operation = |operation| self.operations.contains(operation);
        let has_pair = |(name, value): (&String, _)| other.context.get(name) == Some(value);
        other.operations.iter().all(has_operation)
            && self.context.iter().all(has_pair)
            && (!self.is_exact_context || (other.is_exact_context && other.context == self.context))
            && (self.source_arn.is_none() || other.source_arn == self.source_arn)
    }

    /// Whether both grants have a name and result from identical requests.
    pub(crate) fn duplicates(&self, other: &Self) -> bool {
        let parameters = |grant: &Self| Self {
            row_name: String::new(),
            id: String::new(),
            created_ms: 0,
            ..grant.clone()
        };
        self.name.is_some() && parameters(self) == parameters(other)
    }
}

#[cfg(test)]
mod tests {
    use GrantOperation::{Decrypt, Encrypt, Sign};

    use super::*;

    #[test]
    fn key_rotates_once_per_period() {
        let mut key = Key::default();
        assert!(!key.rotate_if_due(u64::MAX), "rotation is disabled");
        key.rotation = Some(Rotation::with_period_days(90, 0));
        assert!(!key.rotate_if_due(90 * DAY_MS - 1));
        assert!(key.rotate_if_due(90 * DAY_MS));
        assert!(!key.rotate_if_due(180 * DAY_MS - 1));
        assert!(key.rotate_if_due(180 * DAY_MS));
        assert_eq!(key.materials.len(), 2);
    }

    fn grant(operations: &[GrantOperation], context: &[(&str, &str)], is_exact: bool) -> Grant {
        let pair = |&(name, value): &(&str, &str)| (name.to_owned(), value.to_owned());
        Grant {
            operations: operations.to_vec(),
            context: context.iter().map(pair).collect(),
            is_exact_context: is_exact,
            ..Grant::default()
        }
    }

    #[test]
    fn grant_covers_only_narrower_grants() {
        let tenant = ("tenant", "a");
        let parent = grant(&[Encrypt, Decrypt], &[tenant], false);
        assert!(parent.covers(&grant(&[Encrypt], &[tenant], false)));
        assert!(parent.covers(&grant(&[Encrypt], &[tenant, ("x", "y")], true)));
        assert!(!parent.covers(&grant(&[Encrypt], &[("tenant", "b")], false)));
        assert!(!parent.covers(&grant(&[Encrypt], &[], false)));
        assert!(!parent.covers(&grant(&[Sign], &[tenant], false)));
        assert!(!grant(&[Encrypt, Decrypt], &[tenant], true).covers(&parent));
    }
}
