//! Who the client of a connection is.

use synod_backend::{Access, Credentials};
use synod_port::{Frontend, Peer};

/// The login of one connection.
pub(crate) struct Login {
    access: Access,
}

impl Login {
    pub(crate) fn new(frontend: &Frontend, peer: &Peer) -> Self {
        let credentials = Credentials { token: None, certificate: peer.certified_name.as_ref() };
        Self { access: frontend.access_control.admit(frontend.context.clone(), credentials) }
    }

    /// The client's access; `None` until it has logged in.
    pub(crate) fn access(&self) -> Option<&Access> {
        Some(&self.access).filter(|access| !access.checks_rights() || access.user().is_some())
    }
}
