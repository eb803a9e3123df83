//! Runs a function that uses AWS's unmodified Rust runtime under `levada functions run`.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

/// The supervisor process, which is killed when it is dropped.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Sends a request, and returns the head and the body of the response.
fn request(endpoint: &str, method: &str, path: &str, body: &str) -> (String, Value) {
    let host = endpoint.strip_prefix("http://").unwrap();
    let mut stream = TcpStream::connect(host).unwrap();
    let length = body.len();
    let request = format!(
        "{method} {path} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\nx-amz-log-type: Tail\r\ncontent-length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    let body = serde_json::from_str(body).unwrap_or_default();
    (head.to_ascii_lowercase(), body)
}

#[test]
fn function_built_with_lambda_runtime_can_be_invoked() {
    let endpoint = std::env::var("LEVADA_OPEN_ENDPOINT").expect("LEVADA_OPEN_ENDPOINT");
    let Ok(levada) = std::env::var("LEVADA_BIN") else {
        eprintln!("skipped: LEVADA_BIN names no program to run functions by");
        return;
    };
    // The `run` script builds the function.
    let function = concat!(env!("CARGO_TARGET_TMPDIR"), "/../debug/greeting");
    let name = format!("rust-{}", std::process::id());
    let running = Command::new(levada)
        .args(["functions", "run", &name, "--endpoint", &endpoint])
        .args(["--concurrency", "1", "--timeout", "60", "--"])
        .arg(function)
        .spawn();
    let _running = Running(running.unwrap());
    let path = format!("/2015-03-31/functions/{name}");
    let deadline = Instant::now() + Duration::from_secs(60);
    while !request(&endpoint, "GET", &path, "")
        .0
        .starts_with("http/1.1 200")
    {
        assert!(Instant::now() < deadline, "no host runs {name}");
        std::thread::sleep(Duration::from_millis(20));
    }
    let invocations = format!("{path}/invocations");
    let (head, response) = request(
        &endpoint,
        "POST",
        &invocations,
        &json!({"name": "Ana"}).to_string(),
    );
    assert_eq!(response["greeting"], "good day, Ana", "{head}");
    assert!(
        head.contains("x-amz-log-result: ") && !head.contains("x-amz-function-error"),
        "{head}"
    );
    let (head, response) = request(&endpoint, "POST", &invocations, "{}");
    assert_eq!(response["errorMessage"], "who is there?");
    assert!(head.contains("x-amz-function-error: unhandled"), "{head}");
}
