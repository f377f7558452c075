//! Decides whether the certificate of a peer that dialled is that of a node. The same authority may
//! sign the certificates of clients, so its signature is not enough.
//!
//! # Invariants
//! - The node learns nothing of a hello before this check has passed.
//! - The address from which a peer connects plays no part, so NAT changes nothing.
//! - A peer's own word for its address is never enough: this node has the address already, or finds
//!   the peer there.

use crate::dial::store_at;
use crate::limits::CONFIRMATION_TIMEOUT;
use crate::transport::Shared;
use crate::{Hello, LocalPeer, Refusal};
use synod_tls::{Certificate, PeerTls, host_of};
use tokio::time::timeout;

/// What a peer has proved with its certificate.
#[derive(Debug)]
pub(crate) enum Proof {
    /// It may act as a node at any address: certificates are not checked, or its name is allowed.
    AnyHost,
    /// It may act as a node at the hosts of this certificate.
    Hosts(Certificate),
}

impl Proof {
    /// Returns whether the peer may act as a node at `address`, a URL or `host:port`.
    pub(crate) fn covers(&self, address: &str) -> bool {
        match self {
            Self::AnyHost => true,
            Self::Hosts(certificate) => certificate.is_for(host_of(address)),
        }
    }
}

/// Checks the `certificate` of the peer that sent `hello`. There is none only if this node demands none.
pub(crate) async fn check<L: LocalPeer>(
    shared: &Shared<L>,
    certificate: Option<Certificate>,
    hello: &Hello,
) -> Result<Proof, Refusal> {
    let Some(certificate) = certificate else { return Ok(Proof::AnyHost) };
    if let Some(allowed) = shared.tls.as_ref().and_then(PeerTls::allowed_names) {
        return match allowed.allows(&certificate) {
            true => Ok(Proof::AnyHost),
            false => Err(Refusal::name_not_allowed(&hello.name, &certificate, allowed)),
        };
    }
    let is_covered = |address: &&String| certificate.is_for(host_of(address));
    let known = shared.addresses_of(&hello.name);
    // A node that wants to join names its URLs in its request, where the service checks them.
    let may_ask_to_join = hello.joining && !certificate.hosts().is_empty();
    if may_ask_to_join || known.iter().any(|address| is_covered(&address)) {
        return Ok(Proof::Hosts(certificate));
    }
    let announced: Vec<&String> = hello.peer_urls.iter().filter(is_covered).collect();
    if announced.is_empty() {
        let expected = hello.peer_urls.iter().chain(&known).map(|address| host_of(address));
        return Err(Refusal::host_not_certified(&hello.name, &certificate, expected.collect()));
    }
    confirm(shared, hello, &announced).await?;
    Ok(Proof::Hosts(certificate))
}

/// Confirms that the peer is at one of `urls`, which are new to this node: it has moved or joined. A
/// client whose certificate names a host, such as `localhost`, could otherwise announce that one.
async fn confirm<L: LocalPeer>(
    shared: &Shared<L>,
    hello: &Hello,
    urls: &[&String],
) -> Result<(), Refusal> {
    let time = CONFIRMATION_TIMEOUT / u32::try_from(urls.len()).expect("a hello has few URLs");
    let mut failures = Vec::new();
    for url in urls {
        let address = url.split_once("://").map_or(url.as_str(), |(_, address)| address);
        let asking = store_at(shared, address.trim_end_matches('/'), hello.version);
        let why = match timeout(time, asking).await {
            Ok(Ok(store)) if store == hello.store => return Ok(()),
            Ok(Ok(store)) => format!("store {store} is there"),
            Ok(Err(ended)) => ended.to_string(),
            Err(_) => "no answer in time".to_owned(),
        };
        failures.push(format!("{url}: {why}"));
    }
    Err(Refusal::address_not_confirmed(&hello.name, &failures.join("; ")))
}
