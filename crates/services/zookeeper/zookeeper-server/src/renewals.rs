//! Renews the sessions of all connections, many with one request, and closes the connections that must end.

use crate::line::Line;
use crate::node::{Node, go_on_after};
use std::sync::Arc;
use std::time::Duration;
use synod_access::Failure;
use tokio::time::sleep;

/// How often all sessions are looked at. A fraction of the shortest timeout, and of the margin of a session's lease.
const LOOK_INTERVAL: Duration = Duration::from_millis(250);
/// The pause after each request. Pings that arrive meanwhile share the next one, which costs as much for thousands of
/// sessions as for one. Nobody notices a ping that takes so long.
const PAUSE: Duration = Duration::from_millis(50);
/// The pause if another request than a ping waits. Each renewal locks the hub to look at all connections.
const PAUSE_MIN: Duration = Duration::from_millis(1);

/// Closes connections whose sessions may have ended, whose node has no leader, or whose logins are outdated. Runs until
/// the node stops.
pub(crate) async fn close_overdue(node: Arc<Node>) -> Result<(), Failure> {
    let mut accounts_version = node.access.accounts_version();
    loop {
        node.is_serving();
        {
            let (mut hub, now) = (node.hub(), node.now());
            hub.close_overdue(now);
            hub.close_leaderless(now, &node.options.get());
            let newest = node.access.accounts_version();
            if std::mem::replace(&mut accounts_version, newest) != newest {
                hub.outlets().for_each(Line::close_if_outdated);
            }
        }
        sleep(LOOK_INTERVAL).await;
    }
}

/// Runs until the node stops.
pub(crate) async fn renew_all(node: Arc<Node>) -> Result<(), Failure> {
    let mut is_urgent = false;
    loop {
        if !std::mem::take(&mut is_urgent) {
            tokio::select! {
                () = node.waiting_pings.notified() => {}
                () = node.waiting_requests.notified() => {}
                () = sleep(LOOK_INTERVAL) => {}
            }
        }
        let began = node.now();
        let sessions = node.hub().sessions_to_renew();
        if sessions.is_empty() {
            continue;
        }
        match node.access.renew_all(sessions).await {
            Ok(renewals) => node.hub().renewed(began, &renewals),
            Err(failure) => {
                go_on_after(failure).await?;
                node.waiting_pings.notify_one();
            }
        }
        sleep(PAUSE_MIN).await;
        tokio::select! {
            () = node.waiting_requests.notified() => is_urgent = true,
            () = sleep(PAUSE) => {}
        }
    }
}
