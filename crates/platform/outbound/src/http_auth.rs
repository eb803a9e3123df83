//! Authenticates with the user name and password of an endpoint's URL: basic and digest authentication (RFC 7617, RFC
//! 7616).

use http::{HeaderMap, header};
use http_auth::{ChallengeParser, DigestClient, PasswordParams, basic};

/// Returns the `Authorization` value for the endpoint's challenges, using basic authentication if there are none.
/// Returns `None` if no challenge is supported.
pub(super) fn authorization_header(
    headers: &HeaderMap,
    (username, password): (&str, &str),
    uri: &str,
) -> Option<String> {
    let values = headers.get_all(header::WWW_AUTHENTICATE).iter();
    let values = Vec::from_iter(values.filter_map(|value| value.to_str().ok()));
    let request = PasswordParams {
        username,
        password,
        uri,
        method: "POST",
        body: None,
    };
    // Digest is preferred, because it does not reveal the password.
    let digest = values
        .iter()
        .flat_map(|value| ChallengeParser::new(value).map_while(Result::ok))
        .find_map(|challenge| {
            DigestClient::try_from(&challenge)
                .ok()?
                .respond(&request)
                .ok()
        });
    // `PasswordClient` would ignore a basic challenge without a valid realm, and the delivery would fail.
    let is_basic = |value: &&str| {
        value
            .split(' ')
            .next()
            .is_some_and(|scheme| scheme.eq_ignore_ascii_case("basic"))
    };
    let may_be_basic = values.is_empty() || values.iter().any(is_basic);
    digest.or_else(|| may_be_basic.then(|| basic::encode_credentials(username, password)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header_for(values: &[&str]) -> Option<String> {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(header::WWW_AUTHENTICATE, value.parse().unwrap());
        }
        authorization_header(&headers, ("Mufasa", "Circle of Life"), "/dir")
    }

    #[test]
    fn basic_auth_is_used_for_basic_or_missing_challenge() {
        let expected = Some("Basic TXVmYXNhOkNpcmNsZSBvZiBMaWZl".to_owned());
        assert_eq!(header_for(&["Basic realm=\"x\""]), expected);
        assert_eq!(header_for(&["basic"]), expected);
        assert_eq!(header_for(&[]), expected);
        assert_eq!(header_for(&["Negotiate"]), None);
    }

    /// The expected response was computed by another implementation, Python's hashlib.
    #[test]
    fn digest_is_preferred_and_matches_reference() {
        let sha = header_for(&[
            "Basic realm=x",
            "Digest realm=r, nonce=n, algorithm=SHA-256",
        ])
        .unwrap();
        let response = "d5b9b13e79237eedff398c5339072117f938294c7603bbdb1bdede17dc6b5ed5";
        assert!(sha.contains(&format!("response=\"{response}\"")), "{sha}");
        assert_eq!(header_for(&["Digest realm=r, nonce=n, qop=auth-int"]), None);
        assert_eq!(header_for(&["Digest realm=r"]), None);
    }
}
