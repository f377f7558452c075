//! An administrator grants and withdraws rights in a key space with logins. Once a withdrawal has returned, no member accepts a
//! write or a read that it forbids.

use super::Workload;
use super::keys::NAME_IS_TAKEN;
use crate::clients::Client;
use crate::failure::{Attempt, Failure, tolerate};
use crate::payload::Value;
use async_trait::async_trait;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use synod_api::authpb::{Permission, permission};
use synod_api::etcdserverpb::auth_client::AuthClient;
use synod_api::etcdserverpb::{
    AuthRoleAddRequest, AuthRoleGrantPermissionRequest, AuthRoleRevokePermissionRequest,
    AuthUserAddRequest, AuthUserGrantRoleRequest,
};
use synod_api::synod::keyspace::v1::key_spaces_client::KeySpacesClient;
use synod_api::synod::keyspace::v1::{CreateRequest, SetAuthenticationRequest};
use synod_client::Get;

const KEY_SPACE: &str = "guarded";
const PORT: u16 = 2402;
const USER: &str = "ann";
const PASSWORD: &str = "a password";
const ROLE: &str = "clerk";

#[derive(Default)]
pub(super) struct Rights {
    root_password: RefCell<String>,
    /// The key whose right was granted last.
    newest: Cell<Value>,
    /// The keys whose right was granted once, and has been withdrawn.
    withdrawn: RefCell<BTreeSet<Value>>,
}

impl Rights {
    fn root(&self, client: &Client) -> synod_client::Client {
        client.etcd_at(PORT).with_user("root", self.root_password.borrow().as_str())
    }

    /// The response with an earlier password may have been lost.
    async fn reset_root(&self, client: &Client) -> Attempt {
        let request = SetAuthenticationRequest { name: KEY_SPACE.into(), is_open: false };
        let response = call!(client, KeySpacesClient::set_authentication, request)?;
        self.root_password.replace(response.root_password);
        Ok(())
    }

    async fn grant_and_withdraw(&self, client: &Client) -> Attempt {
        let root = self.root(client);
        for _ in 0..10 {
            let value = client.world.new_value();
            let (key, perm_type) = (value.to_string(), permission::Type::Readwrite.into());
            let perm = Permission { perm_type, key: key.clone().into(), ..Default::default() };
            let grant = AuthRoleGrantPermissionRequest { name: ROLE.into(), perm: Some(perm) };
            call!(through root, AuthClient::role_grant_permission, grant)?;
            self.newest.set(value);
            client.succeeded().await;
            let revoke = AuthRoleRevokePermissionRequest {
                role: ROLE.into(),
                key: key.into(),
                ..Default::default()
            };
            call!(through root, AuthClient::role_revoke_permission, revoke)?;
            self.withdrawn.borrow_mut().insert(value);
            client.world.acknowledged_writes.update(|writes| writes + 2);
            // At once, and at another member.
            client.move_on();
            self.try_key(client, &user(client), value).await?;
        }
        Ok(())
    }

    /// A refusal counts as a success.
    async fn try_key(&self, client: &Client, user: &synod_client::Client, value: Value) -> Attempt {
        let (key, is_withdrawn) = (value.to_string(), self.withdrawn.borrow().contains(&value));
        let result = match client.chance.one_in(2) {
            true => user.put(key, "").await.map(drop),
            false => user.get(Get::new(key)).await.map(drop),
        };
        let node = client.node();
        require!(
            History,
            !(is_withdrawn && result.is_ok()),
            "{} has accepted key {value}",
            node.name
        );
        tolerate("permission denied", result)
    }
}

fn user(client: &Client) -> synod_client::Client {
    client.etcd_at(PORT).with_user(USER, PASSWORD)
}

#[async_trait(?Send)]
impl Workload for Rights {
    async fn prepare(&self, client: &Client) -> Attempt {
        let request =
            CreateRequest { name: KEY_SPACE.into(), port: PORT.into(), ..Default::default() };
        tolerate(NAME_IS_TAKEN, call!(client, KeySpacesClient::create_with_login, request))?;
        self.reset_root(client).await?;
        let root = self.root(client);
        let add = AuthUserAddRequest {
            name: USER.into(),
            password: PASSWORD.into(),
            ..Default::default()
        };
        tolerate("exists", call!(through root, AuthClient::user_add, add))?;
        tolerate(
            "exists",
            call!(through root, AuthClient::role_add, AuthRoleAddRequest { name: ROLE.into() }),
        )?;
        let grant = AuthUserGrantRoleRequest { user: USER.into(), role: ROLE.into() };
        call!(through root, AuthClient::user_grant_role, grant).map(drop)
    }

    fn roles(&self) -> &'static [&'static str] {
        &["administrator", "user", "user"]
    }

    async fn work(&self, role: &str, client: &Client) -> Attempt {
        if role == "user" {
            let user = user(client);
            for _ in 0..20 {
                self.try_key(client, &user, self.newest.get()).await?;
                client.succeeded().await;
            }
            return Ok(());
        }
        let result = self.grant_and_withdraw(client).await;
        if result.as_ref().is_err_and(|failure: &Failure| failure.says("authentication failed")) {
            self.reset_root(client).await?;
        }
        result
    }

    async fn check(&self, client: &Client) -> Attempt {
        let newest = self.withdrawn.borrow().last().copied().unwrap_or_default();
        self.try_key(client, &user(client), newest).await
    }
}
