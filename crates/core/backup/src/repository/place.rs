//! Where the objects of a folder are.

use super::link::{Link, Request};
use super::store::{Pending, Store};
use bytes::Bytes;
use std::path::PathBuf;
use std::sync::Arc;

#[derive(Clone, Debug)]
pub(super) enum Place {
    Store(Store),
    Directory(Arc<dyn Link>),
}

impl Place {
    pub(super) fn put(&self, name: &str, content: Vec<u8>) -> Pending<()> {
        match self {
            Self::Store(store) => store.put(name, content),
            Self::Directory(link) => {
                let response =
                    link.send(Request::Put { name: name.into(), content: content.into() });
                Pending::new(|| response.wait().map(drop))
            }
        }
    }

    /// Reads an object; `None` if it does not exist.
    pub(super) fn get(&self, name: &str) -> Pending<Option<Bytes>> {
        match self {
            Self::Store(store) => store.get(name),
            Self::Directory(link) => link.send(Request::Get(name.into())),
        }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        match self {
            Self::Store(store) => store.path(name),
            Self::Directory(link) => link.location().join(name),
        }
    }

    pub(super) fn store(&self) -> Option<&Store> {
        match self {
            Self::Store(store) => Some(store),
            Self::Directory(_) => None,
        }
    }
}
