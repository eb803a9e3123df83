//! Tests of configuration loading and its error messages.

use std::io::Write as _;

use super::*;

pub(super) fn load(text: &str, variables: &[(&str, &str)]) -> Result<Config, ConfigError> {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    let variable = |name: &str| {
        variables
            .iter()
            .find(|(n, _)| *n == name)
            .map(|(_, v)| (*v).to_owned())
    };
    Config::load(Some(file.path()), variable)
}

fn load_error(text: &str) -> String {
    match load(text, &[]).unwrap_err() {
        ConfigError::InvalidFile { error, .. } => error,
        ConfigError::Inconsistent(text) => text,
        other => panic!("{other}"),
    }
}

#[test]
fn empty_configuration_gives_a_single_node() {
    let config = Config::load(None, |_| None).unwrap();
    assert_eq!(config.http_listen.to_string(), "127.0.0.1:4566");
    assert_eq!(config.data_dir, Path::new("./levada-data"));
    assert_eq!((config.peers, config.public_url), (None, None));
    assert_eq!(
        (config.account, config.region.as_str()),
        (AccountId::DEFAULT, "us-east-1")
    );
    assert_eq!(config.partitions, 24);
}

#[test]
fn deleted_queue_name_wait_is_zero_only_on_a_single_node() {
    let peers = "[peers]\nlisten = \"127.0.0.1:7101\"\nmembers = [\"127.0.0.1:7101\"]\n";
    let wait = |text: &str| load(text, &[]).unwrap().deleted_name_wait_secs;
    assert_eq!((wait(""), wait(peers)), (0, 60));
    let set = "[sqs]\ndeleted_name_wait_secs = 30\n";
    assert_eq!((wait(set), wait(&format!("{set}{peers}"))), (30, 30));
}

#[test]
fn example_cluster_configurations_load() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../cluster-configs/three-node");
    for n in 1..=3 {
        let config = Config::load(Some(&dir.join(format!("node-{n}.toml"))), |_| None).unwrap();
        let peers = config.peers.unwrap();
        assert_eq!(
            (peers.address.as_str(), peers.members.len()),
            (&*format!("127.0.0.1:710{n}"), 3)
        );
        assert_eq!(config.http_listen.port(), 4565 + n);
    }
}

#[test]
fn environment_overrides_file() {
    let text = "data_dir = \"a\"\n[http]\nlisten = \"127.0.0.1:1\"";
    let members = "10.0.0.1:7100, 10.0.0.2:7100";
    let config = load(
        text,
        &[
            ("LEVADA_DATA_DIR", "/b"),
            ("LEVADA_HTTP_LISTEN", "0.0.0.0:80"),
            ("LEVADA_PEERS_LISTEN", "0.0.0.0:7100"),
            ("LEVADA_PEERS_MEMBERS", members),
            ("LEVADA_PEERS_ADDRESS", "10.0.0.2:7100"),
            ("LEVADA_PEERS_SECRET_FILE", "peer.secret"),
            ("LEVADA_PUBLIC_URL", "https://q.example/"),
            ("LEVADA_LOG", "debug"),
        ],
    )
    .unwrap();
    assert_eq!(
        (config.data_dir.to_str(), config.http_listen.port()),
        (Some("/b"), 80)
    );
    assert_eq!(config.peers.unwrap().address, "10.0.0.2:7100");
    assert_eq!(
        (config.public_url.as_deref(), config.log.filter.as_str()),
        (Some("https://q.example"), "debug")
    );
}

#[test]
fn cors_origins_come_from_file_or_environment() {
    let origins = |texts: &[&str]| -> Vec<levada_gateway::Origin> {
        texts.iter().map(|text| text.parse().unwrap()).collect()
    };
    let text = "[http]\ncors_origins = [\"https://A.example/\", \"http://localhost:3000\"]";
    let named = load(text, &[]).unwrap();
    let expected = origins(&["https://a.example", "http://localhost:3000"]);
    assert_eq!(named.cors_origins, expected);
    let variable = (
        "LEVADA_HTTP_CORS_ORIGINS",
        "https://b.example, https://c.example",
    );
    let named = load(text, &[variable]).unwrap();
    let expected = origins(&["https://b.example", "https://c.example"]);
    assert_eq!(named.cors_origins, expected);
    assert!(load("", &[]).unwrap().cors_origins.is_empty());
    let error_text = load_error("[http]\ncors_origins = [\"app/path\"]");
    assert!(error_text.contains("without a path"), "{error_text}");
}

#[test]
fn tls_requires_both_files_or_self_signed() {
    let none = load("", &[]).unwrap();
    assert_eq!(none.tls, None);
    let self_signed = load("data_dir = \"/d\"\n[http.tls]\nself_signed = true", &[]).unwrap();
    let tls = self_signed.tls.unwrap();
    assert_eq!(tls.listen.to_string(), "127.0.0.1:4443");
    assert_eq!(tls.certificate.to_str(), Some("/d/tls/certificate.pem"));
    let named = load(
        "[http]\nlisten = \"10.0.0.1:80\"\n[http.tls]\ncertificate = \"c\"",
        &[("LEVADA_HTTP_TLS_KEY", "k")],
    );
    let tls = named.unwrap().tls.unwrap();
    assert_eq!(
        (
            tls.listen.to_string().as_str(),
            tls.key.to_str(),
            tls.self_signed
        ),
        ("10.0.0.1:4443", Some("k"), false)
    );
    for (text, words) in [
        ("[http.tls]\ncertificate = \"c\"", "http.tls.key is not"),
        ("[http.tls]\nkey = \"k\"", "http.tls.certificate is not"),
        (
            "[http.tls]\nlisten = \"127.0.0.1:1\"",
            "self_signed to generate one",
        ),
        (
            "[http.tls]\nlisten = \"127.0.0.1:4566\"\nself_signed = true",
            "need separate ports",
        ),
        (
            "[http.tls]\nself_signed = true\nkey = \"k\"",
            "http.tls.certificate is not",
        ),
    ] {
        let error_text = load(text, &[]).unwrap_err().to_string();
        assert!(error_text.contains(words), "{text}: {error_text}");
    }
}

#[test]
fn invalid_variable_is_named_in_the_error() {
    for (name, value) in [
        ("LEVADA_HTTP_LISTEN", "70000"),
        ("LEVADA_PEERS_LISTEN", "localhost:"),
        ("LEVADA_PEERS_MEMBERS", "10.0.0.1:7100,,"),
        ("LEVADA_PUBLIC_URL", "queues"),
        ("LEVADA_HTTP_TLS_LISTEN", "https://localhost"),
        ("LEVADA_HTTP_CORS_ORIGINS", "https://a.example,b.example"),
        ("LEVADA_REGION", "Europe"),
        ("LEVADA_ACCOUNT", "12"),
    ] {
        let text = load("", &[(name, value)]).unwrap_err().to_string();
        assert!(text.contains(name) && text.contains("such as"), "{text}");
    }
}

#[test]
fn option_overrides_variable_and_inherits_omitted_host_or_port() {
    let option_override = |option, variable, value: &str| OptionOverride {
        option,
        variable,
        value: value.to_owned(),
    };
    let variable = |name: &str| (name == "LEVADA_HTTP_LISTEN").then(|| "0.0.0.0:80".to_owned());
    let options = [
        option_override("--listen", "LEVADA_HTTP_LISTEN", "4567"),
        option_override("--data", "LEVADA_DATA_DIR", "here"),
    ];
    let config = Config::load_with(None, variable, &options).unwrap();
    assert_eq!(config.http_listen.to_string(), "0.0.0.0:4567");
    assert_eq!(config.data_dir, Path::new("here"));
    let both = [
        option_override("--listen", "LEVADA_HTTP_LISTEN", "127.0.0.1"),
        option_override("--port", "LEVADA_HTTP_LISTEN", "81"),
    ];
    let config = Config::load_with(None, variable, &both).unwrap();
    assert_eq!(config.http_listen.to_string(), "127.0.0.1:81");
    let invalid = [option_override("--listen", "LEVADA_HTTP_LISTEN", "here")];
    let error_text = Config::load_with(None, |_| None, &invalid).unwrap_err();
    assert!(
        error_text
            .to_string()
            .starts_with("--listen is \"here\": expected"),
        "{error_text}"
    );
}

#[test]
fn file_is_read_in_common_text_encodings() {
    let text = "region = \"eu-west-1\"\r\n[http]\r\nlisten = \"localhost:80\"\r\n";
    let utf16 = |unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
        let units = std::iter::once(0xfeff).chain(text.encode_utf16());
        units.flat_map(unit).collect()
    };
    let marked = [b"\xef\xbb\xbf", text.as_bytes()].concat();
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("node.toml");
    for bytes in [marked, utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
        std::fs::write(&path, bytes).unwrap();
        let config = Config::load(Some(&path), |_| None).unwrap();
        assert_eq!(config.region.as_str(), "eu-west-1");
        assert_eq!(config.http_listen.to_string(), "127.0.0.1:80");
    }
    std::fs::write(&path, b"region = \"\xfc\"").unwrap();
    let error_text = Config::load(Some(&path), |_| None).unwrap_err().to_string();
    assert!(
        error_text.contains("node.toml") && error_text.contains("save the file as UTF-8"),
        "{error_text}"
    );
}

#[test]
fn quoted_numbers_and_booleans_are_accepted() {
    let plain = load(
        "partitions = 7\n[kinesis]\nlimits = true\n[delivery]\nallow_loopback = false",
        &[],
    );
    let quoted = load(
        "partitions = \"7\"\n[kinesis]\nlimits = \"True\"\n[delivery]\nallow_loopback = \"no\"",
        &[],
    );
    assert_eq!(plain.unwrap(), quoted.unwrap());
    for (text, words) in [
        ("partitions = \"many\"", "\"many\" is not an integer"),
        ("partitions = true", "expected an integer"),
        (
            "partitions = [7]",
            "expected a string, an integer or a boolean",
        ),
        ("[kinesis]\nlimits = 2", "\"2\" is not true or false"),
        ("region = “eu-west-1”", "replace it with an ASCII quote"),
        (
            "region =\u{a0}\"eu-west-1\"",
            "replace it with an ASCII quote or space",
        ),
    ] {
        let error_text = load_error(text);
        assert!(error_text.contains(words), "{error_text}");
    }
}

#[test]
fn errors_do_not_quote_secrets() {
    for (text, words) in [
        ("[delivery.mail]\npassword = 123454321", "line 2 (not shown"),
        (
            "[delivery.mail]\npasswrd = \"123454321\"",
            "unknown field `passwrd`",
        ),
        ("[admin]\nbackup_token = 123454321", "line 2 (not shown"),
        (
            "[admin]\nbackup_token = \"123454321\"",
            "openssl rand -hex 32",
        ),
        (
            "[delivery.sms]\nurl = \"http://a/?k=123454321",
            "line 2 (not shown",
        ),
        (
            "[delivery]\nmail = { password = 123454321 }",
            "expected a string",
        ),
    ] {
        let error_text = load_error(text);
        assert!(
            error_text.contains(words) && !error_text.contains("123454321"),
            "{error_text}"
        );
    }
}

#[test]
fn error_reports_line_and_expected_value() {
    for (text, line, words) in [
        (
            "\n[http]\nlisen = \"127.0.0.1:1\"",
            3,
            "unknown field `lisen`, expected one of `listen`, ",
        ),
        ("data_dir = 5", 1, "expected a string"),
        (
            "[http]\n\nlisten = \"http://a\"",
            3,
            "\"http://a\" is not an address and a port such as 127.0.0.1:4566",
        ),
        (
            "account = \"12\"",
            1,
            "\"12\" is not an account ID of 12 digits",
        ),
        ("region = \"US\"", 1, "\"US\" is not a region"),
        (
            "public_url = \"https://a/b\"",
            1,
            "is not a URL without a path",
        ),
        ("partitions = 0", 1, "0 is out of range: expected 1 to 1024"),
        ("[scrub]\nmib_per_sec = 0", 2, "expected 1 to 1024"),
        (
            "[sqs]\ndeleted_name_wait_secs = 61",
            2,
            "61 is out of range: expected 0 to 60",
        ),
        (
            "[log]\nformat = \"xml\"",
            2,
            "\"xml\" is not \"text\" or \"json\"",
        ),
        (
            "[peers]\nmembers = [\n  \"a\"]",
            2,
            "\"a\" is not a host and a port",
        ),
        ("[http\n", 1, "]"),
        ("[[queues]]\nname = \"a.b\"", 2, "is not a valid queue name"),
        ("[[queues]]\nattributes = {}", 1, "missing field `name`"),
        (
            "[[queues]]\nname = \"a\"\nattributes = { DelaySeconds = 1.5 }",
            3,
            "the attribute DelaySeconds must be",
        ),
    ] {
        let error_text = load_error(text);
        assert!(
            error_text.contains(&format!("line {line},")) && error_text.contains(words),
            "{text}\n->\n{error_text}"
        );
    }
}

#[test]
fn inconsistent_peer_settings_are_rejected() {
    let members = "members = [\"a:1\", \"b:1\"]";
    assert!(load_error(&format!("[peers]\n{members}")).contains("peers.listen is not"));
    assert!(load_error("[peers]\nlisten = \"0.0.0.0:1\"").contains("peers.members is not"));
    let unknown = load_error(&format!("[peers]\nlisten = \"0.0.0.0:1\"\n{members}"));
    assert!(
        unknown.contains("which of peers.members (a:1, b:1) is this node."),
        "{unknown}"
    );
    let twice = "[peers]\nlisten = \"0.0.0.0:1\"\nmembers = [\"a:1\", \"a:1\"]";
    assert!(load_error(twice).contains("lists a:1 twice"));
}

#[test]
fn reachable_peer_port_needs_a_credential() {
    let certificate = "tls = { certificate = 'c', key = 'k', ca = 'a' }";
    for listen in ["0.0.0.0:1", "1", "[::]:1", "192.0.2.1:1"] {
        let text = format!("[peers]\nlisten = '{listen}'\nmembers = ['a:1']\naddress = 'a:1'\n");
        for setting in ["", "tls.allow_plain = true"] {
            let error = load_error(&format!("{text}{setting}"));
            assert!(error.contains("\n  levada certs secret --out"), "{error}");
        }
        let allows_plain = |settings: &str| {
            let config = load(&format!("{text}{settings}"), &[]).unwrap();
            config.peers.unwrap().allow_plain
        };
        assert!(allows_plain("secret_file = 's'") && !allows_plain(certificate));
        assert!(!allows_plain(&format!("secret_file = 's'\n{certificate}")));
        assert!(load_error(&format!("{text}secret = 's'\nsecret_file = 's'")).contains("only one"));
    }
}

#[test]
fn node_finds_itself_among_members_by_listen_address() {
    for listen in ["localhost:7101", "127.0.0.1:7101"] {
        for own in ["localhost:7101", "127.0.0.1:7101"] {
            let text = format!(
                "[peers]\nlisten = \"{listen}\"\nmembers = [\"localhost:7102\", \"{own}\"]"
            );
            assert_eq!(load(&text, &[]).unwrap().peers.unwrap().address, own);
        }
    }
}

#[test]
fn pod_finds_itself_among_members_by_hostname() {
    let text = "[peers]\nsecret = \"s\"\nlisten = \"0.0.0.0:7100\"\nmembers = [\"levada-0.levada:7100\", \"levada-1.levada:7100\", \"levada-10.levada:7100\"]";
    let config = load(text, &[("HOSTNAME", "levada-1")]).unwrap();
    assert_eq!(config.peers.unwrap().address, "levada-1.levada:7100");
}

#[test]
fn node_outside_the_member_list_requests_to_join() {
    let text =
        "[peers]\nsecret = \"s\"\nlisten = \"0.0.0.0:7100\"\nmembers = [\"levada-0.levada:7100\"]";
    let variables = [
        ("LEVADA_PEERS_ADDRESS", "levada-3.levada:7100"),
        ("LEVADA_PEERS_REJOIN", "true"),
    ];
    let peers = load(text, &variables).unwrap().peers.unwrap();
    assert_eq!(peers.address, "levada-3.levada:7100");
    assert!(peers.rejoin && peers.members == ["levada-0.levada:7100"]);
    for (name, value) in [
        ("LEVADA_PEERS_REJOIN", "perhaps"),
        ("LEVADA_PEERS_ADDRESS", "levada-3"),
        ("LEVADA_PARTITIONS", "0"),
        ("LEVADA_PARTITIONS", "many"),
    ] {
        let error = load(text, &[(name, value)]).unwrap_err().to_string();
        assert!(error.contains(name), "{error}");
    }
}

#[test]
fn queue_attributes_accept_native_toml_types() {
    let text = r#"
        [[queues]]
        name = "orders.fifo"
        account = "000000000042"
        tags = { team = "a" }
        [queues.attributes]
        FifoQueue = true
        VisibilityTimeout = 45
        DelaySeconds = "1"
        RedrivePolicy = { deadLetterTargetArn = "arn:aws:sqs:us-east-1:000000000042:dead.fifo", maxReceiveCount = 3 }
    "#;
    let redrive = r#"{"deadLetterTargetArn":"arn:aws:sqs:us-east-1:000000000042:dead.fifo","maxReceiveCount":3}"#;
    let attributes = [
        ("FifoQueue", "true"),
        ("VisibilityTimeout", "45"),
        ("DelaySeconds", "1"),
        ("RedrivePolicy", redrive),
    ];
    let expected = levada_sqs::QueueDeclaration {
        arn: "arn:aws:sqs:us-east-1:000000000042:orders.fifo"
            .parse()
            .unwrap(),
        attributes: attributes
            .map(|(name, value)| (name.into(), value.into()))
            .into(),
        tags: [("team".into(), "a".into())].into(),
    };
    assert_eq!(
        load(text, &[]).unwrap().queues,
        levada_sqs::DeclaredQueues::new(&[expected]).unwrap()
    );
}

#[test]
fn missing_file_is_named_in_the_error() {
    let error = Config::load(Some(Path::new("/nowhere/levada.toml")), |_| None).unwrap_err();
    assert!(
        error.to_string().contains("/nowhere/levada.toml"),
        "{error}"
    );
}

#[test]
fn admin_callers_default_to_loopback() {
    assert_eq!(load("", &[]).unwrap().admin_callers, AdminCallers::Loopback);
    let all = load("[admin]\ncallers = \"all\"", &[]).unwrap();
    assert_eq!(all.admin_callers, AdminCallers::All);
    let before = load(
        "[admin]\ncallers = \"all\"",
        &[("LEVADA_ADMIN_CALLERS", "loopback")],
    );
    assert_eq!(before.unwrap().admin_callers, AdminCallers::Loopback);
    assert!(load_error("[admin]\ncallers = \"some\"").contains("\"loopback\" or \"all\""));
}
