//! The members: connections to them, their memory, and leadership transfer.

use std::time::{Duration, Instant};
use synod_etcd_server::proto::etcdserverpb::maintenance_client::MaintenanceClient;
use synod_etcd_server::proto::etcdserverpb::{MoveLeaderRequest, StatusRequest, StatusResponse};
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

const CONNECTIONS: usize = 6;

/// Connections to all endpoints, in turn.
pub(crate) async fn connect(endpoints: &str) -> Vec<Channel> {
    let endpoints: Vec<&str> = endpoints.split(',').collect();
    let mut channels = Vec::new();
    for number in 0..CONNECTIONS {
        let uri = format!("http://{}", endpoints[number % endpoints.len()]);
        let endpoint = Endpoint::from_shared(uri).expect("an endpoint is HOST:PORT");
        let channel = endpoint.tcp_nodelay(true).connect().await;
        channels.push(channel.expect("every endpoint can be reached"));
    }
    channels
}

/// Prints what the processes have in memory now (Linux).
pub(crate) fn print_memory(when: &str, pids: &str) {
    let resident = |pid: &str| {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
        line.split_whitespace().next()?.parse::<u64>().ok()
    };
    let members = pids.split(',').filter_map(resident);
    let megabytes: Vec<_> = members.map(|kib| (kib / 1_024).to_string()).collect();
    println!("memory   {when:18} {} MiB", megabytes.join(", "));
}

/// Has another member lead; when that was asked.
pub(crate) async fn move_leader(channels: &[Channel]) -> Result<Instant, Status> {
    let mut members = Vec::new();
    for channel in channels {
        members.push((channel, status(channel).await?));
    }
    let leads = |status: &StatusResponse| id(status) == status.leader;
    let leader = members.iter().find(|(_, status)| leads(status));
    let other = members.iter().find(|(_, status)| !leads(status));
    let (Some((leader, _)), Some((_, other))) = (leader, other) else {
        return Err(Status::unavailable("nobody leads, or there is nobody else"));
    };
    let mut leader = MaintenanceClient::new((*leader).clone());
    let asked = Instant::now();
    leader.move_leader(MoveLeaderRequest { target_id: id(other) }).await?;
    println!("another member leads after {:.0} ms", asked.elapsed().as_secs_f64() * 1_000.0);
    Ok(asked)
}

fn id(status: &StatusResponse) -> u64 {
    status.header.as_ref().map_or(0, |header| header.member_id)
}

async fn status(channel: &Channel) -> Result<StatusResponse, Status> {
    let mut client = MaintenanceClient::new(channel.clone());
    let mut request = tonic::Request::new(StatusRequest {});
    request.set_timeout(Duration::from_secs(5));
    client.status(request).await.map(tonic::Response::into_inner)
}
