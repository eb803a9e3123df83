//! Runs AWS's Signature Version 4 test suite, which ships with the `aws-sigv4` crate (Apache-2.0).

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri};
use levada_types::calendar::BasicTime;
use levada_wire::sigv4::{self, Signed, SigningKey};
use serde_json::Value;

/// The directory of the test cases in Cargo's copy of the crate.
fn suite() -> PathBuf {
    let arguments = ["metadata", "--format-version=1", "--locked"];
    let output = Command::new(env!("CARGO"))
        .args(arguments)
        .output()
        .unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    let metadata: Value = serde_json::from_slice(&output.stdout).expect(&errors);
    let mut packages = metadata["packages"].as_array().unwrap().iter();
    let package = packages.find(|package| package["name"] == "aws-sigv4");
    let manifest = package.unwrap()["manifest_path"].as_str().unwrap();
    Path::new(manifest).with_file_name("aws-signing-test-suite/v4")
}

/// Verifies a request in the suite's text format. The error is the reason for the rejection.
fn check(request: &str, context: &Value) -> Result<(), String> {
    let (head, body) = request.split_once("\n\n").unwrap_or((request, ""));
    // A line that starts with a space continues the previous header value.
    let head = head.replace("\n ", " ");
    let mut lines = head.lines();
    let (method, target) = lines.next().unwrap().split_once(' ').unwrap();
    let method: Method = method.parse().unwrap();
    let uri = target.trim_end_matches(" HTTP/1.1").parse::<Uri>();
    let uri = uri.map_err(|error| error.to_string())?;
    let header = |line: &str| {
        let (name, value) = line.split_once(':').unwrap();
        let value = HeaderValue::from_bytes(value.trim().as_bytes()).unwrap();
        (name.parse::<HeaderName>().unwrap(), value)
    };
    let headers: HeaderMap = lines.map(header).collect();
    let text = |pointer| context.pointer(pointer).unwrap().as_str().unwrap();
    let now = BasicTime::parse(&text("/timestamp").replace(['-', ':'], "")).unwrap();
    let checked = sigv4::parse(&uri, &headers).and_then(|signature| {
        let signature = signature.unwrap();
        let params = signature.check_params(&uri, &headers, now)?;
        let secret = text("/credentials/secret_access_key");
        let key = SigningKey::new(
            secret,
            &now.to_string()[..8],
            text("/region"),
            text("/service"),
        );
        let request = Signed {
            method: &method,
            uri: &uri,
            headers: &headers,
            body: body.as_bytes(),
            is_streamed: false,
        };
        signature.verify(&request, &params, &key, [headers["host"].as_bytes()])
    });
    checked
        .map(drop)
        .map_err(|error| error.query_code.to_owned())
}

#[test]
fn aws_test_suite_signatures_verify() {
    let (mut taken, mut rejected) = (0, Vec::new());
    for case in fs::read_dir(suite()).unwrap() {
        let case = case.unwrap().path();
        // The secret key is in the context file.
        let Ok(context) = fs::read(case.join("context.json")) else {
            continue;
        };
        let context: Value = serde_json::from_slice(&context).unwrap();
        // Only S3 signs paths without normalization.
        if context["normalize"] == false {
            continue;
        }
        for location in ["header", "query"] {
            let file = case.join(format!("{location}-signed-request.txt"));
            let name = case.file_name().unwrap().to_string_lossy();
            match check(&fs::read_to_string(file).unwrap(), &context) {
                Ok(()) => taken += 1,
                Err(why) => rejected.push(format!("{name}, {location}: {why}")),
            }
        }
    }
    rejected.sort();
    let expected = [
        // A space in the request line is not HTTP.
        "get-space-normalized, header: invalid uri character",
        "get-space-normalized, query: invalid uri character",
        // The suite adds the token after signing the URL. Levada requires the whole query to be signed.
        "post-sts-header-after, query: SignatureDoesNotMatch",
    ];
    assert_eq!(rejected, expected);
    assert!(taken >= 59, "{taken}");
}
