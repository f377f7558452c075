//! Finds out whether an ensemble still has clients.

use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::timeout;

/// A server answers at once, or not at all.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Fails, with the reason, unless this command is the only client. `own` is the server that it is connected to.
pub(super) async fn check_no_clients(servers: &[String], own: &str) -> Result<(), String> {
    for server in servers {
        let summary = timeout(ANSWER_TIMEOUT, ask(server)).await;
        let summary = summary.map_err(|_| format!("{server} does not answer"))?;
        let summary = summary.map_err(|error| format!("{server}: {error}"))?;
        if summary.contains("not currently serving") {
            return Err(format!("{server} has no leader: wait until it has one, or leave it out"));
        }
        let Some(connections) = connections(&summary) else {
            return Err(format!(
                "{server} does not tell how many clients it has: allow `srvr` in 4lw.commands.whitelist"
            ));
        };
        // The question is a connection, too.
        let known = if server == own { 2 } else { 1 };
        if connections > known {
            let others = connections - known;
            return Err(format!("{others} other clients are connected to {server}"));
        }
    }
    Ok(())
}

async fn ask(server: &str) -> std::io::Result<String> {
    let mut socket = synod_tls::dial(server).await?;
    socket.write_all(b"srvr").await?;
    let mut answer = String::new();
    socket.read_to_string(&mut answer).await?;
    Ok(answer)
}

fn connections(summary: &str) -> Option<u64> {
    summary.lines().find_map(|line| line.strip_prefix("Connections: "))?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_tells_its_connections_or_refuses() {
        assert_eq!(connections("Received: 1\nConnections: 12\nOutstanding: 0\n"), Some(12));
        assert_eq!(connections("srvr is not executed because it is not in the whitelist.\n"), None);
    }
}
