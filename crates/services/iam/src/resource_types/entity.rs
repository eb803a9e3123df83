//! Sends requests for a role, user or group. IAM's actions for the three differ only in the entity kind in their names.

use levada_host::Failure;
use levada_host::stacks::{JsonText, Optional as _, Output, Physical, StackContext, TagList};
use levada_host::tags::TagChange;
use serde_json::{Value, json};

use crate::service::API;

#[derive(Clone, Copy, PartialEq)]
pub(super) struct Entity<'a> {
    /// `Role`, `User` or `Group`.
    pub(super) kind: &'static str,
    pub(super) name: &'a str,
}

/// An attachment of an entity that must be removed before the entity can be deleted.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Grant<'a> {
    Inline {
        name: &'a str,
        document: &'a JsonText,
    },
    Managed {
        arn: &'a str,
    },
    Membership {
        group: &'a str,
    },
}

pub(super) type Grants<'a> = Vec<(Entity<'a>, Grant<'a>)>;

impl<'a> Entity<'a> {
    pub(super) const fn new(kind: &'static str, name: &'a str) -> Self {
        Self { kind, name }
    }

    /// Calls an action for this entity. `*` in the action's name stands for the kind.
    pub(super) async fn call(
        self,
        cx: &StackContext<'_>,
        action: &str,
        mut input: Value,
    ) -> Result<Output, Failure> {
        if let Some(members) = input.as_object_mut() {
            members.insert(format!("{}Name", self.kind), self.name.into());
        }
        cx.call(&API, &action.replace('*', self.kind), input).await
    }

    pub(super) async fn get(self, cx: &StackContext<'_>) -> Result<Physical, Failure> {
        self.physical(&self.call(cx, "Get*", json!({})).await?)
    }

    pub(super) async fn create(
        self,
        cx: &StackContext<'_>,
        input: Value,
    ) -> Result<Physical, Failure> {
        self.physical(&self.call(cx, "Create*", input).await?)
    }

    pub(super) async fn delete(
        self,
        cx: &StackContext<'_>,
        grants: Grants<'_>,
    ) -> Result<(), Failure> {
        update_grants(cx, grants, Vec::new()).await?;
        self.call(cx, "Delete*", json!({})).await.map(drop)
    }

    fn physical(self, output: &Output) -> Result<Physical, Failure> {
        let mut physical = Physical::new(self.name);
        for attribute in ["Arn", &format!("{}Id", self.kind)] {
            physical.set(
                attribute,
                output.text(&format!("/{}/{attribute}", self.kind))?,
            );
        }
        Ok(physical)
    }

    /// Moves a user or group, which changes its ARN.
    pub(super) async fn set_path(
        self,
        cx: &StackContext<'_>,
        path: Option<&str>,
    ) -> Result<Physical, Failure> {
        self.call(cx, "Update*", json!({"NewPath": path.unwrap_or("/")}))
            .await?;
        self.get(cx).await
    }

    pub(super) async fn set_boundary(
        self,
        cx: &StackContext<'_>,
        arn: &str,
    ) -> Result<(), Failure> {
        if arn.is_empty() {
            return self
                .call(cx, "Delete*PermissionsBoundary", json!({}))
                .await
                .optional()
                .map(drop);
        }
        self.call(
            cx,
            "Put*PermissionsBoundary",
            json!({"PermissionsBoundary": arn}),
        )
        .await
        .map(drop)
    }

    pub(super) async fn update_tags(
        self,
        cx: &StackContext<'_>,
        old: &TagList,
        new: &TagList,
    ) -> Result<(), Failure> {
        for change in new.changes(old) {
            let (action, input) = match change {
                TagChange::Add(tags) => ("Tag*", json!({"Tags": TagList(tags).pairs()})),
                TagChange::Remove(keys) => ("Untag*", json!({"TagKeys": keys})),
            };
            self.call(cx, action, input).await?;
        }
        Ok(())
    }
}

impl Grant<'_> {
    fn addition(self) -> (&'static str, Value) {
        match self {
            Self::Inline { name, document } => (
                "Put*Policy",
                json!({"PolicyName": name, "PolicyDocument": document}),
            ),
            Self::Managed { arn } => ("Attach*Policy", json!({"PolicyArn": arn})),
            Self::Membership { group } => ("AddUserToGroup", json!({"GroupName": group})),
        }
    }

    fn removal(self) -> (&'static str, Value) {
        match self {
            Self::Inline { name, .. } => ("Delete*Policy", json!({"PolicyName": name})),
            Self::Managed { arn } => ("Detach*Policy", json!({"PolicyArn": arn})),
            Self::Membership { group } => ("RemoveUserFromGroup", json!({"GroupName": group})),
        }
    }
}

/// Replaces the `old` grants with the `new` ones. An inline policy that only gets a new document is never absent.
pub(super) async fn update_grants(
    cx: &StackContext<'_>,
    old: Grants<'_>,
    new: Grants<'_>,
) -> Result<(), Failure> {
    for (entity, grant) in &old {
        let removal = grant.removal();
        if new
            .iter()
            .any(|other| other.0 == *entity && other.1.removal() == removal)
        {
            continue;
        }
        match entity.call(cx, removal.0, removal.1).await.optional() {
            // A rollback also removes the grant whose invalid name or ARN caused it.
            Err(Failure::Aws(error))
                if matches!(error.query_code, "InvalidInput" | "ValidationError") => {}
            Err(failure) => return Err(failure),
            Ok(_) => {}
        }
    }
    for &(entity, grant) in &new {
        if !old.contains(&(entity, grant)) {
            let (action, input) = grant.addition();
            entity.call(cx, action, input).await?;
        }
    }
    Ok(())
}
