//! The system calls of a replicated put, and nothing else: the limit in `bench/compare-etcd.sh`.
//!
//!     bare follower FILE PORT
//!     bare leader FILE PORT FOLLOWER_PORT FOLLOWER_PORT
//!
//! Each member is one thread with blocking calls. The leader reads a put, sends it to both
//! followers, and appends it to its own log. It responds once its log and that of a follower are
//! synced. It serves one client at a time, with one put in flight. Nothing is parsed or applied,
//! and there are no heartbeats or commit messages.

#![forbid(unsafe_code)]

use std::error::Error;
use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::time::Duration;

/// A value of 256 bytes with its key and headers.
const PUT_BYTES: usize = 300;

// The writes are those of the log in `synod-storage`: each batch fills whole sectors, and
// overwrites zeros, so that a sync need not wait for the file system's journal.
const SECTOR_BYTES: usize = 512;
const PREALLOCATED_BYTES: u64 = 256 << 10;
const ZEROS_BYTES_MAX: u64 = 16 << 10;

/// The leader waits up to 10 s for a follower to listen.
const CONNECT_ATTEMPTS_MAX: usize = 1000;
const CONNECT_BACKOFF: Duration = Duration::from_millis(10);

type Put = [u8; PUT_BYTES];

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments[..] {
        ["follower", file, port] => follow(Log::create(file)?, port.parse()?)?,
        ["leader", file, port, first, second] => {
            let followers = [connect(first.parse()?)?, connect(second.parse()?)?];
            lead(Log::create(file)?, port.parse()?, followers)?;
        }
        _ => {
            return Err("usage: bare follower FILE PORT, or bare leader FILE PORT PORT PORT".into());
        }
    }
    Ok(())
}

fn lead(mut log: Log, port: u16, [mut first, mut second]: [TcpStream; 2]) -> io::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
    let mut second_owes_acknowledgement = false;
    loop {
        let mut client = accept(&listener)?;
        while let Some(put) = read_put(&mut client)? {
            first.write_all(&put)?;
            second.write_all(&put)?;
            log.append(&put)?;
            first.read_exact(&mut [0])?;
            client.write_all(&[0])?;
            // The quorum does not need the second follower, so it may lag by one put.
            if second_owes_acknowledgement {
                second.read_exact(&mut [0])?;
            }
            second_owes_acknowledgement = true;
        }
    }
}

fn follow(mut log: Log, port: u16) -> io::Result<()> {
    let mut leader = accept(&TcpListener::bind((Ipv4Addr::LOCALHOST, port))?)?;
    while let Some(put) = read_put(&mut leader)? {
        log.append(&put)?;
        leader.write_all(&[0])?;
    }
    Ok(())
}

/// Returns `None` once the sender has closed the connection.
fn read_put(sender: &mut TcpStream) -> io::Result<Option<Put>> {
    let mut put = [0; PUT_BYTES];
    match sender.read_exact(&mut put) {
        Ok(()) => Ok(Some(put)),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        Err(error) => Err(error),
    }
}

fn accept(listener: &TcpListener) -> io::Result<TcpStream> {
    let (stream, _) = listener.accept()?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

fn connect(port: u16) -> io::Result<TcpStream> {
    for _ in 0..CONNECT_ATTEMPTS_MAX {
        if let Ok(stream) = TcpStream::connect((Ipv4Addr::LOCALHOST, port)) {
            stream.set_nodelay(true)?;
            return Ok(stream);
        }
        std::thread::sleep(CONNECT_BACKOFF);
    }
    Err(io::Error::other(format!("no follower listens on port {port}: start it first")))
}

struct Log {
    file: File,
    /// The end of the last put, in bytes.
    end: u64,
    /// The end of the zeros after it.
    preallocated: u64,
}

impl Log {
    fn create(path: &str) -> io::Result<Self> {
        Ok(Self { file: File::create_new(path)?, end: 0, preallocated: 0 })
    }

    /// Writes a put, and syncs it.
    fn append(&mut self, put: &Put) -> io::Result<()> {
        let mut sector = [0; SECTOR_BYTES];
        sector[..PUT_BYTES].copy_from_slice(put);
        self.file.write_all_at(&sector, self.end)?;
        self.end += SECTOR_BYTES as u64;
        if self.end > self.preallocated {
            self.preallocate()?;
        }
        self.file.sync_data()
    }

    fn preallocate(&mut self) -> io::Result<()> {
        let zeros = [0; ZEROS_BYTES_MAX as usize];
        self.preallocated = self.end + PREALLOCATED_BYTES;
        let mut offset = self.end;
        while offset < self.preallocated {
            let next = (offset + 1).next_multiple_of(ZEROS_BYTES_MAX).min(self.preallocated);
            self.file.write_all_at(&zeros[..(next - offset) as usize], offset)?;
            offset = next;
        }
        Ok(())
    }
}
