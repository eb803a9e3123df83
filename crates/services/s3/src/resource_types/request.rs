//! Sends S3 requests on behalf of a stack.

use bytes::Bytes;
use levada_host::Failure;
use levada_host::stacks::{StackContext, encode, invalid};
use levada_wire::protocol::xml::XmlWriter;
use serde_json::Value;

/// Sends a request for a bucket, or for a subresource such as `?tagging`.
pub(super) async fn send(
    cx: &StackContext<'_>,
    method: &str,
    bucket: &str,
    subresource: &str,
    body: Bytes,
) -> Result<(), Failure> {
    if cx.host.built_in_buckets().is_none() {
        return Err(invalid(
            "Stacks can manage only built-in buckets, but this node uses an external object store. Set s3.built_in = true, or create the bucket in that store.",
        ));
    }
    let request = http::Request::builder()
        .method(method)
        .uri(format!("/{}{subresource}", encode(bucket)))
        .header("x-levada-service", "s3")
        .header("x-amz-content-sha256", "UNSIGNED-PAYLOAD");
    cx.send(request, body).await.map(drop)
}

/// Encodes a document as S3's XML, in which a list is a repeated element. Null members are omitted.
pub(super) fn xml(root: &str, document: &Value) -> Bytes {
    let mut output = Vec::new();
    write_element(&mut XmlWriter::new(&mut output), root, document);
    output.into()
}

fn write_element(xml: &mut XmlWriter<'_>, name: &str, value: &Value) {
    match value {
        Value::Null => {}
        Value::Array(items) => items.iter().for_each(|item| write_element(xml, name, item)),
        Value::Object(members) => {
            xml.open(name);
            members
                .iter()
                .for_each(|(name, member)| write_element(xml, name, member));
            xml.close(name);
        }
        Value::String(text) => xml.text_element(name, text),
        scalar => xml.text_element(name, &scalar.to_string()),
    }
}
