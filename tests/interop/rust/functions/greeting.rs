//! An AWS Lambda function that uses the unmodified `lambda_runtime`. It returns a greeting, and fails if the event has
//! no name.

use lambda_runtime::{Error, LambdaEvent, run, service_fn};
use serde_json::{Value, json};

async fn greet(event: LambdaEvent<Value>) -> Result<Value, Error> {
    let name = event.payload["name"].as_str();
    println!("asked by {name:?}");
    let name = name.ok_or("who is there?")?;
    Ok(json!({"greeting": format!("good day, {name}"), "request": event.context.request_id}))
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    run(service_fn(greet)).await
}
