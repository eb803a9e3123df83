//! The authorization of admin operations and console forms against their target.

mod browser;
mod forms;
mod operations;
mod scenarios;
mod world;

use std::collections::BTreeSet;

use serde_json::{Value, json};

use self::browser::Browser;
use self::operations::Access;
use self::world::{DEFAULT_REGION, OPERATOR, REGION, TENANT, World};
use crate::harness::{Client, Node, TestResult, run_with_config};
use crate::resources::{User, policy};

const REMOTE: &str = r#"
[[remotes]]
name = "payroll"
endpoint = "https://destination.invalid"
access_key = "AKIAREMOTEREMOTEREMO"
secret_key = "the-secret-of-the-remote"
accounts = ["000000000000", "444455556666"]
"#;

/// Runs a test with authentication, console changes, a remote and an audit log. The test gets the log's path.
fn run(test: impl AsyncFnOnce(&Node, String) -> TestResult + Send + 'static) {
    let directory = tempfile::tempdir().unwrap();
    let path = |name| directory.path().join(name).display().to_string();
    let (audit, key) = (path("audit"), path("master.key"));
    std::fs::write(&key, crate::resources::base64(&"k".repeat(32))).unwrap();
    let settings = [
        ("LEVADA_AUTH", "enforce"),
        ("LEVADA_CONSOLE_CHANGES", "true"),
        ("LEVADA_AUDIT_FILE", audit.as_str()),
        ("LEVADA_ENCRYPTION_KEY_FILE", key.as_str()),
    ];
    let log = audit.clone();
    run_with_config(REMOTE, &settings, async |node| test(node, log).await);
}

/// A user of the operator's account, for the admin API and signed in to the console.
struct Actor {
    client: Client,
    browser: Browser,
}

impl Actor {
    async fn new(client: &Client) -> Self {
        Self {
            client: client.clone(),
            browser: Browser::sign_in(client).await,
        }
    }
}

/// Creates a user who may do everything, except where the returned user's `deny` policy applies.
async fn administrator(node: &Node, name: &str, deny: Value) -> TestResult<(User, Actor)> {
    let user = User::create(node, name, "*", "*").await?;
    user.put_policy("deny", policy("Deny", "*", deny)).await?;
    let actor = Actor::new(&user.client).await;
    Ok((user, actor))
}

fn in_region(region: &str) -> Value {
    json!({"Condition": {"StringEquals": {"aws:RequestedRegion": region}}})
}

/// Creates a user with a managed policy.
async fn user_with(node: &Node, name: &str, managed: &str) -> TestResult<Actor> {
    let user = User::create(node, name, "sts:GetCallerIdentity", "*").await?;
    let arn = format!("arn:aws:iam::aws:policy/{managed}");
    node.iam(
        "AttachUserPolicy",
        json!({"UserName": name, "PolicyArn": arn}),
    )
    .await?;
    Ok(Actor::new(&user.client).await)
}

/// Creates the read-only user of the console guide, with the policy that the console offers.
async fn read_only_user(node: &Node) -> TestResult<Actor> {
    let reader = user_with(node, "reader", "ReadOnlyAccess").await?;
    let (root, path) = (
        Browser::sign_in(node).await,
        "users/reader?do=grant-console",
    );
    let (_, page) = root.get(path).await;
    let (_, document) = page.split_once("<textarea").unwrap();
    let document = &document[document.find('{').unwrap()..document.find("</textarea>").unwrap()];
    let form = format!("name=console&document={}", document.replace("&quot;", "\""));
    assert_eq!(root.post(path, &form).await.0, 303);
    Ok(reader)
}

/// The callers, the resources that they try to reach, and what went wrong.
struct Matrix {
    own: World,
    other: World,
    /// Is denied the region of all resources.
    regional: Actor,
    /// Is denied the default region, in which cluster operations are authorized.
    global: Actor,
    /// Is denied the resource of the current case.
    restricted: (User, Actor),
    reader: Actor,
    /// Is allowed the AWS actions, but no `levada:` action.
    developer: Actor,
    /// The root user of the other account.
    tenant: Actor,
    /// Is denied only a region that has no resources.
    control: Actor,
    failures: Vec<String>,
}

impl Matrix {
    async fn new(node: &Node) -> TestResult<Self> {
        let (own, other) = (
            World::create(node, OPERATOR).await?,
            World::create(node, TENANT).await?,
        );
        Ok(Self {
            regional: administrator(node, "regional", in_region(REGION)).await?.1,
            global: administrator(node, "global", in_region(DEFAULT_REGION))
                .await?
                .1,
            restricted: administrator(node, "restricted", json!({})).await?,
            reader: read_only_user(node).await?,
            developer: user_with(node, "developer", "PowerUserAccess").await?,
            tenant: Actor::new(&other.root).await,
            control: administrator(node, "control", in_region("ap-south-1"))
                .await?
                .1,
            own,
            other,
            failures: Vec::new(),
        })
    }

    async fn deny(&self, action: &str, resources: &str) -> TestResult {
        let arns = Vec::from_iter(resources.split(' ').map(|resource| self.own.arn(resource)));
        let document = policy("Deny", action, json!({"Resource": arns}));
        self.restricted.0.put_policy("deny", document).await
    }

    fn expect(&mut self, holds: bool, case: &str, scenario: &str, (status, body): &(u16, String)) {
        if !holds {
            let body = body
                .split_once("<main")
                .map_or(body.as_str(), |(_, main)| main);
            let body = ["field-error", "data-refused"]
                .iter()
                .find_map(|mark| body.split_once(mark))
                .map_or(body, |(_, error)| error);
            self.failures
                .push(format!("{case}, {scenario}: {status} {body:.400}"));
        }
    }

    async fn check_denials_of(&mut self, case: &operations::Case) -> TestResult {
        let regional = if case.is_global {
            &self.global
        } else {
            &self.regional
        };
        let mut responses = vec![
            (
                "denied region".to_owned(),
                case.call(&regional.client, &self.own).await,
                &self.own,
            ),
            (
                "tenant".to_owned(),
                case.call(&self.tenant.client, &self.own).await,
                &self.own,
            ),
            (
                "other account".to_owned(),
                case.call(&self.developer.client, &self.other).await,
                &self.other,
            ),
        ];
        for action in ["*", "levada:*"].into_iter().chain(case.action) {
            self.deny(action, case.resource).await?;
            let response = case.call(&self.restricted.1.client, &self.own).await;
            responses.push((
                format!("denied {action} on the resource"),
                response,
                &self.own,
            ));
        }
        let read = case.call(&self.reader.client, &self.own).await;
        let mut outcomes =
            Vec::from_iter(responses.into_iter().map(|(scenario, response, world)| {
                (case.is_denied(world, &response), scenario, response)
            }));
        outcomes.push(match case.access {
            Access::Read => (
                case.is_served(&self.own, &read),
                "read-only user".to_owned(),
                read,
            ),
            Access::Privileged | Access::Change => {
                (read.0 == 403, "read-only user".to_owned(), read)
            }
        });
        for (holds, scenario, response) in outcomes {
            self.expect(holds, case.name, &scenario, &response);
        }
        Ok(())
    }

    async fn check_denials_of_form(&mut self, case: &forms::Case) -> TestResult {
        self.deny(case.denied_action, case.resource).await?;
        let attempts = [
            ("denied region", &self.regional, &self.own),
            ("denied resource", &self.restricted.1, &self.own),
            ("read-only user", &self.reader, &self.own),
            ("tenant", &self.tenant, &self.own),
            ("other account", &self.developer, &self.other),
        ];
        let mut responses = Vec::new();
        for (scenario, actor, world) in attempts {
            responses.push((scenario, case.submit(&actor.browser, world).await));
        }
        for (scenario, response) in responses {
            let is_allowed = scenario == "read-only user" && !case.is_change;
            let expected = if is_allowed { 200 } else { 403 };
            self.expect(response.0 == expected, case.url, scenario, &response);
        }
        Ok(())
    }
}

/// The names of the admin operations that the audit log records as allowed.
fn audited(log: &str) -> BTreeSet<String> {
    let lines = std::fs::read_to_string(log).unwrap();
    let records = lines
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    records
        .filter(|record| record["errorCode"].is_null())
        .map(|record| crate::resources::text(&record["eventName"]))
        .collect()
}

#[test]
fn every_operation_and_form_is_authorized_against_its_target() {
    run(async |node, log| {
        let (operations, forms) = (operations::cases(), forms::cases());
        let cases = operations
            .iter()
            .map(|case| (case.name, case.access == Access::Change));
        let (declared, cases) = (
            BTreeSet::from_iter(node.admin_operations()),
            BTreeSet::from_iter(cases),
        );
        let unmatched = Vec::from_iter(declared.symmetric_difference(&cases));
        assert!(
            unmatched.is_empty(),
            "these operations and cases do not correspond: {unmatched:?}"
        );
        let declared = levada_console::forms().map(|(path, action)| (path.to_owned(), action));
        let (declared, cases) = (
            BTreeSet::from_iter(declared),
            BTreeSet::from_iter(forms.iter().map(forms::Case::form)),
        );
        let unmatched = Vec::from_iter(declared.symmetric_difference(&cases));
        assert!(
            unmatched.is_empty(),
            "these forms and cases do not correspond: {unmatched:?}"
        );

        let mut matrix = Matrix::new(node).await?;
        for case in &operations {
            matrix.check_denials_of(case).await?;
        }
        for case in &forms {
            matrix.check_denials_of_form(case).await?;
        }
        // The controls come last, because they change and delete the resources.
        for case in &operations {
            if case.shown.is_some() {
                let response = case.call(&matrix.tenant.client, &matrix.other).await;
                let is_served =
                    case.is_served(&matrix.other, &response) || case.name.starts_with("outbox/");
                matrix.expect(
                    is_served,
                    case.name,
                    "control in the other account",
                    &response,
                );
            }
            let response = case.call(&matrix.control.client, &matrix.own).await;
            matrix.expect(
                case.is_served(&matrix.own, &response),
                case.name,
                "control",
                &response,
            );
        }
        for case in &forms {
            let response = case.submit(&matrix.control.browser, &matrix.own).await;
            matrix.expect(
                matches!(response.0, 200 | 303),
                case.url,
                "control",
                &response,
            );
        }
        assert!(matrix.failures.is_empty(), "{}", matrix.failures.join("\n"));
        let audited = audited(&log);
        for case in &operations {
            assert_eq!(
                audited.contains(case.name),
                case.access == Access::Change,
                "{}",
                case.name
            );
        }
        Ok(())
    });
}
