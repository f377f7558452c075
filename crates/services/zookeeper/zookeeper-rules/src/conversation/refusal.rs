//! Reports requests that were refused for lack of a right, by the user's roles or by an ACL.

use super::{Conversation, Node};
use crate::hub::SharedHub;
use crate::wire::{Request, Text};

/// So many paths of a multi are named. It may have tens of thousands.
const PATHS_MAX: usize = 8;

impl Conversation {
    /// Reports a refusal, before the client gets it. `part` is the request itself, or the part of a multi that failed.
    pub(super) fn report_refusal<S: SharedHub>(
        &self,
        node: &Node<'_, S>,
        request: &Request,
        part: &Request,
    ) {
        node.hub.lock().refused(self.connection, request.operation(), &resource(part));
    }
}

/// What a request is about. It names no data and no password.
fn resource(request: &Request) -> String {
    let named = |name, text: &Text| format!("{name}={}", String::from_utf8_lossy(&text.0));
    match request {
        Request::Create(it) | Request::CreateAndStat(it) | Request::CreateContainer(it) => {
            named("path", &it.path)
        }
        Request::CreateTtl(it) => named("path", &it.create.path),
        Request::Delete(it) | Request::Check(it) => named("path", &it.path),
        Request::Exists(it)
        | Request::GetData(it)
        | Request::GetChildren(it)
        | Request::GetChildrenAndStat(it) => named("path", &it.path),
        Request::SetData(it) => named("path", &it.path),
        Request::SetAcl(it) => named("path", &it.path),
        Request::GetAcl(it)
        | Request::Sync(it)
        | Request::GetEphemerals(it)
        | Request::CountDescendants(it) => named("path", &it.path),
        Request::CheckWatches(it) | Request::RemoveWatches(it) => named("path", &it.path),
        Request::AddWatch(it) => named("path", &it.path),
        Request::Multi(parts) | Request::MultiRead(parts) => {
            parts.0.iter().take(PATHS_MAX).map(resource).collect::<Vec<_>>().join(" ")
        }
        Request::Auth(it) => named("scheme", &it.scheme),
        Request::Sasl(_) => "scheme=sasl".to_owned(),
        Request::Reconfig(_)
        | Request::SetWatches(_)
        | Request::SetWatchesAndPersistent(..)
        | Request::Ping
        | Request::WhoAmI
        | Request::Close => String::new(),
    }
}
