//! Runs a server for one input, on a node that no earlier input has changed.

use std::cell::Cell;
use std::time::Duration;
use synod_access::{AccessControl, Backend, Context};
use synod_test_node::TestNode;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Builder;

/// How long a client waits. Some requests, such as one for a held lock, rightly get no response.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(250);

thread_local! {
    /// A start takes far longer than an input, and most inputs write nothing.
    static UNCHANGED: Cell<Option<TestNode>> = const { Cell::new(None) };
}

/// Connects `client` to `server`. Returns its result; `false` if it is still waiting.
///
/// The server's tasks run on this thread. The runtime catches their panics, so the caller must
/// notice these in its panic hook, as libFuzzer does.
pub(crate) fn exchange(
    server: impl AsyncFnOnce(TcpListener, AccessControl),
    client: impl AsyncFnOnce(TcpStream) -> Option<bool>,
) -> bool {
    let node = UNCHANGED.take().unwrap_or_else(TestNode::start);
    let before = progress(&node);
    let is_accepted = Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        socket.set_nodelay(true).unwrap();
        // A reset leaves no port in TIME_WAIT, of which a long run would need too many.
        socket.set_zero_linger().unwrap();
        tokio::select! {
            biased;
            () = server(listener, node.access_control()) => panic!("the input has stopped the server"),
            ended = tokio::time::timeout(RESPONSE_TIMEOUT, client(socket)) => ended == Ok(Some(true)),
        }
    });
    if progress(&node) == before {
        UNCHANGED.set(Some(node));
    }
    is_accepted
}

/// The proposals that wait, and the end of each group's log.
fn progress(node: &TestNode) -> (u64, Vec<u64>) {
    let pending = node.metrics(&TestNode::CONTEXT).proposals_pending;
    let committed = |group| node.status(&Context::new(group)).committed_index;
    (pending, node.host().groups().into_iter().map(committed).collect())
}
