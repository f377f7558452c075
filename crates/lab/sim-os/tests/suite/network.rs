//! TCP between two machines.

use crate::for_seeds;
use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::thread::{self, sleep};
use std::time::Duration;
use synod_sim_os::{Link, Machine, PowerLoss, Process, elapsed};

const SECOND: Duration = Duration::from_secs(1);
const ADDRESS: &str = "server:7";

/// Starts a server on tokio that returns what it receives.
fn echo(server: Machine) -> Process<()> {
    let process = server.spawn(|| {
        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let listener = tokio::net::TcpListener::bind("0.0.0.0:7").await.unwrap();
            while let Ok((socket, _)) = listener.accept().await {
                let (mut reader, mut writer) = socket.into_split();
                tokio::spawn(async move { tokio::io::copy(&mut reader, &mut writer).await });
            }
        });
    });
    sleep(SECOND);
    process
}

fn exchange(socket: &mut TcpStream) -> Result<u8, ErrorKind> {
    let mut byte = [0];
    let exchanged = socket.write_all(&[1]).and_then(|()| socket.read_exact(&mut byte));
    exchanged.map(|()| byte[0]).map_err(|error| error.kind())
}

#[test]
fn many_windows_of_bytes_arrive_in_order() {
    for_seeds(|server| {
        echo(server);
        let sent = Vec::from_iter((0..1_000_000u32).flat_map(u32::to_le_bytes));
        let (mut socket, mut received) = (&TcpStream::connect(ADDRESS).unwrap(), Vec::new());
        thread::scope(|scope| {
            let (mut writer, sent) = (socket, &sent);
            scope.spawn(move || {
                writer.write_all(sent).unwrap();
                writer.shutdown(Shutdown::Write).unwrap();
            });
            socket.read_to_end(&mut received).unwrap();
        });
        assert!(received == sent);
    });
}

#[test]
fn a_cut_link_delays_bytes_until_a_retransmission_after_its_repair() {
    for_seeds(|server| {
        echo(server);
        let (own, mut socket) = (Machine::current(), TcpStream::connect(ADDRESS).unwrap());
        server.set_link(own, Link { is_cut: true, ..Link::default() });
        thread::spawn(move || {
            sleep(10 * SECOND);
            server.set_link(own, Link::default());
        });
        let begun = elapsed();
        assert_eq!(exchange(&mut socket), Ok(1));
        assert_eq!((elapsed() - begun).as_secs(), 12, "200 ms, doubled six times");
    });
}

#[test]
fn the_connections_of_a_link_share_its_rate() {
    for_seeds(|server| {
        echo(server);
        let mut socket = TcpStream::connect(ADDRESS).unwrap();
        let link = Link { bytes_per_second: Some(1000), ..Link::default() };
        Machine::current().set_link(server, link);
        let (mut other, begun) = (TcpStream::connect(ADDRESS).unwrap(), elapsed());
        other.write_all(&[0; 5000]).unwrap();
        assert_eq!(exchange(&mut socket), Ok(1));
        assert_eq!((elapsed() - begun).as_secs(), 5);
    });
}

#[test]
fn a_killed_process_closes_its_connections_and_refuses_new_ones() {
    for_seeds(|server| {
        let process = echo(server);
        let mut socket = TcpStream::connect(ADDRESS).unwrap();
        assert_eq!(exchange(&mut socket), Ok(1));
        process.kill();
        assert_eq!(socket.read(&mut [0]).unwrap(), 0);
        assert_eq!(TcpStream::connect(ADDRESS).unwrap_err().kind(), ErrorKind::ConnectionRefused);
    });
}

#[test]
fn a_machine_without_power_is_silent_and_resets_old_connections_once_it_is_back() {
    for_seeds(|server| {
        echo(server);
        let mut socket = TcpStream::connect(ADDRESS).unwrap();
        server.cut_power(PowerLoss::All);
        assert_eq!(TcpStream::connect(ADDRESS).unwrap_err().kind(), ErrorKind::TimedOut);
        echo(server);
        assert_eq!(exchange(&mut socket), Err(ErrorKind::ConnectionReset));
    });
}

#[test]
fn the_faults_of_a_connection_spare_the_others() {
    for_seeds(|server| {
        echo(server);
        let mut sockets = [(); 5].map(|()| TcpStream::connect(ADDRESS).unwrap());
        let connections = Machine::current().connections();
        connections[0].hold_incoming(5 * SECOND);
        connections[1].corrupt();
        connections[2].reset();
        connections[3].forget();
        let begun = elapsed();
        assert_eq!((exchange(&mut sockets[0]), (elapsed() - begun).as_secs()), (Ok(1), 5));
        assert_ne!(exchange(&mut sockets[1]).unwrap(), 1);
        assert_eq!(exchange(&mut sockets[2]), Err(ErrorKind::ConnectionReset));
        assert_eq!(exchange(&mut sockets[3]), Err(ErrorKind::TimedOut));
        assert_eq!(exchange(&mut sockets[4]), Ok(1));
    });
}
