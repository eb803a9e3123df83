//! Roles that services would become: made by name of the service, and deleted by it. No service becomes one here; they are for tools that
//! make them together with what they are for.

use crate::error::{IdentityError, Kind};
use crate::roles::NewRole;
use crate::rows::Role;
use crate::transaction::Transaction;

/// The path of all of them, before the service's name.
pub(crate) const SERVICES_PATH: &str = "/aws-service-role/";
/// Names that are not made of the service's. Source: the services' documentation.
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
/// Services that have one such role and no more. Source: recorded answers.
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

/// `AWSServiceRoleForBatch` of `batch.amazonaws.com`.
fn name_of(service: &str) -> String {
    let named = NAMES.iter().find(|(of, _)| *of == service);
    let name = named.map_or_else(
        || {
            let words = service.trim_end_matches(".amazonaws.com");
            let capital = |word: &str| {
                let mut letters = word.chars();
                let first = letters.next().map(|c| c.to_ascii_uppercase());
                first.into_iter().chain(letters).collect::<String>()
            };
            words.split(['.', '-']).map(capital).collect()
        },
        |(_, name)| (*name).to_owned(),
    );
    format!("AWSServiceRoleFor{name}")
}

impl Transaction<'_> {
    /// Makes the role of a service.
    ///
    /// # Errors
    /// It is there, or the service has one only.
    pub fn create_service_role(
        &mut self,
        service: &str,
        suffix: Option<&str>,
        description: Option<&str>,
    ) -> Result<Role, IdentityError> {
        let refused = |message| Err(IdentityError::new(Kind::InvalidInput, message));
        if suffix.is_some() && WITHOUT_SUFFIX.contains(&service) {
            return refused(format!("Custom suffix is not allowed for {service}"));
        }
        let (path, name) = service_role(service, suffix);
        if self.find::<Role>(&name).is_some() {
            return refused(format!(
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

    /// Refuses what names no deletion that is done.
    ///
    /// # Errors
    /// It names none, or the role is there.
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

    /// Deletes the role of a service, and names the deletion: it is done.
    ///
    /// # Errors
    /// There is none of that name.
    pub fn delete_service_role(&mut self, name: &str) -> Result<String, IdentityError> {
        let role = self.role(name)?;
        let Some(service) = role.path.strip_prefix(SERVICES_PATH) else {
            return Err(IdentityError::not_found("role", name));
        };
        self.release(&role.grants)?;
        self.remove_role(role.clone());
        // It ends as a UUID does, and tells nothing.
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
