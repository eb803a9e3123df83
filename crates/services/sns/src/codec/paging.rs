//! Opaque pagination tokens.

use levada_host::pagination;

use super::SnsError;

pub use levada_host::pagination::encode_token;

/// Decodes a token to the last element of the previous page. An empty token counts as absent.
pub fn decode_token(token: Option<&str>) -> Result<Option<String>, SnsError> {
    token
        .filter(|token| !token.is_empty())
        // Not verified against AWS.
        .map(|token| {
            pagination::decode_token(token).ok_or_else(|| SnsError::invalid_parameter("NextToken"))
        })
        .transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_tokens_round_trip() {
        let token = encode_token("arn:aws:sns:us-east-1:000000000001:orders");
        let last = decode_token(Some(&token)).unwrap();
        assert_eq!(
            last.as_deref(),
            Some("arn:aws:sns:us-east-1:000000000001:orders")
        );
        assert_eq!(decode_token(None).unwrap(), None);
        assert_eq!(decode_token(Some("")).unwrap(), None);
        let error = decode_token(Some("!")).unwrap_err();
        assert_eq!(error.message, "Invalid parameter: NextToken");
    }
}
