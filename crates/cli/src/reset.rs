//! `levada reset`: deletes all data of a development node.

use std::time::Duration;

use bytes::Bytes;
use http::Method;
use levada_client::Request;
use serde_json::json;

use crate::connection::NodeArgs;
use crate::display::print;
use crate::error::Error;

/// Includes the node's init scripts.
const READY_TIMEOUT: Duration = Duration::from_secs(600);

pub(crate) async fn run(node: NodeArgs) -> Result<(), Error> {
    let client = node.client().await?.with_read_timeout(READY_TIMEOUT);
    match client.admin_response("reset", &json!({})).await {
        Err(error) if error.status() == Some(404) => {
            let message = "only a node that was started with `levada serve --dev` can be reset";
            return Err(levada_client::Error::Invalid(message.to_owned()).into());
        }
        Err(error) if error.status() != Some(303) => return Err(error.into()),
        _ => {}
    }
    client
        .send(&Request::new(
            "levada",
            Method::GET,
            "/_levada/reset",
            Bytes::new(),
        ))
        .await?;
    Ok(print("Deleted all data. The node is ready.\n")?)
}
