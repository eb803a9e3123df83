//! Validated AWS names: account IDs, regions, queue names and ARNs.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use thiserror::Error;

/// A 12-digit AWS account number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct AccountId(u64);

impl AccountId {
    /// The account of callers whose access key is not itself an account number.
    pub const DEFAULT: Self = Self(0);

    /// Returns `None` if the number exceeds 999,999,999,999.
    pub const fn from_number(n: u64) -> Option<Self> {
        if n < 1_000_000_000_000 {
            Some(Self(n))
        } else {
            None
        }
    }

    /// The number without leading zeros.
    pub const fn number(self) -> u64 {
        self.0
    }
}

impl fmt::Display for AccountId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Every request formats an account ID, and the formatter's zero padding is several times slower.
        let mut digits = [b'0'; 12];
        let mut rest = self.0;
        for digit in digits.iter_mut().rev() {
            *digit += (rest % 10) as u8;
            rest /= 10;
        }
        f.write_str(str::from_utf8(&digits).unwrap_or_default())
    }
}

/// The text is not 12 digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("an account ID must have 12 digits")]
pub struct InvalidAccountId;

impl FromStr for AccountId {
    type Err = InvalidAccountId;
    fn from_str(s: &str) -> Result<Self, InvalidAccountId> {
        if s.len() == 12 && s.bytes().all(|b| b.is_ascii_digit()) {
            s.parse().map(Self).map_err(|_| InvalidAccountId)
        } else {
            Err(InvalidAccountId)
        }
    }
}

macro_rules! text {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            /// The text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

text! {
    /// A region name such as `us-east-1`: 1 to 32 of `[a-z0-9-]`.
    Region
}
text! {
    /// A queue name: 1 to 80 characters of `[A-Za-z0-9_-]`, including the `.fifo` suffix of a FIFO queue.
    QueueName
}

/// The text is not a valid name of the expected kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("not a valid name")]
pub struct InvalidName;

impl Region {
    /// Whether `text` is a valid region name.
    pub fn is_name(text: &str) -> bool {
        (1..=32).contains(&text.len())
            && text
                .bytes()
                .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
    }

    /// The default region, for callers that specify none.
    pub fn us_east_1() -> Self {
        Self("us-east-1".into())
    }

    /// The AWS partition that the region belongs to, which is the second part of its ARNs: `arn:aws-cn:...` in China.
    pub fn partition(&self) -> &'static str {
        PARTITIONS
            .iter()
            .find(|(prefix, _)| self.0.starts_with(prefix))
            .map_or("aws", |(_, partition)| partition)
    }
}

/// AWS partitions by prefix of the region's name, as in AWS's SDKs; all other regions are in `aws`.
const PARTITIONS: &[(&str, &str)] = &[
    ("cn-", "aws-cn"),
    ("us-gov-", "aws-us-gov"),
    ("us-iso-", "aws-iso"),
    ("us-isob-", "aws-iso-b"),
    ("eu-isoe-", "aws-iso-e"),
    ("us-isof-", "aws-iso-f"),
    ("eusc-", "aws-eusc"),
];

impl FromStr for Region {
    type Err = InvalidName;
    fn from_str(s: &str) -> Result<Self, InvalidName> {
        if Self::is_name(s) {
            Ok(Self(s.into()))
        } else {
            Err(InvalidName)
        }
    }
}

impl QueueName {
    /// Whether this is the name of a FIFO queue.
    pub fn is_fifo(&self) -> bool {
        self.0.ends_with(".fifo")
    }
}

/// Whether `s` is a valid queue or topic name: letters, digits, `_` and `-`, with an optional `.fifo` suffix, and at
/// most `len_max` characters in total.
pub fn is_fifo_or_standard_name(s: &str, len_max: usize) -> bool {
    let stem = s.strip_suffix(".fifo").unwrap_or(s);
    s.len() <= len_max
        && !stem.is_empty()
        && stem
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b == b'_' || b == b'-')
}

impl FromStr for QueueName {
    type Err = InvalidName;
    fn from_str(s: &str) -> Result<Self, InvalidName> {
        if is_fifo_or_standard_name(s, crate::limits::QUEUE_NAME_LEN_MAX) {
            Ok(Self(s.into()))
        } else {
            Err(InvalidName)
        }
    }
}

/// A queue's full name: `arn:<partition>:sqs:<region>:<account>:<name>`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QueueArn {
    /// The queue's region.
    pub region: Region,
    /// The account that owns it.
    pub account: AccountId,
    /// Its name.
    pub name: QueueName,
}

impl fmt::Display for QueueArn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "arn:{}:sqs:{}:{}:{}",
            self.region.partition(),
            self.region,
            self.account,
            self.name
        )
    }
}

impl FromStr for QueueArn {
    type Err = InvalidName;
    fn from_str(s: &str) -> Result<Self, InvalidName> {
        let mut parts = s.splitn(6, ':');
        let head = (parts.next(), parts.next(), parts.next());
        let (Some("arn"), Some(partition), Some("sqs")) = head else {
            return Err(InvalidName);
        };
        if !partition.starts_with("aws") {
            return Err(InvalidName);
        }
        let (Some(region), Some(account), Some(name)) = (parts.next(), parts.next(), parts.next())
        else {
            return Err(InvalidName);
        };
        Ok(Self {
            region: region.parse()?,
            account: account.parse().map_err(|_| InvalidName)?,
            name: name.parse()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queue_arn_round_trips_through_text() {
        let arn = "arn:aws:sqs:eu-west-3:000000000042:orders.fifo";
        assert_eq!(arn.parse::<QueueArn>().unwrap().to_string(), arn);
        for bad in [
            "arn:aws:sns:eu-west-3:000000000042:a",
            "arn:aws:sqs:eu:42:a",
            "orders",
            "arn:aws:sqs:eu:000000000042:.fifo",
        ] {
            assert!(bad.parse::<QueueArn>().is_err(), "{bad}");
        }
    }

    #[test]
    fn arn_uses_the_aws_partition_of_its_region() {
        for (region, partition) in [
            ("us-east-1", "aws"),
            ("cn-north-1", "aws-cn"),
            ("us-gov-west-1", "aws-us-gov"),
            ("eusc-de-east-1", "aws-eusc"),
            ("us-iso-east-1", "aws-iso"),
            ("us-isob-east-1", "aws-iso-b"),
        ] {
            let arn = format!("arn:{partition}:sqs:{region}:000000000042:orders");
            assert_eq!(arn.parse::<QueueArn>().unwrap().to_string(), arn);
            // Stored rows may contain `aws` for any region, because older versions always wrote that.
            let plain = format!("arn:aws:sqs:{region}:000000000042:orders");
            assert_eq!(plain.parse::<QueueArn>().unwrap().to_string(), arn);
        }
    }

    #[test]
    fn invalid_queue_names_are_rejected() {
        assert!("a".repeat(80).parse::<QueueName>().is_ok());
        assert!("a".repeat(81).parse::<QueueName>().is_err());
        assert!(
            format!("{}.fifo", "a".repeat(75))
                .parse::<QueueName>()
                .unwrap()
                .is_fifo()
        );
        assert!(
            format!("{}.fifo", "a".repeat(76))
                .parse::<QueueName>()
                .is_err()
        );
        assert!("a.b".parse::<QueueName>().is_err());
        assert!("".parse::<QueueName>().is_err());
    }
}
