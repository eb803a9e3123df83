//! `levada doctor --production`: requests the documents of the checklist's checks, and the findings of all accounts.

use std::collections::BTreeMap;

use levada_admin_model::quotas::QuotaList;
use levada_server::doctor::Finding;
use levada_server::doctor::production::{self, Documents};
use serde_json::json;

use super::resources;
use crate::connection::NodeArgs;
use crate::document::parse;
use crate::error::Error;

/// Returns the findings of the checklist, and those of the resources.
pub(super) async fn check(
    node: &NodeArgs,
    skipped: &[String],
    is_grouped: bool,
) -> (Vec<Finding>, Vec<Finding>) {
    let documents = match request_documents(node).await {
        Ok(documents) => documents,
        Err(error) => {
            let text = format!("the checklist was not checked: {error}");
            return (vec![Finding::problem(text)], Vec::new());
        }
    };
    let mut found = Vec::new();
    for (account, checks) in &documents.resources {
        let findings = checks
            .iter()
            .flat_map(|checks| resources::findings(checks, is_grouped));
        found.extend(findings.map(|finding| Finding {
            text: format!("account {account}: {}", finding.text),
            ..finding
        }));
    }
    (production::check(&documents, skipped), found)
}

async fn request_documents(node: &NodeArgs) -> Result<Documents, Error> {
    let client = node.client().await?;
    let status = parse(&client.status().await?)?;
    let report = parse(&client.admin("report", &json!({})).await?)?;
    let quotas: QuotaList = client.admin("quotas/list", &json!({})).await?;
    let mut resources = BTreeMap::new();
    for account in quotas.accounts.iter().map(|quotas| &quotas.account) {
        let request = json!({ "access_key": account });
        let checks = client.admin("topology/checks", &request).await;
        resources.insert(account.clone(), checks.map_err(|error| error.to_string()));
    }
    Ok(Documents {
        status,
        report,
        quotas,
        resources,
    })
}
