//! Service-linked roles. No service assumes one in Levada; they exist for tools that create them together with other
//! resources.

use crate::error::{IdentityError, Kind};
use crate::roles::NewRole;
use crate::rows::Role;
use crate::transaction::Transaction;

/// The path prefix of service-linked roles, which the service's name follows.
pub(crate) const SERVICES_PATH: &str = "/aws-service-role/";
/// Role names that cannot be derived from the service's name. Source: the services' documentation.
const NAMES: [(&str, &str); 12] = [
    ("autoscaling.amazonaws.com", "AutoScaling"),
    ("ecs.amazonaws.com", "ECS"),
    ("eks.amazonaws.com", "AmazonEKS"),
    ("eks-nodegroup.amazonaws.com", "AmazonEKSNodegroup"),
    ("elasticache.amazonaws.com", "ElastiCache"),
    ("elasticloadbalancing.amazonaws.com", "ElasticLoadBalancing"),
    ("es.amazonaws.com", "AmazonElasticsearchService"),
    ("opensearchservice.amazonaws.com", "AmazonOpenSearchService"),
    ("rds.amazonaws.com", "RDS"),
    ("spot.amazonaws.com", "EC2Spot"),
    ("spotfleet.amazonaws.com", "EC2SpotFleet"),
    ("ssm.amazonaws.com", "AmazonSSM"),
];
/// Services that allow only one such role, and thus no custom suffix. Source: recorded AWS responses.
const WITHOUT_SUFFIX: [&str; 68] = [
    "accountdiscovery.ssm.amazonaws.com",
    "acm.amazonaws.com",
    "appmesh.amazonaws.com",
    "autoscaling-plans.amazonaws.com",
    "backup.amazonaws.com",
    "batch.amazonaws.com",
    "cassandra.application-autoscaling.amazonaws.com",
    "cks.kms.amazonaws.com",
    "cloudtrail.amazonaws.com",
    "codestar-notifications.amazonaws.com",
    "config.amazonaws.com",
    "dms-fleet-advisor.amazonaws.com",
    "dms.amazonaws.com",
    "docdb-elastic.amazonaws.com",
    "ec2-instance-connect.amazonaws.com",
    "ec2.application-autoscaling.amazonaws.com",
    "ecr.amazonaws.com",
    "ecs.amazonaws.com",
    "eks-connector.amazonaws.com",
    "eks-fargate.amazonaws.com",
    "eks-nodegroup.amazonaws.com",
    "eks.amazonaws.com",
    "elasticache.amazonaws.com",
    "elasticbeanstalk.amazonaws.com",
    "elasticfilesystem.amazonaws.com",
    "elasticloadbalancing.amazonaws.com",
    "email.cognito-idp.amazonaws.com",
    "emr-containers.amazonaws.com",
    "emrwal.amazonaws.com",
    "fis.amazonaws.com",
    "grafana.amazonaws.com",
    "imagebuilder.amazonaws.com",
    "iotmanagedintegrations.amazonaws.com",
    "kafka.amazonaws.com",
    "kafkaconnect.amazonaws.com",
    "lakeformation.amazonaws.com",
    "lex.amazonaws.com",
    "lightsail.amazonaws.com",
    "m2.amazonaws.com",
    "memorydb.amazonaws.com",
    "mq.amazonaws.com",
    "mrk.kms.amazonaws.com",
    "notifications.amazonaws.com",
    "observability.aoss.amazonaws.com",
    "opensearchservice.amazonaws.com",
    "ops.apigateway.amazonaws.com",
    "ops.emr-serverless.amazonaws.com",
    "opsdatasync.ssm.amazonaws.com",
    "opsinsights.ssm.amazonaws.com",
    "pullthroughcache.ecr.amazonaws.com",
    "ram.amazonaws.com",
    "rds.amazonaws.com",
    "redshift.amazonaws.com",
    "replication.cassandra.amazonaws.com",
    "replication.ecr.amazonaws.com",
    "repository.sync.codeconnections.amazonaws.com",
    "resource-explorer-2.amazonaws.com",
    "rolesanywhere.amazonaws.com",
    "s3-outposts.amazonaws.com",
    "ses.amazonaws.com",
    "shield.amazonaws.com",
    "ssm-incidents.amazonaws.com",
    "ssm-quicksetup.amazonaws.com",
    "ssm.amazonaws.com",
    "sso.amazonaws.com",
    "vpcorigin.cloudfront.amazonaws.com",
    "waf.amazonaws.com",
    "wafv2.amazonaws.com",
];

/// The path and the name of a service's role.
pub fn service_role(service: &str, suffix: Option<&str>) -> (String, String) {
    let suffix = suffix.map(|suffix| format!("_{suffix}"));
    let name = format!("{}{}", name_of(service), suffix.unwrap_or_default());
    (format!("{SERVICES_PATH}{service}/"), name)
}

/// For example `AWSServiceRoleForBatch` for `batch.amazonaws.com`.
fn name_of(service: &str) -> String {
    let named = NAMES.iter().find(|(of, _)| *of == service);
    let name = named.map_or_else(
        || {
            let words = service.trim_end_matches(".amazonaws.com");
            let capital = |word: &str| {
                let mut chars = word.chars();
                let first = chars.next().map(|c| c.to_ascii_uppercase());
                first.into_iter().chain(chars).collect::<String>()
            };
            words.split(['.', '-']).map(capital).collect()
        },
        |(_, name)| (*name).to_owned(),
    );
    format!("AWSServiceRoleFor{name}")
}

impl Transaction<'_> {
    /// Creates a service-linked role.
    ///
    /// # Errors
    /// The role exists, or the service allows no custom suffix.
    pub fn create_service_role(
        &mut self,
        service: &str,
        suffix: Option<&str>,
        description: Option<&str>,
    ) -> Result<Role, IdentityError> {
        let reject = |message| Err(IdentityError::new(Kind::InvalidInput, message));
        if suffix.is_some() && WITHOUT_SUFFIX.contains(&service) {
            return reject(format!("Custom suffix is not allowed for {service}"));
        }
        let (path, name) = service_role(service, suffix);
        if self.find::<Role>(&name).is_some() {
            return reject(format!(
                "Service role name {name} has been taken in this account, please try a different suffix."
            ));
        }
        let trust = serde_json::json!({
            "Version": "2012-10-17",
            "Statement": [{
                "Action": ["sts:AssumeRole"],
                "Effect": "Allow",
                "Principal": { "Service": [service] },
            }],
        });
        self.create_role(NewRole {
            name: &name,
            path: &path,
            trust: &trust.to_string(),
            description,
            ..NewRole::default()
        })
    }

    /// Checks that `task` is the ID of a completed deletion.
    ///
    /// # Errors
    /// The ID is malformed, or its role exists.
    pub fn check_service_role_deletion(&self, task: &str) -> Result<(), IdentityError> {
        let role = task
            .strip_prefix("task")
            .and_then(|task| task.strip_prefix(SERVICES_PATH))
            .and_then(|task| task.split('/').nth(1));
        if role.is_some_and(|role| self.find::<Role>(role).is_none()) {
            return Ok(());
        }
        let message = format!("The deletion task {task} cannot be found.");
        Err(IdentityError::new(Kind::NoSuchEntity, message))
    }

    /// Deletes a service-linked role immediately, and returns the ID of the deletion task.
    ///
    /// # Errors
    /// No service-linked role has this name.
    pub fn delete_service_role(&mut self, name: &str) -> Result<String, IdentityError> {
        let role = self.role(name)?;
        let Some(service) = role.path.strip_prefix(SERVICES_PATH) else {
            return Err(IdentityError::not_found("role", name));
        };
        self.release(&role.grants)?;
        self.remove_role(role.clone());
        // The task ID ends with a random UUID, which has no meaning.
        let number = levada_types::hex(&rand::random::<[u8; 16]>());
        let (a, b, c, d) = (
            &number[..8],
            &number[8..12],
            &number[12..16],
            &number[16..20],
        );
        let task = format!("{a}-{b}-{c}-{d}-{}", &number[20..]);
        Ok(format!("task{SERVICES_PATH}{service}{}/{task}", role.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn roles_are_named_after_their_service() {
        for (service, name) in [
            ("batch.amazonaws.com", "AWSServiceRoleForBatch"),
            ("rds.amazonaws.com", "AWSServiceRoleForRDS"),
            (
                "replication.ecr.amazonaws.com",
                "AWSServiceRoleForReplicationEcr",
            ),
        ] {
            assert_eq!(name_of(service), name);
        }
    }
}
