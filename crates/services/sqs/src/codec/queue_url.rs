//! Builds queue URLs, and parses all forms that clients send. The form is `http://host/<account>/<name>`, or
//! `http://host/queue/<region>/<account>/<name>` for a queue outside the node's default region.

use levada_types::{AccountId, QueueName, Region};

use super::{SqsError, SqsErrorKind};

/// The path prefix of a URL that contains a region.
const REGION_PATH_PREFIX: &str = "queue/";

/// The queue that a URL identifies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueLocator {
    /// The region in the URL. `None` means the caller's region.
    pub region: Option<Region>,
    /// The owner's account.
    pub account: AccountId,
    /// The queue name.
    pub name: QueueName,
}

/// Builds a queue URL. `base` is a scheme and a host, with an optional trailing slash. `region` is set if the queue is
/// outside the node's default region.
pub fn build(base: &str, region: Option<&Region>, account: AccountId, name: &QueueName) -> String {
    let base = base.trim_end_matches('/');
    match region {
        Some(region) => format!("{base}/{REGION_PATH_PREFIX}{region}/{account}/{name}"),
        None => format!("{base}/{account}/{name}"),
    }
}

/// Parses a queue URL or its path, with or without the leading slash. The host is ignored, because a cluster has many.
///
/// `url` is not used, because it would reject an invalid host, and accept a path with dot segments.
pub fn parse(url: &str) -> Result<QueueLocator, SqsError> {
    let path = match url.split_once("://") {
        // There is a leading slash if a client uses the whole URL as the request path.
        Some(("http" | "https" | "/http" | "/https", rest)) => {
            let path = rest.split_once('/').map_or("", |(_, path)| path);
            if path.is_empty() {
                return Err(SqsError::queue_does_not_exist());
            }
            path
        }
        Some(_) => return Err(invalid_address(url)),
        None => url.strip_prefix('/').unwrap_or(url),
    };
    let invalid = || invalid_address(url);
    let (region, path) = match path.strip_prefix(REGION_PATH_PREFIX) {
        Some(rest) => {
            let (region, path) = rest.split_once('/').ok_or_else(invalid)?;
            (Some(region.parse().map_err(|_| invalid())?), path)
        }
        None => (None, path),
    };
    let (account, name) = path.split_once('/').ok_or_else(invalid)?;
    let account = account.parse().map_err(|_| invalid())?;
    // Clients that join URLs can leave a trailing slash.
    let name = name.trim_end_matches('/');
    if name.contains('/') {
        return Err(invalid());
    }
    // An invalid name is reported as a queue that does not exist.
    let name = name.parse().map_err(|_| SqsError::queue_does_not_exist())?;
    Ok(QueueLocator {
        region,
        account,
        name,
    })
}

/// Parses a bare queue name, which old scripts send instead of a URL and AWS accepts. It identifies one of the caller's
/// queues.
pub fn bare_name(url: &str) -> Option<QueueName> {
    url.parse().ok()
}

/// The name in ElasticMQ's form of a URL, `http://host/queue/<name>`, which identifies one of the caller's queues.
pub fn elasticmq_name(url: &str) -> Option<QueueName> {
    let path = match url.split_once("://") {
        Some((_, rest)) => rest.split_once('/')?.1,
        None => url.strip_prefix('/')?,
    };
    path.strip_prefix(REGION_PATH_PREFIX)?
        .trim_end_matches('/')
        .parse()
        .ok()
}

/// The `InvalidAddress` error for `url`.
pub fn invalid_address(url: &str) -> SqsError {
    SqsError::new(
        SqsErrorKind::InvalidAddress,
        format!("The address {url} is not valid for this endpoint."),
    )
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn all_url_forms_identify_the_queue() {
        let account: AccountId = "000000000042".parse().unwrap();
        let name: QueueName = "orders.fifo".parse().unwrap();
        let named = |region: Option<&Region>| QueueLocator {
            region: region.cloned(),
            account,
            name: name.clone(),
        };
        let other: Region = "eu-west-3".parse().unwrap();
        for base in ["http://localhost:4566", "https://sqs.example.com/"] {
            for region in [None, Some(&other)] {
                let url = build(base, region, account, &name);
                assert_eq!(parse(&url).unwrap(), named(region));
            }
        }
        assert_eq!(
            build("http://h:1/", None, account, &name),
            "http://h:1/000000000042/orders.fifo"
        );
        assert_eq!(
            build("http://h:1", Some(&other), account, &name),
            "http://h:1/queue/eu-west-3/000000000042/orders.fifo"
        );
        for form in [
            "/000000000042/orders.fifo",
            "000000000042/orders.fifo",
            "https://h/000000000042/orders.fifo",
            "https://h/000000000042/orders.fifo/",
            "/http://h/000000000042/orders.fifo",
        ] {
            assert_eq!(parse(form).unwrap(), named(None), "{form}");
        }
        let with_slash = "/queue/eu-west-3/000000000042/orders.fifo/";
        assert_eq!(parse(with_slash).unwrap(), named(Some(&other)));
    }

    #[test]
    fn invalid_queue_urls_are_rejected() {
        for bad in [
            "",
            "/",
            "orders",
            "http://h/orders",
            "ftp://h/000000000042/orders",
            "/42/orders",
            "/000000000042/a/b",
            "//000000000042/orders",
            "/queue/orders",
            "/queue/eu-west-3/orders",
            "/queue/eu west/000000000042/orders",
        ] {
            let error = parse(bad).unwrap_err();
            let expected =
                format!("InvalidAddress: The address {bad} is not valid for this endpoint.");
            assert_eq!(error.to_string(), expected);
        }
        for bad in [
            "http://h",
            "http://h/",
            "/000000000042/a.b",
            "/000000000042/orders?x=1",
            "/000000000042/",
            "/000000000042/o#x",
        ] {
            assert_eq!(
                parse(bad).unwrap_err().kind,
                SqsErrorKind::QueueDoesNotExist,
                "{bad}"
            );
        }
    }

    #[test]
    fn bare_name_is_accepted_as_url() {
        let name = |url: &str| bare_name(url).map(|name| name.to_string());
        for own in ["orders", "orders.fifo"] {
            assert_eq!(name(own).as_deref(), Some(own));
        }
        for other in [
            "",
            "/000000000042/orders",
            "http://h/000000000042/orders",
            "h:1",
        ] {
            assert_eq!(name(other), None, "{other}");
        }
    }

    proptest! {
        #[test]
        fn parsing_arbitrary_text_does_not_panic(text in any::<String>()) {
            let _ = parse(&text);
        }
    }
}
