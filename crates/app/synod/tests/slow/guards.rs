//! Locks of `synod-client` on three real nodes whose leader is killed.

#![allow(clippy::unwrap_used, reason = "in a test an error is a failure")]

use crate::common::cluster::{Cluster, PROTOCOLS};
use crate::common::within_timeout;
use std::time::Duration;
use synod_client::{
    Check, Client, End, Error, Hold, Loss, Options, Session, SessionOptions, State,
};

/// A loaded machine may take its time.
fn options() -> Options {
    Options { timeout: Duration::from_secs(60), ..Options::default() }
}

async fn session(client: &Client, ttl_seconds: i64, grace: Duration) -> Session {
    let options = SessionOptions { ttl_seconds, grace, ..SessionOptions::default() };
    let opening = async {
        loop {
            match client.session(options.clone()).await {
                Ok(session) => return session,
                Err(Error::Unavailable(_) | Error::Unknown(_)) => {}
                Err(error) => panic!("{error}"),
            }
        }
    };
    within_timeout("for a session", opening).await
}

/// Leases, guards and waiting claims survive the loss of the leader. Without a majority, the holder
/// loses its guard by its own clock.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_guard_outlives_the_leader_and_not_the_majority() {
    for protocol in PROTOCOLS {
        let mut cluster = Cluster::start(protocol);
        let client = Client::connect(cluster.endpoints(), options()).unwrap();
        let minute = Duration::from_secs(60);
        let holder = session(&client, 60, minute).await;
        let guard = holder.lock("l").acquire().await.unwrap();
        let waiter = session(&client, 60, minute).await;
        let waiting = tokio::spawn(waiter.lock("l").acquire());
        let leader = cluster.leader().await;
        cluster.nodes[leader].kill();
        // An answer of the next leader; everything before it was decided by then.
        let answered = async { while client.check(guard.sequencer()).await != Ok(Check::Valid) {} };
        within_timeout("for the next leader", answered).await;
        assert_eq!(guard.state(), Hold::Held);
        assert!(!waiting.is_finished());
        guard.release().await.unwrap();
        let guard = within_timeout("for the lock", waiting).await.unwrap().unwrap();
        assert_eq!(client.check(guard.sequencer()).await.unwrap(), Check::Valid);
        assert_eq!(waiter.state(), State::Safe);

        let short = session(&client, 6, Duration::from_millis(500)).await;
        let lost = short.lock("other").acquire().await.unwrap();
        cluster.nodes[(leader + 1) % 3].kill();
        let loss = within_timeout("for the loss", lost.lost()).await;
        assert_eq!(loss, Loss::Session(End::GraceOver));
        assert_eq!(lost.state(), Hold::Lost(loss));
        assert_ne!(guard.state(), Hold::Lost(loss), "a longer session lives on");
    }
}
