//! Authorizes, audits and executes admin operations, for the admin API and for the console.

use std::net::IpAddr;

use bytes::Bytes;
use http::request::Parts;
use levada_host::Caller;
use levada_host::admin::{AdminOperation, ViewError};

use crate::admin::AdminResponse;
use crate::front::Gateway;
use crate::node_operations::{NODE_OPERATIONS, STATUS};

/// One request for an admin operation.
#[derive(Clone, Copy)]
pub(crate) struct OperationRequest<'a> {
    pub(crate) name: &'a str,
    /// None for a token, and where callers are not authenticated.
    pub(crate) caller: Option<&'a Caller>,
    pub(crate) head: &'a Parts,
    pub(crate) body: &'a Bytes,
    pub(crate) peer: IpAddr,
}

impl Gateway {
    /// The declarations of all admin operations. Those of services are known once the node has joined its cluster.
    pub fn admin_operations(&self) -> impl Iterator<Item = &'static AdminOperation> {
        let services = self.host().into_iter().flat_map(|host| host.services());
        let of_services = services.flat_map(|service| service.admin_operations());
        NODE_OPERATIONS.iter().chain(of_services)
    }

    /// Authorizes an operation that the gateway serves itself.
    pub(crate) async fn authorize_operation(
        &self,
        name: &str,
        caller: &Caller,
    ) -> Result<(), AdminResponse> {
        let host = self.host().map_err(|_| AdminResponse::no_cluster_yet())?;
        let operation = self.declaration(name, Some(caller))?;
        let authorized = host.authorize_admin(operation, Some(caller), &[]).await;
        authorized.map(drop).map_err(AdminResponse::from)
    }

    /// Executes an operation, if it is declared and the caller is authorized for its target.
    pub(crate) async fn operate(&self, request: OperationRequest<'_>) -> AdminResponse {
        let response = self.try_operate(request).await;
        let response = response.unwrap_or_else(|rejection| rejection);
        // An operation can also deny access to a resource that it finds as it runs.
        if response.status == 403 {
            self.audit_operation(request, Err(request.caller)).await;
        }
        response
    }

    async fn try_operate(
        &self,
        request: OperationRequest<'_>,
    ) -> Result<AdminResponse, AdminResponse> {
        let OperationRequest {
            name, caller, body, ..
        } = request;
        let operation = self.declaration(name, caller)?;
        let authorized = match (self.host(), caller) {
            (Ok(host), _) => Some(host.authorize_admin(operation, caller, body).await?),
            (Err(_), None) => None,
            (Err(_), Some(_)) => return Err(AdminResponse::no_cluster_yet()),
        };
        if operation.is_change {
            self.audit_operation(request, Ok(caller)).await;
        }
        Ok(match authorized {
            Some(authorized) if self.is_service_operation(name) => {
                authorized.execute().await.into()
            }
            _ if name == STATUS => AdminResponse {
                status: 200,
                content_type: "application/json",
                body: self.admin.status().into(),
            },
            _ => self.admin.operate(name, body.clone()).await,
        })
    }

    pub(crate) fn is_change(&self, name: &str) -> bool {
        self.admin_operations()
            .any(|known| known.name == name && known.is_change)
    }

    pub(crate) fn is_service_operation(&self, name: &str) -> bool {
        self.host()
            .is_ok_and(|host| host.admin_operation(name).is_some())
    }

    fn declaration(
        &self,
        name: &str,
        caller: Option<&Caller>,
    ) -> Result<&'static AdminOperation, AdminResponse> {
        let operator = self.options.shared.default_account;
        let found = self.admin_operations().find(|known| known.name == name);
        found.ok_or_else(|| match caller {
            _ if self.host().is_err() => AdminResponse::no_cluster_yet(),
            Some(caller) if caller.account != operator => AdminResponse::failed(
                403,
                &format!(
                    "admin operation {name} is unknown, or reserved for the operator's account"
                ),
            ),
            _ => ViewError::unknown_operation(name).into(),
        })
    }

    /// Records a change before it is made (`Ok`), or a denial (`Err`).
    pub(crate) async fn audit_operation(
        &self,
        request: OperationRequest<'_>,
        outcome: Result<Option<&Caller>, Option<&Caller>>,
    ) {
        if let Some(audit) = &self.audit {
            let sent = (request.head, &**request.body);
            Box::pin(audit.record_operation(
                request.name,
                self.is_change(request.name),
                sent,
                request.peer,
                outcome,
            ))
            .await;
        }
    }
}
