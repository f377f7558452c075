//! Gives a new key space its own `root`. In a cluster without client certificates, nothing else keeps strangers out of it.

use crate::user::add_with_role;
use synod_api::etcdserverpb::auth_client::AuthClient;
use synod_api::etcdserverpb::{AuthEnableRequest, AuthUserListRequest};
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::credentials::{UserFlags, generate_password};
use synod_cli::problem::Problem;
use synod_client::{Call, Kind};

const ROOT: &str = "root";

/// Enables authentication in the key space at these URLs. Returns the password of its `root`.
pub(super) async fn secure(urls: &[String], global: &Global) -> Result<String, Problem> {
    let global = Global { endpoints: urls.to_vec(), user: UserFlags::default(), ..global.clone() };
    let (open, password) = (Cluster::new(&global)?, generate_password()?);
    add_with_role(&open, ROOT, &password).await?;
    send!(open, Once, AuthClient.auth_enable(AuthEnableRequest {}))?;
    let list = |call: Call| async move {
        AuthClient::new(call.user_channel()).user_list(AuthUserListRequest {}).await
    };
    let as_root = synod_cli::connection::connect(&global)?.with_user(ROOT, &password);
    if as_root.call(Kind::Read, list).await?.users != [ROOT] {
        return Err(Problem::Refused("somebody else has added a user meanwhile".into()));
    }
    Ok(password)
}
