//! The test function: this test binary, which does what its events say. Like the published clients, it uses one Runtime
//! API connection.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use serde_json::{Value, json};

/// The variable that makes this binary act as a function. It is set in the function's configuration.
pub(super) const ACT: &str = "LEVADA_TEST_ACT";

/// The command that runs the function.
pub(super) fn command() -> Vec<std::ffi::OsString> {
    let program = std::env::current_exe().unwrap();
    let words = ["--exact", "tests::function::act", "--nocapture"];
    std::iter::once(program.into())
        .chain(words.map(Into::into))
        .collect()
}

/// Not a test of its own: without the variable it does nothing.
#[test]
fn act() {
    match std::env::var(ACT).as_deref() {
        Ok("work") => work(),
        Ok("refuse") => {
            let mut api = Api::connect();
            let error = json!({"errorType": "Runtime.ImportModuleError", "errorMessage": "no module named app"});
            api.request("POST", "init/error", error.to_string().as_bytes());
            std::process::exit(1);
        }
        Ok("exit") => std::process::exit(3),
        // Die by a signal the first time, as under the OOM killer.
        Ok(act) if let Some(mark) = act.strip_prefix("die once ") => {
            if std::fs::File::create_new(mark).is_ok() {
                std::process::abort();
            }
            work();
        }
        _ => {}
    }
}

fn work() {
    let mut api = Api::connect();
    loop {
        let (head, event) = api.request("GET", "invocation/next", b"");
        let id = header(&head, "lambda-runtime-aws-request-id").to_owned();
        let event: Value = serde_json::from_slice(&event).unwrap();
        let text = event["text"].as_str().unwrap_or_default();
        let mut kind = "response";
        let mut response = event.to_string().into_bytes();
        match event["do"].as_str().unwrap_or_default() {
            "say" => {
                writeln!(std::io::stdout(), "{text}").unwrap();
                writeln!(std::io::stderr(), "and to standard error").unwrap();
            }
            "variables" => {
                let found: serde_json::Map<String, Value> = std::env::vars()
                    .filter(|(name, _)| name.starts_with("AWS_") || name.starts_with("LEVADA_"))
                    .map(|(name, value)| (name, value.into()))
                    .collect();
                response = json!({"variables": found, "head": head}).to_string().into();
            }
            "fail" => {
                kind = "error";
                response = json!({"errorType": "Oops", "errorMessage": text})
                    .to_string()
                    .into();
            }
            "exit" => {
                writeln!(std::io::stdout(), "last words").unwrap();
                std::process::exit(7);
            }
            "hang" => loop {
                std::thread::park();
            },
            "grow" => {
                let mut held = Vec::new();
                loop {
                    held.push(vec![1_u8; 8 * 1024 * 1024]);
                    std::thread::sleep(std::time::Duration::from_millis(5));
                }
            }
            "much" => response = vec![b'x'; 7 * 1024 * 1024],
            "wait" => {
                let file = std::path::Path::new(text);
                std::fs::write(file.with_extension("begun"), "").unwrap();
                while !file.exists() {
                    std::thread::sleep(std::time::Duration::from_millis(5));
                }
            }
            _ => {}
        }
        let (said, _) = api.request("POST", &format!("invocation/{id}/{kind}"), &response);
        let status = if event["do"] == "much" { "413" } else { "202" };
        assert!(said.starts_with(&format!("HTTP/1.1 {status} ")), "{said}");
        if event["do"] == "leave" {
            std::process::exit(0);
        }
    }
}

struct Api {
    stream: BufReader<TcpStream>,
}

impl Api {
    fn connect() -> Self {
        let address = std::env::var("AWS_LAMBDA_RUNTIME_API").unwrap();
        Self {
            stream: BufReader::new(TcpStream::connect(address).unwrap()),
        }
    }

    /// Returns the response's head and body. Exits the process if the supervisor has disconnected.
    fn request(&mut self, method: &str, path: &str, body: &[u8]) -> (String, Vec<u8>) {
        let head = format!(
            "{method} /2018-06-01/runtime/{path} HTTP/1.1\r\nhost: x\r\ncontent-length: {}\r\n\r\n",
            body.len()
        );
        let request = [head.as_bytes(), body].concat();
        self.stream.get_mut().write_all(&request).unwrap();
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if self.stream.read_line(&mut head).unwrap_or_default() == 0 {
                std::process::exit(2);
            }
        }
        let length = header(&head, "content-length").parse().unwrap();
        let mut body = vec![0; length];
        self.stream.read_exact(&mut body).unwrap();
        (head, body)
    }
}

fn header<'a>(head: &'a str, name: &str) -> &'a str {
    let found = head.lines().filter_map(|line| line.split_once(": "));
    let mut found = found.filter(|(found, _)| found.eq_ignore_ascii_case(name));
    found.next().map(|(_, value)| value).unwrap()
}
