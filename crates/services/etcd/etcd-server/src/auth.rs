//! etcd's Auth service: users, roles and rights, and whether requests need them.

use crate::convert;
use crate::proto::{authpb, etcdserverpb as pb};
use authpb::permission::Type;
use bytes::Bytes;
use synod_access::draw;
use synod_auth::{Accounts, Change, Password, ROOT, Resource};
use synod_service::errors::{Error, failure, password_too_long};
use synod_service::{Call, ServiceBase, header};
use tonic::{Request, Response, Status};

/// The service.
pub(crate) struct Auth(pub(crate) ServiceBase);

#[tonic::async_trait]
impl pb::auth_server::Auth for Auth {
    async fn auth_enable(
        &self,
        request: Request<pb::AuthEnableRequest>,
    ) -> Result<Response<pb::AuthEnableResponse>, Status> {
        let (call, pb::AuthEnableRequest {}) = self.0.admit(request)?;
        let header = Some(change(&call, Change::Enable).await?);
        Ok(Response::new(pb::AuthEnableResponse { header }))
    }

    async fn auth_disable(
        &self,
        request: Request<pb::AuthDisableRequest>,
    ) -> Result<Response<pb::AuthDisableResponse>, Status> {
        let (call, pb::AuthDisableRequest {}) = self.0.admit(request)?;
        let header = Some(change(&call, Change::Disable).await?);
        Ok(Response::new(pb::AuthDisableResponse { header }))
    }

    async fn user_delete(
        &self,
        request: Request<pb::AuthUserDeleteRequest>,
    ) -> Result<Response<pb::AuthUserDeleteResponse>, Status> {
        let (call, pb::AuthUserDeleteRequest { name }) = self.0.admit(request)?;
        let header = Some(change(&call, Change::DeleteUser { name }).await?);
        Ok(Response::new(pb::AuthUserDeleteResponse { header }))
    }

    async fn user_grant_role(
        &self,
        request: Request<pb::AuthUserGrantRoleRequest>,
    ) -> Result<Response<pb::AuthUserGrantRoleResponse>, Status> {
        let (call, pb::AuthUserGrantRoleRequest { user, role }) = self.0.admit(request)?;
        let header = Some(change(&call, Change::GrantRole { user, role }).await?);
        Ok(Response::new(pb::AuthUserGrantRoleResponse { header }))
    }

    async fn user_revoke_role(
        &self,
        request: Request<pb::AuthUserRevokeRoleRequest>,
    ) -> Result<Response<pb::AuthUserRevokeRoleResponse>, Status> {
        let (call, pb::AuthUserRevokeRoleRequest { name, role }) = self.0.admit(request)?;
        let header = Some(change(&call, Change::RevokeRole { user: name, role }).await?);
        Ok(Response::new(pb::AuthUserRevokeRoleResponse { header }))
    }

    async fn role_add(
        &self,
        request: Request<pb::AuthRoleAddRequest>,
    ) -> Result<Response<pb::AuthRoleAddResponse>, Status> {
        let (call, pb::AuthRoleAddRequest { name }) = self.0.admit(request)?;
        let header = Some(change(&call, Change::AddRole { name }).await?);
        Ok(Response::new(pb::AuthRoleAddResponse { header }))
    }

    async fn role_delete(
        &self,
        request: Request<pb::AuthRoleDeleteRequest>,
    ) -> Result<Response<pb::AuthRoleDeleteResponse>, Status> {
        let (call, pb::AuthRoleDeleteRequest { role }) = self.0.admit(request)?;
        let header = Some(change(&call, Change::DeleteRole { name: role }).await?);
        Ok(Response::new(pb::AuthRoleDeleteResponse { header }))
    }

    async fn role_grant_permission(
        &self,
        request: Request<pb::AuthRoleGrantPermissionRequest>,
    ) -> Result<Response<pb::AuthRoleGrantPermissionResponse>, Status> {
        let (call, pb::AuthRoleGrantPermissionRequest { name, perm }) = self.0.admit(request)?;
        call.require_root().await?;
        let grant = convert::grant(perm.ok_or(Error::PermissionNotGiven)?);
        let header = Some(change(&call, Change::GrantRight { role: name, grant }).await?);
        Ok(Response::new(pb::AuthRoleGrantPermissionResponse { header }))
    }

    async fn role_revoke_permission(
        &self,
        request: Request<pb::AuthRoleRevokePermissionRequest>,
    ) -> Result<Response<pb::AuthRoleRevokePermissionResponse>, Status> {
        let (call, pb::AuthRoleRevokePermissionRequest { role, key, range_end }) =
            self.0.admit(request)?;
        let resource = Resource::Keys { key, range_end };
        let header = Some(change(&call, Change::RevokeRight { role, resource }).await?);
        Ok(Response::new(pb::AuthRoleRevokePermissionResponse { header }))
    }

    async fn auth_status(
        &self,
        request: Request<pb::AuthStatusRequest>,
    ) -> Result<Response<pb::AuthStatusResponse>, Status> {
        let (call, pb::AuthStatusRequest {}) = self.0.admit(request)?;
        call.access.refuse_bad_token().map_err(failure)?;
        let settings = call.access.read_accounts(|accounts| accounts.settings().clone()).await;
        let settings = settings.map_err(failure)?;
        Ok(Response::new(pb::AuthStatusResponse {
            header: Some(header::now(&call)?),
            enabled: settings.enabled,
            auth_revision: settings.revision,
        }))
    }

    async fn authenticate(
        &self,
        request: Request<pb::AuthenticateRequest>,
    ) -> Result<Response<pb::AuthenticateResponse>, Status> {
        let is_for_diagnosis = request.metadata().contains_key(synod_api::DIAGNOSIS_KEY);
        let (call, pb::AuthenticateRequest { name, password }) = self.0.admit(request)?;
        let token = match is_for_diagnosis {
            true => call.access.log_in_for_diagnosis(&name, &password).await,
            false => call.access.log_in(&name, &password).await,
        };
        let token = token.map_err(failure)?;
        Ok(Response::new(pb::AuthenticateResponse { header: Some(header::now(&call)?), token }))
    }

    async fn user_add(
        &self,
        request: Request<pb::AuthUserAddRequest>,
    ) -> Result<Response<pb::AuthUserAddResponse>, Status> {
        let (call, request) = self.0.admit(request)?;
        call.require_root().await?;
        let needs_password = !request.options.is_some_and(|options| options.no_password);
        let password = match needs_password {
            true => Some(self.hash(request.password).await?),
            false => None,
        };
        let header = Some(change(&call, Change::AddUser { name: request.name, password }).await?);
        Ok(Response::new(pb::AuthUserAddResponse { header }))
    }

    async fn user_change_password(
        &self,
        request: Request<pb::AuthUserChangePasswordRequest>,
    ) -> Result<Response<pb::AuthUserChangePasswordResponse>, Status> {
        let (call, request) = self.0.admit(request)?;
        call.require_root().await?;
        let password = match (request.password, request.hashed_password) {
            (password, _) if !password.is_empty() => self.hash(password).await?,
            (_, hashed) => convert::password(&hashed),
        };
        let changed = change(&call, Change::SetPassword { name: request.name, password });
        let header = Some(changed.await?);
        Ok(Response::new(pb::AuthUserChangePasswordResponse { header }))
    }

    /// Users may read their own roles.
    async fn user_get(
        &self,
        request: Request<pb::AuthUserGetRequest>,
    ) -> Result<Response<pb::AuthUserGetResponse>, Status> {
        let (call, pb::AuthUserGetRequest { name }) = self.0.admit(request)?;
        match call.access.user() {
            Some(user) if user == name => call.require_login().await?,
            // As in etcd, nobody is the user without a name, who does not exist.
            None if name.is_empty() => call.access.refuse_bad_token().map_err(failure)?,
            _ => call.require_root().await?,
        }
        let roles = call.access.read_accounts(|accounts| {
            let user = accounts.user(&name)?;
            Some(accounts.roles_of(user).map(str::to_owned).collect())
        });
        let roles: Option<Vec<String>> = roles.await.map_err(failure)?;
        Ok(Response::new(pb::AuthUserGetResponse {
            header: Some(header::now(&call)?),
            roles: roles.ok_or(Error::UserNotFound)?,
        }))
    }

    async fn user_list(
        &self,
        request: Request<pb::AuthUserListRequest>,
    ) -> Result<Response<pb::AuthUserListResponse>, Status> {
        let (call, pb::AuthUserListRequest {}) = self.0.admit(request)?;
        call.require_root().await?;
        let names =
            |accounts: &Accounts| accounts.users().map(|(name, _)| name.to_owned()).collect();
        let users = call.access.read_accounts(names).await.map_err(failure)?;
        Ok(Response::new(pb::AuthUserListResponse { header: Some(header::now(&call)?), users }))
    }

    /// Users may read the rights of their own roles.
    async fn role_get(
        &self,
        request: Request<pb::AuthRoleGetRequest>,
    ) -> Result<Response<pb::AuthRoleGetResponse>, Status> {
        let (call, pb::AuthRoleGetRequest { role }) = self.0.admit(request)?;
        call.require_role(&role).await?;
        let perm = call.access.read_accounts(|accounts| {
            let found = accounts.role(&role)?;
            Some(if role == ROOT {
                vec![everything()]
            } else {
                found.grants.iter().filter_map(convert::permission).collect()
            })
        });
        let perm: Option<Vec<authpb::Permission>> = perm.await.map_err(failure)?;
        Ok(Response::new(pb::AuthRoleGetResponse {
            header: Some(header::now(&call)?),
            perm: perm.ok_or(Error::RoleNotFound)?,
        }))
    }

    async fn role_list(
        &self,
        request: Request<pb::AuthRoleListRequest>,
    ) -> Result<Response<pb::AuthRoleListResponse>, Status> {
        let (call, pb::AuthRoleListRequest {}) = self.0.admit(request)?;
        call.require_root().await?;
        let names =
            |accounts: &Accounts| accounts.roles().map(|(name, _)| name.to_owned()).collect();
        let roles = call.access.read_accounts(names).await.map_err(failure)?;
        Ok(Response::new(pb::AuthRoleListResponse { header: Some(header::now(&call)?), roles }))
    }
}

impl Auth {
    async fn hash(&self, password: String) -> Result<Password, Status> {
        let (cost, salts) = (
            self.0.access_control().hash_cost(),
            [draw().map_err(failure)?, draw().map_err(failure)?],
        );
        let hashing = move || Password::hash(&password, cost, salts);
        let hashed = tokio::task::spawn_blocking(hashing).await;
        hashed.expect("hashing does not panic").ok_or_else(password_too_long)
    }
}

/// Carries out a change, and returns the header of the answer.
async fn change(call: &Call, change: Change) -> Result<pb::ResponseHeader, Status> {
    call.access.change_accounts(change).await.map_err(failure)?;
    header::now(call)
}

/// What etcd shows as the rights of the role `root`.
fn everything() -> authpb::Permission {
    authpb::Permission {
        perm_type: Type::Readwrite.into(),
        key: Bytes::new(),
        range_end: Bytes::from_static(&[0]),
    }
}
