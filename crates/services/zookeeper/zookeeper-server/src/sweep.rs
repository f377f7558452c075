//! Deletes empty containers and expired znodes, while this node leads.

use crate::node::{Node, go_on_after};
use std::sync::Arc;
use synod_access::Failure;
use synod_mvcc::Command;
use synod_zookeeper_rules::Sweeper;

/// So many znodes are deleted by one log entry. With the longest paths, they still fit into one.
const ENTRY_MAX: usize = 50;
const _: () = assert!(ENTRY_MAX * synod_znodes::path::BYTES_MAX < 2 << 20);

/// Runs until the node stops.
pub(crate) async fn sweep(node: Arc<Node>) -> Result<(), Failure> {
    let mut sweeper = Sweeper::default();
    loop {
        tokio::time::sleep(node.options.get().sweep_interval).await;
        if node.access.leadership().leader != Some(node.access.identity().member_id) {
            // The next leader begins anew.
            sweeper = Sweeper::default();
            continue;
        }
        let znodes = match node.access.state() {
            Ok(reader) => reader.swept_znodes(),
            Err(failure) => {
                go_on_after(failure).await?;
                continue;
            }
        };
        let znodes = znodes.map_err(|fatal| Failure::Fatal(fatal.to_string()))?;
        for over in sweeper.look(node.now(), znodes).chunks(ENTRY_MAX) {
            if let Err(failure) = node.access.propose(&Command::SweepTree(over.to_vec())).await {
                go_on_after(failure).await?;
            }
        }
    }
}
