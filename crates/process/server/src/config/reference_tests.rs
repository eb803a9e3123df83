//! Checks the types, defaults and variables in the source of `docs/reference/settings.md` against the parser.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use toml::Value;

use super::environment::overlay;
use super::file::File;
use super::tests::load;
use super::{Config, Flink, S3};

const FIX: &str = "update codegen/reference/settings.toml and run scripts/reference";

#[derive(Deserialize)]
struct Section {
    settings: BTreeMap<String, Setting>,
}

#[derive(Deserialize)]
struct Setting {
    #[serde(rename = "type")]
    kind: String,
    default: Option<Value>,
    variables: Option<Vec<String>>,
    example: Option<Value>,
    #[serde(default)]
    requires: String,
}

impl Setting {
    fn variables(&self, key: &str) -> Vec<String> {
        let derived = || vec![format!("LEVADA_{}", key.to_uppercase().replace('.', "_"))];
        self.variables.clone().unwrap_or_else(derived)
    }

    /// A value of the documented type that is not the default.
    fn example(&self) -> Value {
        self.example.clone().unwrap_or_else(|| match &*self.kind {
            "boolean" => Value::Boolean(self.default != Some(Value::Boolean(true))),
            "integer" => Value::Integer(7),
            "number" => Value::Float(7.5),
            "address" => "127.0.0.1:7".into(),
            "URL" => "http://example:7".into(),
            _ => "example".into(),
        })
    }
}

fn settings() -> impl Iterator<Item = (String, Setting)> {
    let text = include_str!("../../../../../codegen/reference/settings.toml");
    let sections: BTreeMap<String, Section> = toml::from_str(text).unwrap();
    sections.into_values().flat_map(|section| section.settings)
}

fn variable_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => items
            .iter()
            .map(variable_text)
            .collect::<Vec<_>>()
            .join(","),
        other => other.to_string(),
    }
}

#[test]
fn every_variable_is_documented() {
    let read = RefCell::new(BTreeSet::new());
    let record = |name: &str| {
        read.borrow_mut().insert(name.to_owned());
        None
    };
    overlay(&mut File::default(), &record).unwrap();
    let documented: BTreeSet<_> = settings()
        .flat_map(|(key, setting)| setting.variables(&key))
        .collect();
    let differences = &read.into_inner() ^ &documented;
    assert!(differences.is_empty(), "{differences:?}: {FIX}");
}

#[test]
fn each_variable_sets_its_documented_key() {
    for (key, setting) in settings() {
        for variable in setting.variables(&key) {
            let value = setting.example();
            let expected: File = toml::from_str(&format!("{key} = {value}")).expect(FIX);
            let mut actual = File::default();
            let lookup = |name: &str| (name == variable).then(|| variable_text(&value));
            overlay(&mut actual, &lookup).expect(FIX);
            assert_eq!(
                format!("{actual:?}"),
                format!("{expected:?}"),
                "{variable}: {FIX}"
            );
        }
    }
}

#[test]
fn omitting_a_setting_equals_its_documented_default() {
    for (key, setting) in settings() {
        let Some(default) = &setting.default else {
            continue;
        };
        let requires = &setting.requires;
        let with = |value: &Value| load(&format!("{requires}\n{key} = {value}"), &[]).expect(FIX);
        let omitted = load(requires, &[]).expect(FIX);
        assert_eq!(with(default), omitted, "{key}: {FIX}");
        assert_ne!(
            with(&setting.example()),
            omitted,
            "{key} needs `requires` or `example`: {FIX}"
        );
    }
}

#[test]
fn settings_without_a_documented_default_are_unset() {
    let config = load("", &[]).unwrap();
    let unset = Config {
        public_url: None,
        tls: None,
        peers: None,
        auth: None,
        root_key: None,
        sso: None,
        backup_token: None,
        metrics_token: None,
        store_token: None,
        audit_file: None,
        audit_stream: None,
        encryption: None,
        tiering: None,
        template: None,
        s3: S3 {
            max_bytes: config.s3.max_bytes,
            ..S3::default()
        },
        flink: Flink::default(),
        queues: levada_sqs::DeclaredQueues::default(),
        ..config.clone()
    };
    assert_eq!(config, unset, "{FIX}");
    let delivery = config.delivery;
    let transports = (delivery.trust, delivery.mail, delivery.sms, delivery.lambda);
    assert_eq!(transports, (None, None, None, None), "{FIX}");

    let text = "peers = { listen = '127.0.0.1:1', members = ['127.0.0.1:1'] }
        delivery.mail = { server = 'm:25', from = 'a@b' }
        tiering.url = 's3://bucket/prefix'
        delivery.sms.url = 'http://a'";
    let config = load(text, &[]).unwrap();
    let (peers, sms) = (config.peers.unwrap(), config.delivery.sms.unwrap());
    assert!(peers.zone.is_empty() && peers.tls.is_none(), "{FIX}");
    assert_eq!(peers.secret, None, "{FIX}");
    assert!(sms.headers.is_empty() && sms.success.is_none(), "{FIX}");
    let tiering = config.tiering.unwrap();
    assert_eq!(tiering.store, S3::default(), "{FIX}");
    assert_eq!(tiering.local_bytes, None, "{FIX}");
    assert_eq!(config.delivery.mail.unwrap().credentials, None, "{FIX}");
}
