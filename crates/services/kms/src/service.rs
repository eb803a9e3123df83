//! Connects KMS to the node.

use std::sync::Arc;

use bytes::Bytes;
use levada_host::auth::resource::Arn;
use levada_host::encryption::{KeyAccessError, KeyUse};
use levada_host::ports::{self, Ports};
use levada_host::tags::{TagActions, TagChange, Taggable, Tagged};
use levada_host::{Caller, ConditionKey, Context, Failure, Host, Pending, Service};
use levada_identity::Paging;
use levada_shapes::Source;
use levada_wire::{Api, ApiRequest};

use crate::call::Call;
use crate::model::Key;
use crate::shapes::{Action, Request};
use crate::{actions, resource_keys, store};

/// The KMS API.
pub static API: Api = Api {
    target_prefix: Some("TrentService"),
    unaudited: &[
        "Decrypt",
        "DeriveSharedSecret",
        "Encrypt",
        "Generate",
        "ReEncrypt",
        "Sign",
        "Verify",
    ],
    ..Api::new("kms", Action::NAMES)
};

/// AWS Key Management Service.
#[derive(Debug)]
pub struct Kms;

impl Service for Kms {
    fn api(&self) -> &'static Api {
        &API
    }

    fn condition_keys(&self) -> &'static [ConditionKey] {
        &[
            ConditionKey::Supported("kms:BypassPolicyLockoutSafetyCheck"),
            ConditionKey::Supported("kms:CallerAccount"),
            ConditionKey::Supported("kms:CustomerMasterKeySpec"),
            ConditionKey::Supported("kms:CustomerMasterKeyUsage"),
            ConditionKey::Supported("kms:DataKeyPairSpec"),
            ConditionKey::Supported("kms:EncryptionContext:"),
            ConditionKey::Supported("kms:EncryptionContextKeys"),
            ConditionKey::Supported("kms:GranteePrincipal"),
            ConditionKey::Supported("kms:GrantIsForAWSResource"),
            ConditionKey::Supported("kms:GrantOperations"),
            ConditionKey::Supported("kms:KeyAgreementAlgorithm"),
            ConditionKey::Supported("kms:KeyOrigin"),
            ConditionKey::Supported("kms:KeySpec"),
            ConditionKey::Supported("kms:KeyUsage"),
            ConditionKey::Supported("kms:MacAlgorithm"),
            ConditionKey::Supported("kms:MessageType"),
            ConditionKey::Supported("kms:MultiRegion"),
            ConditionKey::Supported("kms:ReplicaRegion"),
            ConditionKey::Supported("kms:RequestAlias"),
            ConditionKey::Supported("kms:RetiringPrincipal"),
            ConditionKey::Supported("kms:RotationPeriodInDays"),
            ConditionKey::Supported("kms:ScheduleKeyDeletionPendingWindowInDays"),
            ConditionKey::Supported("kms:SigningAlgorithm"),
            ConditionKey::Supported("kms:ViaService"),
            ConditionKey::Supported("kms:WrappingAlgorithm"),
            ConditionKey::Supported("kms:WrappingKeySpec"),
            ConditionKey::OnlyFor("kms:EncryptionAlgorithm", &["crypt", "generatedatakey"]),
            ConditionKey::OnlyFor("kms:ExpirationModel", &["importkeymaterial"]),
            ConditionKey::OnlyFor("kms:GrantConstraintType", &["creategrant"]),
            ConditionKey::OnlyFor("kms:ReEncryptOnSameKey", &["reencrypt"]),
            ConditionKey::OnlyFor("kms:ValidTo", &["importkeymaterial"]),
        ]
    }

    fn call<'a>(
        &'a self,
        cx: Context<'a>,
        request: ApiRequest<'_>,
    ) -> Result<Pending<'a>, Failure> {
        let request = Request::decode(Action::ALL[request.action], Source::from(&request))?;
        Ok(actions::dispatch(cx, request))
    }

    fn provide(self: Arc<Self>, ports: &mut Ports) {
        ports.keys = Some(self);
    }

    fn taggable(&self) -> Option<&dyn Taggable> {
        Some(self)
    }
}

impl ports::Keys for Kms {
    fn check(
        &self,
        host: &Host,
        caller: &Caller,
        key_use: &KeyUse<'_>,
    ) -> Result<String, KeyAccessError> {
        resource_keys::check(host, caller, key_use)
    }
}

impl Taggable for Kms {
    fn resource_type(&self) -> &'static str {
        "kms:key"
    }

    fn list<'a>(
        &'a self,
        host: &'a Host,
        caller: &'a Caller,
        after: Option<&'a str>,
        limit: usize,
    ) -> Pending<'a, Vec<Tagged>> {
        Box::pin(async move {
            let call = Call::new(host, caller, Action::ListKeys);
            let marker = after.map(|id| Key::row_name(call.region, id));
            let paging = Paging {
                marker: marker.as_deref(),
                max: Some(limit),
            };
            let keys = call
                .transact(&|tx| Ok(store::list_keys(tx, call.region, paging)))
                .await?;
            let tagged = |key: Key| Tagged {
                arn: call.key_arn(&key),
                name: key.id,
                tags: key.tags,
            };
            Ok(keys.map(tagged).items)
        })
    }

    fn request(&self, arn: &Arn<'_>, change: &TagChange) -> Option<http::Request<Bytes>> {
        let actions = TagActions {
            resource: "KeyId",
            pair: Some(("TagKey", "TagValue")),
            ..TagActions::DEFAULT
        };
        actions.request(&API, arn.text, change)
    }
}
