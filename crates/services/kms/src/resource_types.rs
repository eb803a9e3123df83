//! The CloudFormation resource types of KMS.

use levada_host::stacks::{
    Findings, JsonText, Physical, Provider, ResourceType, Schema, StackContext, TagList, invalid,
};
use levada_host::tags::Taggable as _;
use levada_host::{Caller, Failure};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::call::Call;
use crate::policy;
use crate::service::{API, Kms};
use crate::shapes::Action;

/// The resource types of KMS.
pub static RESOURCE_TYPES: &[Provider] = &[Provider::new::<Key>(), Provider::new::<Alias>()];

/// A key has no name, so this tag identifies it if the response to `CreateKey` is lost.
const TOKEN_TAG: &str = "levada:stack-token";
const KEYS_PER_PAGE: usize = 1_000;
const ROTATION_DAYS_DEFAULT: i64 = 365;

async fn call(cx: &StackContext<'_>, action: &str, input: Value) -> Result<(), Failure> {
    cx.call(&API, action, input).await.map(drop)
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Key {
    #[serde(default)]
    description: String,
    enabled: Option<bool>,
    #[serde(default)]
    enable_key_rotation: bool,
    rotation_period_in_days: Option<i64>,
    key_policy: Option<JsonText>,
    bypass_policy_lockout_safety_check: Option<bool>,
    key_spec: Option<String>,
    key_usage: Option<String>,
    origin: Option<String>,
    #[serde(default)]
    multi_region: bool,
    pending_window_in_days: Option<i64>,
    #[serde(default)]
    tags: TagList,
}

impl Key {
    fn physical(cx: &StackContext<'_>, id: &str) -> Physical {
        Physical::new(id)
            .with("KeyId", id)
            .with("Arn", cx.arn("kms", &format!("key/{id}")))
    }

    fn rotation_days(&self) -> Option<i64> {
        self.enable_key_rotation.then_some(
            self.rotation_period_in_days
                .unwrap_or(ROTATION_DAYS_DEFAULT),
        )
    }

    /// As on AWS, a key is never replaced, because its ciphertexts would become unreadable.
    async fn check_immutable(&self, cx: &StackContext<'_>, id: &str) -> Result<(), Failure> {
        let key = cx.call(&API, "DescribeKey", json!({"KeyId": id})).await?;
        for (name, value) in [
            (
                "KeySpec",
                self.key_spec.as_deref().unwrap_or("SYMMETRIC_DEFAULT"),
            ),
            (
                "KeyUsage",
                self.key_usage.as_deref().unwrap_or("ENCRYPT_DECRYPT"),
            ),
            ("Origin", self.origin.as_deref().unwrap_or("AWS_KMS")),
            (
                "MultiRegion",
                if self.multi_region { "true" } else { "false" },
            ),
        ] {
            if key.text(&format!("/KeyMetadata/{name}"))? != value {
                return Err(invalid(format!(
                    "The {name} of a key cannot be changed. Add a new key instead."
                )));
            }
        }
        Ok(())
    }

    async fn set_state(
        &self,
        cx: &StackContext<'_>,
        id: &str,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let is_disabled = self.enabled == Some(false);
        let was_disabled = old.is_some_and(|old| old.enabled == Some(false));
        let days = self.rotation_days();
        let changes_rotation = days != old.and_then(Self::rotation_days);
        // Rotation can change only while the key is enabled, and an earlier attempt may have disabled it.
        if (is_disabled && changes_rotation) || (!is_disabled && was_disabled) {
            call(cx, "EnableKey", json!({"KeyId": id})).await?;
        }
        if changes_rotation {
            let action = if days.is_some() {
                "EnableKeyRotation"
            } else {
                "DisableKeyRotation"
            };
            call(
                cx,
                action,
                json!({"KeyId": id, "RotationPeriodInDays": days}),
            )
            .await?;
        }
        if is_disabled {
            call(cx, "DisableKey", json!({"KeyId": id})).await?;
        }
        Ok(())
    }

    fn policy(&self, cx: &StackContext<'_>) -> String {
        let caller = Caller::internal(cx.account, cx.region.clone());
        match &self.key_policy {
            Some(policy) => policy.0.clone(),
            None => policy::default(&Call::new(cx.host, &caller, Action::PutKeyPolicy)),
        }
    }
}

impl ResourceType for Key {
    const SCHEMA: Schema = Schema {
        tags_property: Some("Tags"),
        attributes: &["Arn", "KeyId"],
        ..Schema::new("AWS::KMS::Key")
    };

    fn check(&self, findings: &mut Findings) {
        // Otherwise only the stack's deletion would fail. An unresolved value is 0.
        if !matches!(self.pending_window_in_days, None | Some(0 | 7..=30)) {
            findings
                .errors
                .push("property PendingWindowInDays must be from 7 to 30".to_owned());
        }
    }

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let caller = Caller::internal(cx.account, cx.region.clone());
        let mut after: Option<String> = None;
        loop {
            let keys = Kms
                .list(cx.host, &caller, after.as_deref(), KEYS_PER_PAGE)
                .await?;
            let found = keys.iter().find(|key| {
                key.tags
                    .get(TOKEN_TAG)
                    .is_some_and(|token| token == cx.token)
            });
            if found.is_some() || keys.is_empty() {
                return Ok(found.map(|key| Self::physical(cx, &key.name)));
            }
            after = keys.last().map(|key| key.name.clone());
        }
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        let mut tags = self.tags.0.clone();
        tags.insert(TOKEN_TAG.to_owned(), cx.token.to_owned());
        let tags: Vec<_> = tags
            .iter()
            .map(|(key, value)| json!({"TagKey": key, "TagValue": value}))
            .collect();
        let input = json!({
            "Description": self.description,
            "Policy": self.key_policy,
            "BypassPolicyLockoutSafetyCheck": self.bypass_policy_lockout_safety_check,
            "KeySpec": self.key_spec,
            "KeyUsage": self.key_usage,
            "Origin": self.origin,
            "MultiRegion": self.multi_region,
            "Tags": tags,
        });
        let output = cx.call(&API, "CreateKey", input).await?;
        Ok(Self::physical(cx, &output.text("/KeyMetadata/KeyId")?))
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        physical: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        let id = &physical.id;
        if let Some(old) = old {
            self.check_immutable(cx, id).await?;
            if self.key_policy != old.key_policy {
                let input = json!({
                    "KeyId": id,
                    "Policy": self.policy(cx),
                    "BypassPolicyLockoutSafetyCheck": self.bypass_policy_lockout_safety_check,
                });
                call(cx, "PutKeyPolicy", input).await?;
            }
            if self.description != old.description {
                call(
                    cx,
                    "UpdateKeyDescription",
                    json!({"KeyId": id, "Description": self.description}),
                )
                .await?;
            }
            cx.update_tags(physical.attribute("Arn"), &old.tags, &self.tags)
                .await?;
        }
        self.set_state(cx, id, old).await
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        let key = cx
            .call(&API, "DescribeKey", json!({"KeyId": physical.id}))
            .await?;
        if key.text("/KeyMetadata/KeyState")?.ends_with("Deletion") {
            return Ok(());
        }
        let days = self.pending_window_in_days.filter(|days| *days > 0);
        call(
            cx,
            "ScheduleKeyDeletion",
            json!({"KeyId": physical.id, "PendingWindowInDays": days}),
        )
        .await
    }
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Alias {
    alias_name: String,
    target_key_id: String,
}

impl ResourceType for Alias {
    const SCHEMA: Schema = Schema {
        name_property: Some("AliasName"),
        ..Schema::new("AWS::KMS::Alias")
    };

    async fn find(&self, cx: &StackContext<'_>) -> Result<Option<Physical>, Failure> {
        let caller = Caller::internal(cx.account, cx.region.clone());
        let call = Call::new(cx.host, &caller, Action::ListAliases);
        let exists = cx
            .host
            .identity()
            .read_local(cx.account, cx.host.now_ms(), |tx| {
                call.find_alias(tx, &self.alias_name).is_ok()
            });
        Ok(exists.then(|| Physical::new(&self.alias_name)))
    }

    async fn create(&self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        call(cx, "CreateAlias", json!(self)).await?;
        Ok(Physical::new(&self.alias_name))
    }

    async fn configure(
        &self,
        cx: &StackContext<'_>,
        _: &mut Physical,
        old: Option<&Self>,
    ) -> Result<(), Failure> {
        if old.is_some() {
            call(cx, "UpdateAlias", json!(self)).await?;
        }
        Ok(())
    }

    async fn delete(&self, cx: &StackContext<'_>, physical: &Physical) -> Result<(), Failure> {
        call(cx, "DeleteAlias", json!({"AliasName": physical.id})).await
    }
}
