//! Runs a server that answers every call with an empty message.

use super::Failed;
use super::flags::NullFlags;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use tokio::net::TcpListener;

pub(super) async fn run(flags: &NullFlags) -> Result<bool, Failed> {
    let address = flags.listen;
    let listener = TcpListener::bind(address).await;
    let listener = listener.map_err(|error| {
        Failed::usage(format!(
            "cannot serve at {address}: {error}; choose another port with --listen"
        ))
    })?;
    println!("Answering every call at {address} with an empty message; Ctrl-C stops it");
    let served = synod_bench::null::serve(listener, Arc::new(AtomicU64::new(0))).await;
    served.map_err(Failed::usage).map(|()| true)
}
