//! An IAM user with an access key.

use serde_json::{Value, json};

use super::{merged, text};
use crate::harness::{Client, TestResult};

pub(crate) struct User {
    /// Calls as this user.
    pub(crate) client: Client,
    pub(crate) arn: String,
    root: Client,
    name: String,
    access_key: String,
}

impl User {
    /// Creates a user in the account of `root`, who is allowed every action that matches `action`.
    pub(crate) async fn create(
        root: &Client,
        name: &str,
        action: &str,
        resource: &str,
    ) -> TestResult<Self> {
        let created = root.iam("CreateUser", json!({"UserName": name})).await?;
        let key = &root
            .iam("CreateAccessKey", json!({"UserName": name}))
            .await?["AccessKey"];
        let access_key = text(&key["AccessKeyId"]);
        let user = Self {
            client: root.with_key(&access_key, &text(&key["SecretAccessKey"])),
            arn: text(&created["User"]["Arn"]),
            root: root.clone(),
            name: name.to_owned(),
            access_key,
        };
        user.put_policy(
            "initial",
            policy("Allow", action, json!({"Resource": resource})),
        )
        .await?;
        Ok(user)
    }

    pub(crate) async fn put_policy(&self, name: &str, document: String) -> TestResult {
        let input = json!({"UserName": self.name, "PolicyName": name, "PolicyDocument": document});
        self.root.iam("PutUserPolicy", input).await.map(drop)
    }

    pub(crate) async fn delete_key(&self) -> TestResult {
        let input = json!({"UserName": self.name, "AccessKeyId": self.access_key});
        self.root.iam("DeleteAccessKey", input).await.map(drop)
    }
}

/// Returns a policy with one statement. It applies to all resources, unless `members` has `Resource`.
pub(crate) fn policy(effect: &str, action: &str, members: Value) -> String {
    let statement = merged(
        json!({"Effect": effect, "Action": action, "Resource": "*"}),
        &members,
    );
    json!({"Version": "2012-10-17", "Statement": [statement]}).to_string()
}
