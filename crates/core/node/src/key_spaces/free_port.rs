//! Checks that every member can listen on the port of a new key space. On a port that is in use, the team's clients would
//! reach another program, or the keys of the cluster.

use super::questions::Question;
use super::refused;
use crate::handle::NodeHandle;
use crate::limits::{ANSWER_TIMEOUT, MOVING_CHECK_INTERVAL, PORT_RELEASE_TIMEOUT};
use crate::members::unreadable;
use crate::roster::host_port;
use crate::tasks::Tasks;
use std::io::ErrorKind;
use synod_access::Failure;
use synod_catalog::KeySpaceRefusal;
use synod_consensus::StoreId;
use tokio::net::{TcpListener, lookup_host};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

impl NodeHandle {
    /// Refuses a port that a member advertises for something else, or cannot listen on. Of members that cannot be asked,
    /// only the advertised URLs are known.
    pub(super) async fn check_port_is_free(&self, port: u16) -> Result<(), Failure> {
        let in_use = |member| refused(KeySpaceRefusal::PortInUse(member));
        let members = self.roster().map_err(unreadable)?.members;
        let wanted: Vec<String> =
            self.urls_on(port)?.iter().map(|(_, url)| host_port(url)).collect();
        for (store, member) in &members {
            let mut urls = member.node.client_urls.iter().chain(&member.node.peer_urls);
            if urls.any(|url| wanted.contains(&host_port(url))) {
                return Err(in_use(*store));
            }
        }
        let mut asked = JoinSet::new();
        for store in members.into_keys().filter(|store| self.reaches(*store)) {
            let node = self.clone();
            asked.spawn(async move { node.finds_port_in_use(store, port).await.then_some(store) });
        }
        asked
            .results()
            .await
            .into_iter()
            .flatten()
            .min()
            .map_or(Ok(()), |member| Err(in_use(member)))
    }

    async fn finds_port_in_use(&self, member: StoreId, port: u16) -> bool {
        if member == self.store() {
            return !self.can_listen_on(port).await;
        }
        let limit = PORT_RELEASE_TIMEOUT + ANSWER_TIMEOUT / 2;
        let answer = self.ask_member(member, Question::PortIsFree(port), limit).await;
        answer.is_ok_and(|is_free| is_free[..] == [0])
    }

    /// Tries the port for a while: a deleted key space may still have it, or another node on this machine is trying it, too.
    pub(super) async fn can_listen_on(&self, port: u16) -> bool {
        let deadline = Instant::now() + PORT_RELEASE_TIMEOUT;
        while self.is_port_in_use(port).await {
            if Instant::now() >= deadline {
                return false;
            }
            sleep(MOVING_CHECK_INTERVAL).await;
        }
        true
    }

    async fn is_port_in_use(&self, port: u16) -> bool {
        for host in &self.shared.key_spaces.listen_hosts {
            // Other errors, such as an address that this machine lacks, are not about the port.
            for address in lookup_host((host.as_str(), port)).await.into_iter().flatten() {
                let error = TcpListener::bind(address).await.err().map(|error| error.kind());
                if matches!(error, Some(ErrorKind::AddrInUse | ErrorKind::PermissionDenied)) {
                    return true;
                }
            }
        }
        false
    }
}
