//! Requests that are answered from the state of this node, or from the state between two writes.

use super::{Asked, Conversation, Node, checked, written};
use crate::answer;
use crate::hub::SharedHub;
use crate::watches::Watch;
use crate::wire::{
    AclAndStat, ChildrenAndStat, ClientName, DataAndStat, ErrorCode, MultiResponse, MultiResult,
    Request, Text, read_all,
};
use bytes::{Bytes, BytesMut};
use synod_mvcc::{KeyRange, Range, RangeEnd, ReadError, TREE_PREFIX};
use synod_znodes::{Identity, Permission, Znode, allows};

/// A znode for a request; `None` if there is none.
pub(super) struct Found {
    /// Its record and its data.
    pub(super) znode: Option<(Znode, Bytes)>,
    /// Whether the user of the connection may read it.
    pub(super) may_read: bool,
}

/// How much a request with several reads may return. Clients accept 1 MiB by default.
const MULTI_READ_BYTES_MAX: usize = 16 << 20;

type Body = Result<BytesMut, ErrorCode>;

/// The path of the only znode that a request reads, if it sets no watch: it can be read between two writes.
pub(super) fn path_of_mark(request: &Request) -> Option<&str> {
    let path = match request {
        Request::Exists(asked) | Request::GetData(asked) if !asked.watch => &asked.path,
        Request::GetAcl(asked) => &asked.path,
        _ => return None,
    };
    checked(path)
}

impl Conversation {
    /// Answers a request that changes nothing.
    pub(super) fn read<S: SharedHub>(
        &mut self,
        node: &mut Node<'_, S>,
        asked: Asked,
        request: &Request,
    ) -> Result<(), ReadError> {
        let body = self.read_body(node, request)?;
        self.conclude(node, (asked, request), node.reader.revision().0, body);
        Ok(())
    }

    fn read_body<S: SharedHub>(
        &self,
        node: &mut Node<'_, S>,
        request: &Request,
    ) -> Result<Body, ReadError> {
        match request {
            Request::Exists(asked) | Request::GetData(asked) => {
                let is_exists = matches!(request, Request::Exists(_));
                if is_exists && asked.path.0.contains(&0) {
                    return Ok(Err(ErrorCode::BadArguments));
                }
                let found = self.find(node, &asked.path, !is_exists)?;
                let body = self.describe(request, found);
                let is_watched = match body {
                    Ok(_) => true,
                    Err(error) => is_exists && error == ErrorCode::NoNode,
                };
                if asked.watch && is_watched {
                    self.watch(node, &asked.path, Watch::Data);
                }
                Ok(body)
            }
            Request::GetAcl(asked) => {
                let found = self.find(node, &asked.path, false)?;
                Ok(self.describe(request, found))
            }
            Request::GetChildren(asked) | Request::GetChildrenAndStat(asked) => {
                let found = self.children(node, &asked.path)?;
                if asked.watch && found.is_ok() {
                    self.watch(node, &asked.path, Watch::Children);
                }
                let is_short = matches!(request, Request::GetChildren(_));
                let fields = |found: ChildrenAndStat| {
                    if is_short { written(&found.children) } else { written(&found) }
                };
                Ok(found.map(fields))
            }
            Request::MultiRead(parts) => {
                let (mut results, mut bytes) = (Vec::new(), 0);
                for part in &parts.0 {
                    let result = self.read_part(node, part)?;
                    bytes += result.read_bytes();
                    if bytes > MULTI_READ_BYTES_MAX {
                        return Ok(Err(ErrorCode::SystemError));
                    }
                    results.push(result);
                }
                let refused = MultiResult::Failed(ErrorCode::NoAuth.number());
                if let Some(at) = results.iter().position(|result| *result == refused) {
                    self.report_refusal(node, request, &parts.0[at]);
                }
                Ok(Ok(written(&MultiResponse(results))))
            }
            Request::Sync(path) => Ok(Ok(written(path))),
            Request::GetEphemerals(asked) => {
                let session = self.session.as_ref().expect("requests come after the session");
                let keys = node.reader.lease_keys(session.id)?;
                let paths = keys.iter().filter_map(|key| key.strip_prefix(TREE_PREFIX));
                // As Java trims text: whatever is not above a space.
                let is_root = asked.path.0.iter().all(|byte| *byte <= b' ' || *byte == b'/');
                let paths = paths.filter(|path| is_root || path.starts_with(&asked.path.0));
                let may_read = |path: &str| node.hub.lock().may_read(self.connection, path);
                let paths = paths.filter(|path| std::str::from_utf8(path).is_ok_and(may_read));
                let paths = paths.map(|path| Text(Bytes::copy_from_slice(path)));
                Ok(Ok(written(&paths.collect::<Vec<_>>())))
            }
            Request::CountDescendants(asked) => self.count_descendants(node, &asked.path),
            Request::WhoAmI => {
                let names = self.identities.iter().filter_map(shown).collect::<Vec<_>>();
                Ok(Ok(written(&names)))
            }
            Request::Reconfig(_) => Ok(Err(ErrorCode::ReconfigDisabled)),
            request => self.of_watches(node, request),
        }
    }

    /// Finds a znode, with its data if that is wanted.
    fn find<S: SharedHub>(
        &self,
        node: &Node<'_, S>,
        path: &Text,
        with_data: bool,
    ) -> Result<Found, ReadError> {
        let Some(path) = checked(path) else { return Ok(Found { znode: None, may_read: true }) };
        let may_read = node.hub.lock().may_read(self.connection, path);
        let Some(znode) = node.reader.znode(path)? else {
            return Ok(Found { znode: None, may_read });
        };
        let data = if with_data { node.reader.znode_data(path, &znode)? } else { Bytes::new() };
        Ok(Found { znode: Some((znode, data)), may_read })
    }

    /// Answers a request for one znode.
    pub(super) fn describe(&self, request: &Request, found: Found) -> Body {
        if let (Request::GetAcl(_), true, Some((znode, _))) =
            (request, found.may_read, &found.znode)
            && allows(&znode.acl, &self.identities, Permission::Admin)
        {
            let acl = answer::acl(&znode.acl, true);
            return Ok(written(&AclAndStat { acl, stat: answer::stat(znode) }));
        }
        let (znode, data) = self.readable(found)?;
        let stat = answer::stat(&znode);
        if let Request::GetAcl(_) = request {
            return Ok(written(&AclAndStat { acl: answer::acl(&znode.acl, false), stat }));
        }
        Ok(match request {
            Request::GetData(_) => {
                written(&DataAndStat { data: znode.data_length.map(|_| data), stat })
            }
            _ => written(&stat),
        })
    }

    /// The znode, if the client may read it.
    fn readable(&self, found: Found) -> Result<(Znode, Bytes), ErrorCode> {
        let (znode, data) = match found.znode {
            _ if !found.may_read => return Err(ErrorCode::NoAuth),
            None => return Err(ErrorCode::NoNode),
            Some(znode) => znode,
        };
        let may_read = allows(&znode.acl, &self.identities, Permission::Read);
        if may_read { Ok((znode, data)) } else { Err(ErrorCode::NoAuth) }
    }

    fn children<S: SharedHub>(
        &self,
        node: &Node<'_, S>,
        path: &Text,
    ) -> Result<Result<ChildrenAndStat, ErrorCode>, ReadError> {
        let znode = match self.readable(self.find(node, path, false)?) {
            Ok((znode, _)) => znode,
            Err(error) => return Ok(Err(error)),
        };
        let names = node.reader.children(&String::from_utf8_lossy(&path.0))?;
        let children = names.iter().map(|name| name.as_str().into()).collect();
        Ok(Ok(ChildrenAndStat { children, stat: answer::stat(&znode) }))
    }

    fn read_part<S: SharedHub>(
        &self,
        node: &Node<'_, S>,
        part: &Request,
    ) -> Result<MultiResult, ReadError> {
        let result = match part {
            Request::GetData(asked) => {
                let found = self.find(node, &asked.path, true)?;
                self.describe(part, found).map(|body| {
                    let read = read_all(&body.freeze());
                    MultiResult::GetData(read.expect("it was written as that"))
                })
            }
            Request::GetChildren(asked) => {
                let found = self.children(node, &asked.path)?;
                found.map(|found| MultiResult::GetChildren(found.children))
            }
            _ => Err(ErrorCode::Unimplemented),
        };
        Ok(result.unwrap_or_else(|error| MultiResult::Failed(error.number())))
    }

    fn count_descendants<S: SharedHub>(
        &self,
        node: &Node<'_, S>,
        path: &Text,
    ) -> Result<Body, ReadError> {
        if let Err(error) = self.readable(self.find(node, path, false)?) {
            return Ok(Err(error));
        }
        let below = [TREE_PREFIX, path.0.strip_suffix(b"/").unwrap_or(&path.0)].concat();
        let [start, end] = [b"/", b"0"].map(|next| Bytes::from([&below[..], next].concat()));
        let range = KeyRange { start, end: RangeEnd::Before(end) };
        let counted = Range { count_only: true, ..Range::of(range) };
        // The root is among the keys that begin with a slash.
        let count = node.reader.range_stale(&counted)?.count - u64::from(&path.0[..] == b"/");
        Ok(Ok(written(&i32::try_from(count).unwrap_or(i32::MAX))))
    }
}

/// An identity as a client sees it: how it is recognized, and a name without a secret.
fn shown(identity: &Identity) -> Option<ClientName> {
    let (scheme, name) = match identity {
        Identity::Address(address) => ("ip", address.to_string()),
        Identity::Digest(digest) => {
            ("digest", digest.split(':').next().unwrap_or_default().to_owned())
        }
        Identity::Certificate(subject) => ("x509", subject.clone()),
        Identity::Super => return None,
    };
    Some(ClientName { scheme: scheme.into(), user: name.as_str().into() })
}
