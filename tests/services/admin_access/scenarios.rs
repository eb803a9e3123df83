//! Resource policies, KMS keys, outbox links, other accounts' pages, sign-out and chained sessions.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair, KeyPair as _};
use serde_json::{Value, json};

use super::browser::Browser;
use super::world::{DEFAULT_REGION, OPERATOR, TENANT, World, newest_email};
use super::{administrator, in_region, read_only_user, run};
use crate::harness::{ApiError, Client, ExpectError as _, TestResult, URL, eventually, sleep_secs};
use crate::resources::{User, items, policy, text};

/// Creates the queue `payroll`, with the message `salary`.
async fn create_queue(world: &World, attributes: Value) -> TestResult {
    let input = json!({"QueueName": "payroll", "Attributes": attributes, "tags": {"team": "hr"}});
    world.root.sqs("CreateQueue", input).await?;
    world
        .queue("payroll", "SendMessage", json!({"MessageBody": "salary"}))
        .await
        .map(drop)
}

/// Whether peek, search and the console show the message. They must agree.
async fn can_read(client: &Client, world: &World) -> bool {
    let request = world.scoped(&json!({"name": "payroll", "text": "salary"}));
    let page = world.fill("queues/payroll?region=eu-west-1&account=<account>");
    let mut results = vec![
        Browser::sign_in(client)
            .await
            .get(&page)
            .await
            .1
            .contains("salary"),
    ];
    for operation in ["queues/peek", "queues/search"] {
        results.push(match client.admin(operation, request.clone()).await {
            Ok(document) => document.to_string().contains("salary"),
            Err(error) if error.status == 403 => false,
            Err(error) => panic!("{error}"),
        });
    }
    assert!(
        results.iter().all(|result| *result == results[0]),
        "{results:?}"
    );
    results[0]
}

#[test]
fn a_queue_policy_can_deny_admin_access_but_not_grant_it() {
    run(async |node, _| {
        let world = World::empty(node, OPERATOR).await?;
        create_queue(&world, json!({})).await?;
        let viewer = User::create(node, "viewer", "levada:queues/*", "*").await?;
        let outsider = User::create(node, "outsider", "sqs:ListQueues", "*").await?;
        let set = async |effect, action| {
            let document = policy(
                effect,
                action,
                json!({"Principal": {"AWS": [&viewer.arn, &outsider.arn]}}),
            );
            world
                .queue(
                    "payroll",
                    "SetQueueAttributes",
                    json!({"Attributes": {"Policy": document}}),
                )
                .await
        };
        set("Allow", "*").await?;
        assert!(
            can_read(&viewer.client, &world).await && !can_read(&outsider.client, &world).await
        );
        for (action, is_listed) in [
            ("*", false),
            ("levada:*", false),
            ("sqs:*", false),
            ("sqs:ReceiveMessage", true),
        ] {
            set("Deny", action).await?;
            assert!(!can_read(&viewer.client, &world).await, "{action}");
            for operation in ["queues/list", "topology/graph"] {
                let listed = viewer
                    .client
                    .admin(operation, world.scoped(&json!({})))
                    .await?;
                assert_eq!(
                    listed.to_string().contains("payroll"),
                    is_listed,
                    "{action} {operation}"
                );
            }
        }
        Ok(())
    });
}

#[test]
fn conditions_and_resources_apply_to_the_real_target() {
    run(async |node, _| {
        let (own, other) = (
            World::empty(node, OPERATOR).await?,
            World::empty(node, TENANT).await?,
        );
        create_queue(&own, json!({})).await?;
        create_queue(&other, json!({})).await?;
        let viewer = User::create(node, "viewer", "levada:queues/*", "*").await?;
        let equals = |key: &str, value: &str| json!({"Condition": {"StringEquals": {key: value}}});
        for (statement, expected) in [
            (json!({}), [true, true]),
            (json!({"Resource": other.arn("sqs:payroll")}), [false, true]),
            (equals("aws:ResourceAccount", OPERATOR), [true, false]),
            (equals("aws:ResourceTag/team", "hr"), [true, true]),
            (equals("aws:ResourceTag/team", "sales"), [false, false]),
            (in_region(DEFAULT_REGION), [false, false]),
        ] {
            viewer
                .put_policy(
                    "initial",
                    policy("Allow", "levada:queues/*", statement.clone()),
                )
                .await?;
            let read = [
                can_read(&viewer.client, &own).await,
                can_read(&viewer.client, &other).await,
            ];
            assert_eq!(read, expected, "{statement}");
        }
        let (_, elsewhere) = administrator(node, "elsewhere", in_region(DEFAULT_REGION)).await?;
        assert!(can_read(&elsewhere.client, &own).await);
        let internal = json!({"region": "eu-west-1-functions"});
        let error = elsewhere
            .client
            .admin("queues/list", internal)
            .await
            .unwrap_err();
        assert!(
            error.body.contains("reserved for internal resources"),
            "{error}"
        );
        Ok(())
    });
}

#[test]
fn reading_messages_requires_the_queues_key() {
    run(async |node, _| {
        let world = World::empty(node, OPERATOR).await?;
        let key = world
            .call("kms", "TrentService.CreateKey", json!({}))
            .await?;
        let key = text(&key["KeyMetadata"]["Arn"]);
        create_queue(&world, json!({"KmsMasterKeyId": key})).await?;
        let viewer = User::create(node, "viewer", "levada:queues/*", "*").await?;
        assert!(!can_read(&viewer.client, &world).await);
        viewer
            .put_policy(
                "key",
                policy("Allow", "kms:Decrypt", json!({"Resource": key})),
            )
            .await?;
        assert!(can_read(&viewer.client, &world).await);
        world
            .call("kms", "TrentService.DisableKey", json!({"KeyId": key}))
            .await?;
        assert!(!can_read(&world.root, &world).await);
        Ok(())
    });
}

#[test]
fn outbox_links_require_the_permission_to_use_them() {
    run(async |node, _| {
        let world = World::empty(node, OPERATOR).await?;
        let (reader, topic) = (read_only_user(node).await?, world.arn("sns:payroll"));
        let owner = User::create(node, "owner", "levada:outbox/show", "*").await?;
        owner
            .put_policy("sns", policy("Allow", "sns:*", json!({})))
            .await?;
        world
            .root
            .sns("CreateTopic", json!({"Name": "payroll"}))
            .await?;
        let check = async |member: &str, protocol: &str| {
            let is_newest =
                |entry: Value| entry[member].is_string() && entry["protocol"] == protocol;
            eventually(async || Ok(is_newest(newest_email(node, &topic).await?))).await?;
            let entry = owner.client.admin("outbox/show", json!({})).await?;
            let (id, link) = (text(&entry["id"]), text(&entry[member]));
            let secret = link.rsplit(['=', ':']).next().unwrap().to_owned();
            assert!(text(&entry["text"]).contains(&secret));
            for shown in [
                reader
                    .client
                    .admin("outbox/show", json!({}))
                    .await?
                    .to_string(),
                reader.client.get("/_levada/outbox").await?.to_string(),
                reader.browser.get(&format!("outbox/{id}")).await.1,
            ] {
                assert!(
                    shown.contains("ann@example.com") && !shown.contains(&secret[..8]),
                    "{shown}"
                );
            }
            Ok::<_, ApiError>(secret)
        };
        for protocol in ["email", "email-json"] {
            let input =
                json!({"TopicArn": topic, "Protocol": protocol, "Endpoint": "ann@example.com"});
            world.root.sns("Subscribe", input).await?;
            let token = check("confirm_url", protocol).await?;
            let confirmed = world
                .root
                .sns(
                    "ConfirmSubscription",
                    json!({"TopicArn": topic, "Token": token}),
                )
                .await?;
            sleep_secs(1.0).await;
            world
                .root
                .sns("Publish", json!({"TopicArn": topic, "Message": "a"}))
                .await?;
            check("unsubscribe_url", protocol).await?;
            world.root.sns("Unsubscribe", confirmed).await?;
            sleep_secs(1.0).await;
        }
        Ok(())
    });
}

#[test]
fn another_accounts_pages_show_none_of_the_operators_data() {
    run(async |node, _| {
        let (own, other) = (
            World::empty(node, OPERATOR).await?,
            World::empty(node, TENANT).await?,
        );
        for (world, secret) in [(&own, "own-secret"), (&other, "other-secret")] {
            world.create_stream(secret).await?;
            let alarm = json!({
                "AlarmName": "payroll", "AlarmDescription": secret, "Namespace": "a", "MetricName": "b", "Statistic": "Sum",
                "Period": 60, "EvaluationPeriods": 1, "Threshold": 1, "ComparisonOperator": "GreaterThanThreshold",
            });
            world.root.cloudwatch("PutMetricAlarm", alarm).await?;
        }
        let browser = Browser::sign_in(node).await;
        for page in [
            "streams/payroll?shard=shardId-000000000000&from=start&",
            "alarms/payroll?",
        ] {
            let (_, shown) = browser.get(&format!("{page}region=eu-west-1")).await;
            assert!(shown.contains("own-secret"), "{shown}");
            let (_, shown) = browser
                .get(&format!("{page}region=eu-west-1&account={TENANT}"))
                .await;
            assert!(!shown.contains("own-secret"), "{shown}");
            assert!(
                shown.contains("sign in with an access key of that account"),
                "{shown}"
            );
        }
        Ok(())
    });
}

#[test]
fn signing_out_ends_only_that_session() {
    run(async |node, _| {
        let mut sessions = Vec::new();
        for _ in 0..3 {
            sessions.push(Browser::sign_in(node).await);
            sleep_secs(0.01).await;
        }
        for ended in 0..sessions.len() {
            assert_eq!(sessions[ended].post("sign-out", "").await.0, 303);
            for (index, session) in sessions.iter().enumerate() {
                let expected = if index <= ended { 401 } else { 200 };
                assert_eq!(session.get("users").await.0, expected);
            }
        }
        assert_eq!(Browser::sign_in(node).await.get("users").await.0, 200);
        Ok(())
    });
}

#[test]
fn a_deny_on_the_subject_ends_a_chained_session() {
    run(async |node, _| {
        let (random, encode) = (SystemRandom::new(), |bytes: &[u8]| {
            BASE64_URL_SAFE_NO_PAD.encode(bytes)
        });
        let pkcs8 = EcdsaKeyPair::generate_pkcs8(&ES256, &random).unwrap();
        let key = EcdsaKeyPair::from_pkcs8(&ES256, pkcs8.as_ref(), &random).unwrap();
        let (x, y) = key.public_key().as_ref()[1..].split_at(32);
        let keys = json!({"keys": [{"kty": "EC", "kid": "a", "x": encode(x), "y": encode(y)}]});
        let provider = node
            .admin(
                "auth/issuer",
                json!({"url": URL, "keys": keys.to_string(), "audiences": ["app"]}),
            )
            .await?;
        let arn = |role: &str| format!("arn:aws:iam::{OPERATOR}:role/{role}");
        for (role, action, principal) in [
            (
                "first",
                "sts:AssumeRoleWithWebIdentity",
                json!({"Federated": provider["arn"]}),
            ),
            ("second", "sts:AssumeRole", json!({"AWS": arn("first")})),
        ] {
            let trust = json!({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": action, "Principal": principal}]});
            node.iam(
                "CreateRole",
                json!({"RoleName": role, "AssumeRolePolicyDocument": trust.to_string()}),
            )
            .await?;
            let allow = policy("Allow", "*", json!({}));
            node.iam(
                "PutRolePolicy",
                json!({"RoleName": role, "PolicyName": "allow", "PolicyDocument": allow}),
            )
            .await?;
        }
        let mut chained = Vec::new();
        for subject in ["ann", "bob"] {
            let claims = json!({"iss": URL, "sub": subject, "aud": "app", "exp": u32::MAX});
            let signed = [json!({"alg": "ES256", "kid": "a"}), claims]
                .map(|part| encode(part.to_string().as_bytes()))
                .join(".");
            let token = format!(
                "{signed}.{}",
                encode(key.sign(&random, signed.as_bytes()).unwrap().as_ref())
            );
            let input = json!({"RoleArn": arn("first"), "RoleSessionName": "test", "WebIdentityToken": token});
            let first = node
                .with_session(&node.sts("AssumeRoleWithWebIdentity", input).await?["Credentials"]);
            let input = json!({"RoleArn": arn("second"), "RoleSessionName": "test"});
            chained.push(node.with_session(&first.sts("AssumeRole", input).await?["Credentials"]));
        }
        let deny = policy(
            "Deny",
            "*",
            json!({"Condition": {"StringEquals": {"destination.invalid:sub": "ann"}}}),
        );
        node.iam(
            "PutRolePolicy",
            json!({"RoleName": "second", "PolicyName": "deny", "PolicyDocument": deny}),
        )
        .await?;
        chained[0]
            .iam("ListUsers", json!({}))
            .await
            .expect_error("AccessDenied");
        assert!(items(&chained[1].iam("ListUsers", json!({})).await?["Users"]).is_empty());
        Ok(())
    });
}
