//! Server-side encryption: the KMS key of each object, which controls who can write and read it.
//!
//! The key encrypts nothing; see [`levada_host::encryption`]. An object retains the ARN of the key that it was written with, so a
//! later change of the bucket's default or of an alias does not release it.

use levada_host::encryption::{KeyAccessError, KeyOperation, KeyProblem, KeyUse};
use levada_host::protection::Protection;
use levada_host::web::response::HttpResponse;
use levada_host::{Caller, Host};
use levada_wire::AwsError;
use serde::Deserialize;

use crate::error::{Code, Error, Result};
use crate::model::object::KmsKey;
use crate::protocol::request::Request;
use crate::protocol::xml::{self, set_header};
use crate::storage::bucket::{Bucket, attribute};

pub(crate) const ALGORITHM_HEADER: &str = "x-amz-server-side-encryption";
pub(crate) const BUCKET_KEY_HEADER: &str = "x-amz-server-side-encryption-bucket-key-enabled";
const KEY_HEADER: &str = "x-amz-server-side-encryption-aws-kms-key-id";
const CONTEXT_HEADER: &str = "x-amz-server-side-encryption-context";

const AES256: &str = "AES256";
const KMS: &str = "aws:kms";
const DUAL_LAYER: &str = "aws:kms:dsse";
const MANAGED_KEY: &str = "alias/aws/s3";
/// Enough for the ARN of an alias with the longest name.
const KEY_BYTES_MAX: usize = 512;
/// The tag of the bucket that the SAM CLI creates for its artifacts.
const SAM_BUCKET_TAG: (&str, &str) = ("ManagedStackSource", "AwsSamCli");

#[derive(Default, Deserialize)]
#[serde(default)]
struct Configuration {
    #[serde(rename = "Rule")]
    rules: Vec<Rule>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Rule {
    #[serde(rename = "ApplyServerSideEncryptionByDefault")]
    setting: Setting,
    #[serde(rename = "BucketKeyEnabled")]
    bucket_key: String,
}

/// The encryption that a request or a bucket specifies. Empty strings are unset.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Setting {
    #[serde(rename = "SSEAlgorithm")]
    algorithm: String,
    #[serde(rename = "KMSMasterKeyID")]
    key: String,
}

impl Rule {
    fn parse(text: &str) -> Result<Self> {
        let configuration: Configuration = xml::parse(text, "ServerSideEncryptionConfiguration")?;
        let mut rules = configuration.rules.into_iter();
        let rule = rules.find(|rule| !rule.setting.algorithm.is_empty());
        Ok(rule.unwrap_or_default())
    }

    /// The bucket's default, unless encryption is unavailable.
    fn for_bucket(host: &Host, bucket: &Bucket) -> Self {
        let text = bucket.attribute(attribute::ENCRYPTION);
        text.filter(|_| host.accepts(Protection::Encryption))
            .and_then(|text| Self::parse(text).ok())
            .unwrap_or_default()
    }
}

impl Setting {
    fn validate(&self) -> Result<()> {
        let problem = match self.algorithm.trim() {
            _ if self.key.len() > KEY_BYTES_MAX => "The KMS key ID is too long",
            KMS | DUAL_LAYER => return Ok(()),
            "" | AES256 if self.key.is_empty() => return Ok(()),
            "" | AES256 => "A KMS key requires the encryption method aws:kms",
            _ => "The encryption method specified is not supported",
        };
        Err(Code::InvalidArgument.error(problem))
    }

    /// Rejects a setting that this node does not apply.
    fn check_applied(&self, host: &Host, name: &str) -> Result<()> {
        if !self.algorithm.is_empty() {
            require(host, Protection::Encryption, name, "")?;
        }
        if self.algorithm.trim() == DUAL_LAYER {
            let reason = "Data is encrypted once. Use aws:kms.";
            require(
                host,
                Protection::UnappliedAgainstReaders,
                DUAL_LAYER,
                reason,
            )?;
        }
        Ok(())
    }
}

fn require(host: &Host, protection: Protection, name: &str, reason: &str) -> Result<()> {
    if host.accepts(protection) {
        return Ok(());
    }
    Err(Code::InvalidArgument.error(protection.rejection(name, reason)))
}

/// Checks the document of `PutBucketEncryption`.
pub(crate) fn check_configuration(host: &Host, request: &Request, text: &str) -> Result<()> {
    let setting = Rule::parse(text)?.setting;
    setting.validate()?;
    if request.is_exempt {
        return Ok(());
    }
    setting.check_applied(host, "ServerSideEncryptionConfiguration")
}

/// The document of `GetBucketEncryption`. None if data is not encrypted.
pub(crate) fn configuration(host: &Host, bucket: &Bucket) -> Option<String> {
    const DEFAULT: &str = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>\
        <SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>";
    let text = bucket.attribute(attribute::ENCRYPTION).unwrap_or(DEFAULT);
    let text = if host.accepts(Protection::UnappliedAgainstReaders) {
        text.to_owned()
    } else {
        text.replace(DUAL_LAYER, KMS)
    };
    host.accepts(Protection::Encryption).then_some(text)
}

/// A caller's use of the KMS key of one object.
#[derive(Clone, Copy)]
pub(crate) struct KeyAccess<'a> {
    pub(crate) host: &'a Host,
    pub(crate) caller: &'a Caller,
    pub(crate) bucket: &'a Bucket,
    /// The object's key in the bucket.
    pub(crate) object: &'a str,
}

impl KeyAccess<'_> {
    /// The key of a new object, from the request or else from the bucket. Checks that the caller may write with it.
    pub(crate) fn new_key(self, request: Option<&Request>) -> Result<Option<KmsKey>> {
        let header = |name| request.and_then(|request| request.header(name));
        let requested = Setting {
            algorithm: header(ALGORITHM_HEADER).unwrap_or_default().to_owned(),
            key: header(KEY_HEADER).unwrap_or_default().to_owned(),
        };
        requested.validate()?;
        if !(requested.algorithm == AES256 && self.is_sam_bucket()) {
            requested.check_applied(self.host, ALGORITHM_HEADER)?;
        }
        if header(CONTEXT_HEADER).is_some() {
            let reason = "The encryption context contains only the ARN of the object or bucket.";
            let protection = Protection::UnappliedAgainstReaders;
            require(self.host, protection, CONTEXT_HEADER, reason)?;
        }
        let default = Rule::for_bucket(self.host, self.bucket);
        let setting = if requested.algorithm.is_empty() {
            default.setting
        } else {
            requested
        };
        if !setting.algorithm.trim().starts_with(KMS) {
            return Ok(None);
        }
        let bucket_key = header(BUCKET_KEY_HEADER).unwrap_or(default.bucket_key.trim());
        let mut key = KmsKey {
            id: match setting.key.trim() {
                "" => MANAGED_KEY.to_owned(),
                id => id[..id.floor_char_boundary(KEY_BYTES_MAX)].to_owned(),
            },
            has_bucket_key: bucket_key.eq_ignore_ascii_case("true"),
        };
        if let Some(arn) = self.resolve(&key, &[KeyOperation::GenerateDataKey])? {
            key.id = arn;
        }
        Ok(Some(key))
    }

    /// Checks that an object's key is usable, and that the caller may perform `operations` with it.
    pub(crate) fn check(self, key: Option<&KmsKey>, operations: &[KeyOperation]) -> Result<()> {
        key.map_or(Ok(()), |key| self.resolve(key, operations).map(drop))
    }

    /// The SAM CLI requests `AES256` for every artifact, and has no option to omit it.
    fn is_sam_bucket(self) -> bool {
        let (name, value) = SAM_BUCKET_TAG;
        self.bucket.tags().get(name).is_some_and(|tag| tag == value)
    }

    fn resolve(self, key: &KmsKey, operations: &[KeyOperation]) -> Result<Option<String>> {
        let (region, mut arn) = (self.bucket.region(), self.bucket.arn());
        if !key.has_bucket_key {
            arn.extend(["/", self.object]);
        }
        let key_use = KeyUse {
            key: &key.id,
            service: "s3",
            owner: (self.bucket.owner(), &region),
            context: ("aws:s3:arn", &arn),
            operations,
        };
        self.host
            .resolve_key(&self.caller.in_region(&region), &key_use)
            .map_err(key_error)
    }
}

fn key_error(error: KeyAccessError) -> Error {
    let code = match error.problem {
        KeyProblem::AccessDenied => return AwsError::access_denied(error.message).into(),
        KeyProblem::NotFound => "KMS.NotFoundException",
        KeyProblem::Disabled => "KMS.DisabledException",
        KeyProblem::InvalidState => "KMS.KMSInvalidStateException",
        KeyProblem::InvalidUsage => "KMS.InvalidKeyUsageException",
    };
    AwsError::sender(code, code, 400, error.message.into()).into()
}

/// Reports the encryption of an object or upload, unless data is not encrypted.
pub(crate) fn set_headers(response: &mut HttpResponse, host: &Host, key: Option<&KmsKey>) {
    if !host.accepts(Protection::Encryption) {
        return;
    }
    set_header(response, ALGORITHM_HEADER, key.map_or(AES256, |_| KMS));
    if let Some(key) = key {
        set_header(response, KEY_HEADER, &key.id);
        if key.has_bucket_key {
            set_header(response, BUCKET_KEY_HEADER, "true");
        }
    }
}
