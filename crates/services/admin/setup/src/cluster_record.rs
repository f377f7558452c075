//! The CAs and shared settings of a cluster, and the steps of a rotation.
//!
//! 1. An operator begins the rotation. Both ports get a `next` CA, which is trusted but does not sign.
//! 2. Once all members have applied that, the next CA for peers signs. The old one is `previous`, and still trusted.
//! 3. Once all members have applied that, the previous CA is dropped.
//! 4. The operator finishes the rotation when the clients trust their next CA. It then replaces the old one.

use crate::{Authority, Error, NameConstraints, Port};
use serde::{Deserialize, Serialize};

/// What all members share. Times are in seconds since 1970.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClusterRecord {
    /// Counts the changes of the CAs.
    pub(crate) version: u64,
    clients: Authority,
    next_clients: Option<Authority>,
    peers: Authority,
    next_peers: Option<Authority>,
    previous_peers: Option<Authority>,
    /// For the configuration file of each new member, as `KEY=VALUE`.
    pub settings: Vec<String>,
}

impl ClusterRecord {
    /// Creates the CAs of a new cluster.
    ///
    /// # Errors
    /// The system has no random numbers.
    pub fn generate(
        names: NameConstraints,
        settings: Vec<String>,
        now: u64,
    ) -> Result<Self, Error> {
        Ok(Self {
            version: 1,
            clients: Authority::generate(Port::Clients, names, now)?,
            next_clients: None,
            peers: peer_authority(now)?,
            next_peers: None,
            previous_peers: None,
            settings,
        })
    }

    /// Reads the value of [`crate::CLUSTER_KEY`].
    ///
    /// # Errors
    /// It is damaged. The text quotes nothing of it.
    pub fn decode(value: &[u8]) -> Result<Self, Error> {
        serde_json::from_slice(value).map_err(|error| {
            Error::Refused(format!("the record of the CAs is damaged at byte {}", error.column()))
        })
    }

    /// The record of a restored cluster. Clients keep their CA, and a new one for peers keeps the old members out.
    ///
    /// # Errors
    /// The system has no random numbers.
    pub fn restored(self, now: u64) -> Result<Self, Error> {
        Ok(Self { peers: peer_authority(now)?, next_peers: None, previous_peers: None, ..self })
    }

    /// The CA that signs the certificates of a port.
    #[must_use]
    pub fn signing(&self, port: Port) -> &Authority {
        match port {
            Port::Clients => &self.clients,
            Port::Peers => &self.peers,
        }
    }

    /// Every CA with its state: `signing`, `next` or `previous`.
    pub fn authorities(&self) -> impl Iterator<Item = (&'static str, &Authority)> {
        let all = [
            ("signing", Some(&self.clients)),
            ("next", self.next_clients.as_ref()),
            ("signing", Some(&self.peers)),
            ("next", self.next_peers.as_ref()),
            ("previous", self.previous_peers.as_ref()),
        ];
        all.into_iter().filter_map(|(state, authority)| Some((state, authority?)))
    }

    /// The certificates of the CAs to trust on a port, as PEM.
    #[must_use]
    pub fn trusted(&self, port: Port) -> Vec<String> {
        let of_port = self.authorities().filter(|(_, it)| it.port == port);
        of_port.map(|(_, it)| it.certificate.clone()).collect()
    }

    /// The name constraints that rule out a member at `host`, now or after the rotation.
    #[must_use]
    pub fn constraints_against(&self, host: &str) -> Option<&NameConstraints> {
        self.authorities().map(|(_, it)| &it.names).find(|names| !names.permits(host))
    }

    /// Whether a rotation has steps left.
    #[must_use]
    pub fn is_rotating(&self) -> bool {
        self.next_clients.is_some() || self.is_rotating_peers()
    }

    fn is_rotating_peers(&self) -> bool {
        self.next_peers.is_some() || self.previous_peers.is_some()
    }

    /// Step 1. Without `names`, the CA for clients keeps its constraints.
    ///
    /// # Errors
    /// Another rotation is unfinished, whose CA clients may have been given.
    pub fn begin_rotation(
        &mut self,
        names: Option<NameConstraints>,
        now: u64,
    ) -> Result<(), Error> {
        if self.next_clients.is_some() {
            return Err(Error::refused(
                "a rotation has begun already: give clients the output of `synod ca export`, and run \
                 `synod ca rotate --finish`",
            ));
        }
        let names = names.unwrap_or_else(|| self.clients.names.clone());
        self.next_clients = Some(Authority::generate(Port::Clients, names, now)?);
        self.next_peers = Some(peer_authority(now)?);
        self.version += 1;
        Ok(())
    }

    /// Steps 2 and 3. All members must have applied this record.
    pub fn advance_peers(&mut self) {
        if self.is_rotating_peers() {
            let next = self.next_peers.take();
            self.previous_peers = next.map(|next| std::mem::replace(&mut self.peers, next));
            self.version += 1;
        }
    }

    /// Step 4.
    ///
    /// # Errors
    /// No rotation has begun.
    pub fn finish_rotation(&mut self) -> Result<(), Error> {
        let none =
            || Error::refused("there is no rotation to finish: `synod ca rotate` begins one");
        self.clients = self.next_clients.take().ok_or_else(none)?;
        self.version += 1;
        Ok(())
    }
}

/// Only members trust it, so it needs no constraints.
fn peer_authority(now: u64) -> Result<Authority, Error> {
    Authority::generate(Port::Peers, NameConstraints::default(), now)
}
