//! `[s3]`: the store whose buckets delivery streams write into.

use levada_service::auth::buckets::BucketRules;

use super::{ConfigError, Secret, file};

/// What is said of the store. What is not said is taken from AWS's own variables.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct S3 {
    /// Its URL.
    pub endpoint: Option<String>,
    /// Its region.
    pub region: Option<String>,
    /// The keys: one does not go without the other.
    pub keys: Option<(String, Secret)>,
    /// Which buckets each account may name.
    pub buckets: BucketRules,
}

/// Checks `[s3]`.
pub(super) fn complete(file: file::S3) -> Result<S3, ConfigError> {
    let keys = match (file.access_key, file.secret_key) {
        (Some(key), Some(secret)) => Some((key, Secret(secret))),
        (None, None) => None,
        _ => {
            let why = "s3.access_key and s3.secret_key must be set together; set both or neither";
            return Err(ConfigError::Together(why.to_owned()));
        }
    };
    Ok(S3 {
        endpoint: file.endpoint,
        region: file.region.map(|region| region.to_string()),
        keys,
        buckets: BucketRules::parse(&file.buckets.unwrap_or_default())
            .map_err(ConfigError::Together)?,
    })
}

impl S3 {
    /// What one of AWS's variables would have to say for the same. `variable` looks up those that there are.
    pub fn variable(
        &self,
        name: &str,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Option<String> {
        let said = match name {
            "AWS_ENDPOINT_URL_S3" => self.endpoint.clone(),
            "AWS_REGION" => self.region.clone(),
            "AWS_ACCESS_KEY_ID" => self.keys.as_ref().map(|(key, _)| key.clone()),
            "AWS_SECRET_ACCESS_KEY" => self.keys.as_ref().map(|(_, secret)| secret.0.clone()),
            // It belongs to the variables' keys.
            "AWS_SESSION_TOKEN" if self.keys.is_some() => return None,
            _ => None,
        };
        said.or_else(|| variable(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_come_before_awss_variables() {
        let said = S3 {
            endpoint: Some("http://store".to_owned()),
            keys: Some(("own".to_owned(), Secret("secret".to_owned()))),
            ..S3::default()
        };
        let found = |name: &str| said.variable(name, |name| Some(format!("{name}'s")));
        assert_eq!(
            found("AWS_ENDPOINT_URL_S3").as_deref(),
            Some("http://store")
        );
        assert_eq!(found("AWS_ACCESS_KEY_ID").as_deref(), Some("own"));
        assert_eq!(found("AWS_SESSION_TOKEN"), None);
        assert_eq!(found("AWS_REGION").as_deref(), Some("AWS_REGION's"));
        assert!(!format!("{said:?}").contains("\"secret\""));
    }
}
