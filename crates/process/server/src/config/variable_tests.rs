//! Tests that each setting has the same effect in the file and in the environment, and that the documented file loads.

use super::tests::load;

/// For each setting: the file's preceding text, the key with its value, the variable, and the variable's value.
#[rustfmt::skip]
const SETTINGS: [(&str, &str, &str, &str); 56] = [
    ("", "data_dir = 'd'", "LEVADA_DATA_DIR", "d"),
    ("", "account = '000000000042'", "LEVADA_ACCOUNT", "000000000042"),
    ("", "region = 'eu-west-1'", "LEVADA_REGION", " eu-west-1 "),
    ("", "public_url = 'https://a'", "LEVADA_PUBLIC_URL", "https://a/"),
    ("", "partitions = 7", "LEVADA_PARTITIONS", "7"),
    ("[http]", "listen = '0.0.0.0:80'", "LEVADA_HTTP_LISTEN", ":80"),
    ("[http.tls]", "self_signed = true", "LEVADA_HTTP_TLS_SELF_SIGNED", "Yes"),
    ("[http.tls]\nself_signed = true", "listen = '127.0.0.1:44'", "LEVADA_HTTP_TLS_LISTEN", "44"),
    ("[http.tls]\nkey = 'k'", "certificate = 'c'", "LEVADA_HTTP_TLS_CERTIFICATE", "c"),
    ("[http.tls]\ncertificate = 'c'", "key = 'k'", "LEVADA_HTTP_TLS_KEY", "k"),
    (PEERS, "address = 'localhost:9'", "LEVADA_PEERS_ADDRESS", "localhost:9"),
    (PEERS, "rejoin = true", "LEVADA_PEERS_REJOIN", "1"),
    (PEERS, "zone = 'z'", "LEVADA_PEERS_ZONE", "z"),
    (PEERS, "repair_after_secs = 0", "LEVADA_PEERS_REPAIR_AFTER_SECS", "0"),
    (PEERS, "repair_mib_per_sec = 5", "LEVADA_PEERS_REPAIR_MIB_PER_SEC", "5"),
    ("[sqs]", "deleted_name_wait_secs = 5", "LEVADA_SQS_DELETED_NAME_WAIT_SECS", "5"),
    ("[kinesis]", "limits = true", "LEVADA_KINESIS_LIMITS", "TRUE"),
    ("[kinesis]", "on_demand_window_secs = 5", "LEVADA_KINESIS_ON_DEMAND_WINDOW_SECS", "5"),
    ("[sns]", "sign_for_queues = false", "LEVADA_SNS_SIGN_FOR_QUEUES", "off"),
    ("[delivery]", "allow = ['10.0.0.0/8', 'a.b']", "LEVADA_DELIVERY_ALLOW", "10.0.0.0/8, a.b"),
    ("[delivery]", "allow_loopback = false", "LEVADA_DELIVERY_ALLOW_LOOPBACK", "no"),
    ("[delivery]", "trust = 't'", "LEVADA_DELIVERY_TRUST", "t"),
    ("[delivery]", "keep_copies = true", "LEVADA_DELIVERY_KEEP_COPIES", "on"),
    ("[delivery.mail]\nserver = 'm:25'\nfrom = 'a@b'", "security = 'tls'", "LEVADA_MAIL_SECURITY", "tls"),
    ("[delivery.sms]", "url = 'http://a'", "LEVADA_SMS_URL", "http://a"),
    ("[delivery.sms]\nurl = 'http://a'", "method = 'PUT'", "LEVADA_SMS_METHOD", "PUT"),
    ("[delivery.sms]\nurl = 'http://a'", "success = 'ok'", "LEVADA_SMS_SUCCESS", "ok"),
    ("[delivery.push]", "fcm = 'http://a'", "LEVADA_PUSH_FCM", "http://a"),
    ("[delivery.push]", "google_tokens = 'http://a'", "LEVADA_PUSH_GOOGLE_TOKENS", "http://a"),
    ("[delivery.push]", "apns = 'http://a'", "LEVADA_PUSH_APNS", "http://a"),
    ("[delivery.push]", "apns_sandbox = 'http://a'", "LEVADA_PUSH_APNS_SANDBOX", "http://a"),
    ("[delivery.push]", "adm = 'http://a'", "LEVADA_PUSH_ADM", "http://a"),
    ("[delivery.push]", "amazon_tokens = 'http://a'", "LEVADA_PUSH_AMAZON_TOKENS", "http://a"),
    ("[delivery.lambda]", "endpoint = 'http://a'", "LEVADA_LAMBDA_ENDPOINT", "http://a"),
    ("[s3]", "built_in = false", "LEVADA_S3_BUILT_IN", "off"),
    ("[s3]", "max_bytes = 1024", "LEVADA_S3_MAX_BYTES", "1KiB"),
    ("[s3]", "endpoint = 'https://a'", "LEVADA_S3_ENDPOINT", "https://a/"),
    ("[s3]", "region = 'eu-west-1'", "LEVADA_S3_REGION", "eu-west-1"),
    ("[s3]\nsecret_key = 's'", "access_key = 'k'", "LEVADA_S3_ACCESS_KEY", "k"),
    ("[s3]\naccess_key = 'k'", "secret_key = 's'", "LEVADA_S3_SECRET_KEY", "s"),
    ("[s3]", "buckets = ['000000000000:*', '444455556666:b']", "LEVADA_S3_BUCKETS", "000000000000:*, 444455556666:b"),
    ("[flink]", "rest = 'http://a:1'", "LEVADA_FLINK_REST", "http://a:1/"),
    ("[flink]", "sql_gateway = 'http://a:1'", "LEVADA_FLINK_SQL_GATEWAY", "http://a:1/"),
    ("[admin]", "callers = 'all'", "LEVADA_ADMIN_CALLERS", "ALL"),
    ("[admin]", "backup_token = 'abcdefghijklmnopqrstuvwx'", "LEVADA_ADMIN_BACKUP_TOKEN", "abcdefghijklmnopqrstuvwx"),
    ("", "time_zone_dir = 'z'", "LEVADA_TIME_ZONE_DIR", "z"),
    ("", "template = 't'", "LEVADA_TEMPLATE", "t"),
    ("", "run_functions = true", "LEVADA_RUN_FUNCTIONS", "1"),
    ("", "download_sdks = false", "LEVADA_DOWNLOAD_SDKS", "0"),
    ("", "memory_limit = '2GiB'", "LEVADA_MEMORY_LIMIT", "2 gib"),
    ("", "pause_workers = true", "LEVADA_PAUSE_WORKERS", "1"),
    ("[console]", "enabled = false", "LEVADA_CONSOLE_ENABLED", "no"),
    ("[console]", "changes = true", "LEVADA_CONSOLE_CHANGES", "on"),
    ("[log]", "level = 'debug'", "LEVADA_LOG", "debug"),
    ("[log]", "level = 'debug'", "LEVADA_LOG_LEVEL", "debug"),
    ("[log]", "format = 'json'", "LEVADA_LOG_FORMAT", "JSON"),
];
const PEERS: &str = "[peers]\nlisten = '127.0.0.1:1'\nmembers = ['127.0.0.1:1']";

#[test]
fn file_key_and_variable_give_the_same_configuration() {
    for (before, configured, variable, value) in SETTINGS {
        let of_file = load(&format!("{before}\n{configured}\n"), &[]).unwrap();
        // Some settings depend on the preceding ones.
        assert_ne!(
            load(before, &[]).ok().as_ref(),
            Some(&of_file),
            "{configured} says something"
        );
        assert_eq!(
            load(before, &[(variable, value)]).unwrap(),
            of_file,
            "{variable}"
        );
    }
}

#[test]
fn dependent_settings_can_all_be_variables() {
    let peers = [
        ("LEVADA_PEERS_LISTEN", "127.0.0.1:1"),
        ("LEVADA_PEERS_MEMBERS", "127.0.0.1:1"),
    ];
    assert_eq!(load("", &peers).unwrap(), load(PEERS, &[]).unwrap());
    let mail = [
        ("LEVADA_MAIL_SERVER", "m:25"),
        ("LEVADA_MAIL_FROM", "a@b"),
        ("LEVADA_MAIL_USER", "u"),
        ("LEVADA_MAIL_PASSWORD", " p"),
    ];
    let text = "[delivery.mail]\nserver = 'm:25'\nfrom = 'a@b'\nuser = 'u'\npassword = ' p'";
    assert_eq!(load("", &mail).unwrap(), load(text, &[]).unwrap());
}

#[test]
fn documented_example_file_loads() {
    let manual = include_str!("../../../../../docs/operations/configuration.md");
    let file = manual.split_once("```toml\n").unwrap().1;
    let config = load(file.split_once("```").unwrap().0, &[]).unwrap();
    assert_eq!(
        (
            config.queues.is_empty(),
            config.peers.unwrap().members.len()
        ),
        (false, 3)
    );
}
