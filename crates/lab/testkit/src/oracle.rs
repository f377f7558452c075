//! A real etcd on loopback, where it is installed.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};
use tempfile::TempDir;

/// Whether `program` is installed. If not, the test [fails or is skipped](crate::skip).
pub fn installed(program: &str) -> bool {
    let found = Path::new("/usr/bin").join(program).exists();
    if !found {
        crate::skip(&format!(
            "/usr/bin/{program} is missing (Debian: etcd-server, etcd-client, python3)"
        ));
    }
    found
}

/// A running etcd of one member. It is killed with this value.
pub struct Oracle {
    process: Child,
    /// Goes after the process.
    data: Option<TempDir>,
    /// The client URL.
    pub endpoint: String,
}

impl Oracle {
    /// Starts it. It may not answer yet: connect with retries.
    pub fn start() -> Self {
        Self::start_program(Path::new("/usr/bin/etcd"))
    }

    /// The same with any program that understands etcd's command line.
    pub fn start_program(program: &Path) -> Self {
        let data = directory();
        let path = data.path().to_owned();
        Self::start_in(program, data, &path)
    }

    /// The same with a data directory that may exist, anywhere in `data`.
    pub fn start_in(program: &Path, data: TempDir, path: &Path) -> Self {
        let mut etcd = Self::start_with(program, path, &[]);
        etcd.data = Some(data);
        etcd
    }

    /// The same with a data directory that stays, and further flags.
    pub fn start_with(program: &Path, path: &Path, flags: &[&str]) -> Self {
        let [client, peer] = free_addresses().map(|at| format!("http://{at}"));
        let process = Command::new(program)
            .args(["--data-dir", path.to_str().unwrap()])
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
            .args(["--initial-cluster", &format!("default={peer}")])
            .args(flags)
            .env_clear()
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("etcd is installed");
        Self { process, data: None, endpoint: client }
    }
}

impl Drop for Oracle {
    fn drop(&mut self) {
        // It may have ended by itself; either way it is gone afterwards.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// In memory if possible: what it says is compared, not what it survives.
fn directory() -> TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

/// Free addresses on a host of their own: nothing else can take such a port before etcd does, neither another etcd nor a
/// client that tries early enough and often enough, and would otherwise connect to itself.
fn free_addresses() -> [SocketAddr; 2] {
    static GIVEN: AtomicU8 = AtomicU8::new(0);
    let [low, high, ..] = std::process::id().to_le_bytes();
    let number = GIVEN.fetch_add(1, Ordering::Relaxed);
    let host = Ipv4Addr::new(127, 192 + high % 32, low, number);
    let listeners = [(); 2].map(|()| TcpListener::bind((host, 0)).unwrap());
    listeners.map(|listener| listener.local_addr().unwrap())
}
