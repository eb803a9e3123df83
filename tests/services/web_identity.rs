//! The discovery of identity providers' keys, and claims in trust policies.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use futures::future::join_all;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair, KeyPair as _};
use serde_json::{Value, json};

use crate::harness::{
    ExpectError as _, Node, Response, TestResult, URL, run, run_with, sleep_secs,
};

const HOST: &str = "destination.invalid";
const INVALID: &str = "InvalidIdentityToken";

/// A provider's signing key and its ID.
struct Key(EcdsaKeyPair, &'static str);

fn encode(bytes: impl AsRef<[u8]>) -> String {
    BASE64_URL_SAFE_NO_PAD.encode(bytes)
}

impl Key {
    fn new(id: &'static str) -> Self {
        let random = SystemRandom::new();
        let pkcs8 = EcdsaKeyPair::generate_pkcs8(&ES256, &random).unwrap();
        Self(
            EcdsaKeyPair::from_pkcs8(&ES256, pkcs8.as_ref(), &random).unwrap(),
            id,
        )
    }

    fn key_set(&self) -> String {
        let (x, y) = self.0.public_key().as_ref()[1..].split_at(32);
        json!({"keys": [{"kty": "EC", "kid": self.1, "x": encode(x), "y": encode(y)}]}).to_string()
    }

    /// Makes this the provider's only key.
    fn publish(&self, node: &Node) {
        let (keys, document) = (
            self.key_set(),
            json!({"issuer": URL, "jwks_uri": format!("{URL}/keys")}),
        );
        node.destinations
            .respond(move |request| match request.url.ends_with("/keys") {
                true => (200, keys.clone()),
                false => (200, document.to_string()),
            });
    }

    fn assume_with<'a>(&self, node: &'a Node, mut claims: Value) -> Response<'a> {
        (claims["iss"], claims["sub"]) = (json!(URL), json!("ann"));
        claims["exp"] = json!(u32::MAX);
        if claims["aud"].is_null() {
            claims["aud"] = json!("app");
        }
        let header = json!({"alg": "ES256", "kid": self.1});
        let signed = format!(
            "{}.{}",
            encode(header.to_string()),
            encode(claims.to_string())
        );
        let signature = self
            .0
            .sign(&SystemRandom::new(), signed.as_bytes())
            .unwrap();
        let input = json!({
            "RoleArn": "arn:aws:iam::000000000000:role/app",
            "RoleSessionName": "test",
            "WebIdentityToken": format!("{signed}.{}", encode(signature)),
        });
        node.sts("AssumeRoleWithWebIdentity", input)
    }

    fn assume<'a>(&self, node: &'a Node) -> Response<'a> {
        self.assume_with(node, json!({}))
    }
}

/// Publishes and registers a key, and creates a role with a statement for each effect and condition.
async fn set_up(node: &Node, statements: &[(&str, Value)]) -> TestResult<Key> {
    let key = Key::new("first");
    key.publish(node);
    node.admin("auth/issuer", json!({"url": URL, "audiences": ["app"]}))
        .await?;
    let statements = statements.iter().map(|(effect, condition)| {
        json!({
            "Effect": effect,
            "Action": "sts:AssumeRoleWithWebIdentity",
            "Principal": {"Federated": format!("arn:aws:iam::000000000000:oidc-provider/{HOST}")},
            "Condition": condition,
        })
    });
    let trust = json!({"Version": "2012-10-17", "Statement": statements.collect::<Vec<_>>()});
    node.iam(
        "CreateRole",
        json!({"RoleName": "app", "AssumeRolePolicyDocument": trust.to_string()}),
    )
    .await?;
    Ok(key)
}

fn allow_ann() -> [(&'static str, Value); 1] {
    [(
        "Allow",
        json!({"StringEquals": {format!("{HOST}:sub"): "ann"}}),
    )]
}

#[test]
fn keys_follow_the_provider_and_outlast_its_outage() {
    run(async |node| {
        let (first, second) = (set_up(node, &allow_ann()).await?, Key::new("second"));
        first.assume(node).await?;
        second.publish(node);
        second.assume(node).await?;
        first.assume(node).await.expect_error(INVALID);

        node.destinations.respond(|_| (503, String::new()));
        sleep_secs(301.0).await;
        second.assume(node).await?;
        first.assume(node).await.expect_error(INVALID);

        // No token with a new key announces this rotation.
        first.publish(node);
        sleep_secs(31.0).await;
        second.assume(node).await.expect_error(INVALID);
        Ok(())
    });
}

#[test]
fn azp_is_the_client_and_oaud_the_aud_claim() {
    run(async |node| {
        let keys =
            json!({format!("{HOST}:aud"): "app", format!("{HOST}:oaud"): ["account", "app"]});
        let key = set_up(node, &[("Allow", json!({"StringEquals": keys}))]).await?;
        let assume = |claims| key.assume_with(node, claims);
        let session = assume(json!({"aud": "account", "azp": "app"})).await?;
        assert_eq!(session["Audience"], "app");
        assume(json!({"aud": "app"})).await?;
        for azp in [json!("other"), json!(["app"]), json!("")] {
            let claims = json!({"aud": ["app", "other"], "azp": azp});
            assume(claims).await.expect_error(INVALID);
        }
        let forged = json!({"aud": "billing", "azp": "app", "oaud": "account", "OAUD": "account"});
        assume(forged).await.expect_error("AccessDenied");
        Ok(())
    });
}

#[test]
fn forged_tokens_share_downloads() {
    run(async |node| {
        let (_, forger) = (set_up(node, &allow_ann()).await?, Key::new("forged"));
        for response in join_all((0..30).map(|_| forger.assume(node))).await {
            response.expect_error(INVALID);
        }
        let downloads = node.destinations.requests("/keys").len();
        assert!((2..=3).contains(&downloads), "{downloads}");
        Ok(())
    });
}

#[test]
fn manually_loaded_keys_replace_discovery() {
    run(async |node| {
        let (published, manual) = (set_up(node, &allow_ann()).await?, Key::new("manual"));
        node.admin("auth/issuer", json!({"url": URL, "keys": manual.key_set()}))
            .await?;
        let requests = node.destinations.requests(URL).len();
        manual.assume(node).await?;
        published.assume(node).await.expect_error(INVALID);
        assert_eq!(node.destinations.requests(URL).len(), requests);
        node.admin("auth/issuer", json!({"url": URL})).await?;
        published.assume(node).await.map(drop)
    });
}

#[test]
fn invalid_discovery_is_rejected_with_its_cause() {
    run(async |node| {
        for (status, document, cause) in [
            (302, json!({}), "redirects are not followed"),
            (
                200,
                json!({"issuer": "https://other"}),
                "names another issuer",
            ),
            (
                200,
                json!({"issuer": URL, "jwks_uri": "http://plain"}),
                "no https://",
            ),
            (
                200,
                json!({"issuer": URL, "jwks_uri": URL}),
                "no RSA or EC key",
            ),
        ] {
            node.destinations
                .respond(move |_| (status, document.to_string()));
            let error = node
                .admin("auth/issuer", json!({"url": URL}))
                .await
                .unwrap_err();
            assert!(error.body.contains(cause), "{error}");
        }
        Ok(())
    });
}

#[test]
fn trust_policies_read_claims_and_fail_closed_without_them() {
    run(async |node| {
        let key = set_up(
            node,
            &[
                (
                    "Allow",
                    json!({"StringLike": {format!("{HOST}:email"): "*@example.com"}}),
                ),
                (
                    "Allow",
                    json!({"StringEquals": {format!("{HOST}:sub"): "root"}}),
                ),
                (
                    "Deny",
                    json!({"ForAnyValue:StringEquals": {format!("{HOST}:groups"): "guests"}}),
                ),
            ],
        )
        .await?;
        let email = "ann@example.com";
        key.assume_with(node, json!({"email": email, "groups": []}))
            .await?;
        key.assume_with(
            node,
            json!({"email": email, "email_verified": true, "groups": "staff"}),
        )
        .await?;
        for claims in [
            json!({"email": email, "groups": ["staff", "guests"]}),
            json!({"email": email}),
            json!({"email": email, "groups": [{"name": "guests"}]}),
            json!({"email": email, "email_verified": false, "groups": []}),
            json!({"Email": email, "email_verified": "false", "groups": []}),
            json!({"SUB": "root", "groups": []}),
        ] {
            key.assume_with(node, claims)
                .await
                .expect_error("AccessDenied");
        }
        Ok(())
    });
}

#[test]
fn session_tags_and_source_identity_need_permission_and_apply() {
    const TAGS: &str = "https://aws.amazon.com/tags";
    const SOURCE: &str = "https://aws.amazon.com/source_identity";
    run_with(&[("LEVADA_AUTH", "enforce")], async |node| {
        let key = set_up(node, &allow_ann()).await?;
        let restricted = [
            json!({TAGS: {"principal_tags": {"team": ["guests"]}, "transitive_tag_keys": ["team"]}}),
            json!({format!("{TAGS}/principal_tags/team"): "guests"}),
            json!({SOURCE: "guests"}),
        ];
        for claims in restricted.clone() {
            key.assume_with(node, claims)
                .await
                .expect_error("AccessDenied");
        }
        let document =
            |statements| json!({"Version": "2012-10-17", "Statement": statements}).to_string();
        let provider = format!("arn:aws:iam::000000000000:oidc-provider/{HOST}");
        let trust = document(
            json!([{"Effect": "Allow", "Action": "sts:*", "Principal": {"Federated": provider}}]),
        );
        node.iam(
            "UpdateAssumeRolePolicy",
            json!({"RoleName": "app", "PolicyDocument": trust}),
        )
        .await?;
        let deny = |key: &str| json!({"Effect": "Deny", "Action": "*", "Resource": "*", "Condition": {"StringEquals": {key: "guests"}}});
        let allow = json!({"Effect": "Allow", "Action": "*", "Resource": "*"});
        let policy = document(json!([
            allow,
            deny("aws:PrincipalTag/team"),
            deny("aws:SourceIdentity")
        ]));
        node.iam(
            "PutRolePolicy",
            json!({"RoleName": "app", "PolicyName": "p", "PolicyDocument": policy}),
        )
        .await?;

        let may_list = async |claims| -> TestResult<bool> {
            let session = node.with_session(&key.assume_with(node, claims).await?["Credentials"]);
            Ok(session.sqs("ListQueues", json!({})).await.is_ok())
        };
        assert!(
            may_list(json!({TAGS: {"principal_tags": {"team": ["staff"]}}, SOURCE: "ann"})).await?
        );
        for claims in restricted {
            assert!(!may_list(claims).await?);
        }
        for claims in [
            json!({TAGS: {"principal_tags": {"team": ["staff", "guests"]}}}),
            json!({SOURCE: 7}),
        ] {
            key.assume_with(node, claims).await.expect_error(INVALID);
        }
        Ok(())
    });
}
