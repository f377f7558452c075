//! Measures how many clients can log in at once, and what that does to puts, against any etcd v3 endpoints.
//!
//! `cargo run --release -p synod-etcd-server --features measure --example logins -- ENDPOINTS prepare|CONNECTIONS`
//!
//! `prepare` adds the users and enables authentication. Then restart the members, so that they remember no
//! login, and run the program again: all connections are opened and log in as fast as the members allow, as 100
//! users, every tenth with a wrong password. Four clients put keys before and meanwhile.
//!
//! Another process opens the connections, with the lowest priority: real clients do not use the members' processors.

use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use synod_etcd_server::proto::authpb::{Permission, permission::Type};
use synod_etcd_server::proto::etcdserverpb as pb;
use synod_etcd_server::proto::etcdserverpb::auth_client::AuthClient;
use synod_etcd_server::proto::etcdserverpb::kv_client::KvClient;
use tokio::process::Command;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tonic::Request;
use tonic::metadata::MetadataValue;
use tonic::transport::{Channel, Endpoint};

/// Tells the other process what to do.
const CONNECT: &str = "connect";
const USERS: usize = 100;
const PUTTERS: usize = 4;
/// The time of the puts without logins.
const BEFORE: Duration = Duration::from_secs(5);
/// Between two attempts of a client.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// When to give up.
const TIMEOUT: Duration = Duration::from_secs(60);

#[tokio::main]
async fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let urls = |endpoints: &str| -> Vec<String> {
        endpoints.split(',').map(|address| format!("http://{address}")).collect()
    };
    match arguments.as_slice() {
        [endpoints, "prepare"] => prepare(&urls(endpoints)[0]).await,
        [endpoints, connections, CONNECT] => {
            open(&urls(endpoints), connections.parse().expect("it is a number")).await;
        }
        [endpoints, connections] if connections.parse::<usize>().is_ok() => {
            measure(&urls(endpoints), &[endpoints, connections, CONNECT]).await;
        }
        _ => {
            eprintln!("usage: logins HOST:PORT[,HOST:PORT...] prepare|CONNECTIONS");
            std::process::exit(2);
        }
    }
}

async fn connect(endpoint: &str) -> Result<Channel, tonic::transport::Error> {
    Endpoint::from_shared(endpoint.to_owned())?.tcp_nodelay(true).connect().await
}

async fn prepare(endpoint: &str) {
    let channel = connect(endpoint).await.expect("the endpoint can be reached");
    let mut client = AuthClient::new(channel);
    let writer = "writer".to_owned();
    let (perm_type, key, range_end) = (Type::Write.into(), "k".into(), "l".into());
    let perm = Some(Permission { perm_type, key, range_end });
    let grant = pb::AuthRoleGrantPermissionRequest { name: writer.clone(), perm };
    client.role_add(pb::AuthRoleAddRequest { name: writer.clone() }).await.expect("it is new");
    client.role_add(pb::AuthRoleAddRequest { name: "root".into() }).await.expect("it is new");
    client.role_grant_permission(grant).await.expect("the right is granted");
    let users = (0..USERS).map(|number| (user(number), writer.clone()));
    for (name, role) in users.chain([("root".to_owned(), "root".to_owned())]) {
        let add = pb::AuthUserAddRequest {
            name: name.clone(),
            password: name.clone(),
            ..Default::default()
        };
        client.user_add(add).await.expect("the user is new");
        let grant = pb::AuthUserGrantRoleRequest { user: name, role };
        client.user_grant_role(grant).await.expect("the role is granted");
    }
    client.auth_enable(pb::AuthEnableRequest {}).await.expect("there is a root");
}

fn user(number: usize) -> String {
    format!("user-{}", number % USERS)
}

async fn log_in(channel: Channel, name: &str, password: &str) -> Result<String, tonic::Status> {
    let (name, password) = (name.to_owned(), password.to_owned());
    let request = pb::AuthenticateRequest { name, password };
    Ok(AuthClient::new(channel).authenticate(request).await?.into_inner().token)
}

/// Puts keys while another process of this program, with these arguments, logs in.
async fn measure(endpoints: &[String], arguments: &[&str]) {
    let (puts, mut putters) = (Arc::new(AtomicU64::new(0)), JoinSet::new());
    for number in 0..PUTTERS {
        let channel = connect(&endpoints[number % endpoints.len()]).await;
        let channel = channel.expect("the endpoint can be reached");
        let token = log_in(channel.clone(), &user(number), &user(number)).await;
        let token = token.expect("the password is right");
        putters.spawn(put(channel, token, Arc::clone(&puts)));
    }
    sleep(BEFORE).await;
    let before = puts.swap(0, Ordering::Relaxed) as f64 / BEFORE.as_secs_f64();

    let begun = Instant::now();
    let program = std::env::current_exe().expect("this program has a path");
    let mut other = Command::new("nice");
    other.args(["-n", "19"]).arg(program).args(arguments).stdout(Stdio::piped());
    let other = other.output().await.expect("`nice` is installed");
    let meanwhile = puts.load(Ordering::Relaxed) as f64 / begun.elapsed().as_secs_f64();
    // Members that still verify passwords may not answer for minutes.
    putters.abort_all();
    let logins = String::from_utf8_lossy(&other.stdout);
    println!("{}; {before:.0} puts/s before, {meanwhile:.0} meanwhile", logins.trim_end());
}

/// Opens this many connections, and says how many logins succeeded.
async fn open(endpoints: &[String], connections: usize) {
    let begun = Instant::now();
    let logins = (0..connections).map(|number| {
        let endpoint = endpoints[number % endpoints.len()].clone();
        tokio::spawn(async move {
            // Of each hundred other users, so that with many connections all have right and wrong ones.
            let is_wrong = (number / USERS + number) % 10 == 9;
            let password = if is_wrong { "wrong".to_owned() } else { user(number) };
            loop {
                let Ok(channel) = connect(&endpoint).await else {
                    sleep(RETRY_PAUSE).await;
                    continue;
                };
                let result = log_in(channel.clone(), &user(number), &password).await;
                match result {
                    Ok(_) => return (channel, true),
                    Err(_) if is_wrong => return (channel, false),
                    // As a client does that is told to try again.
                    Err(_) => sleep(RETRY_PAUSE).await,
                }
            }
        })
    });
    let logins: Vec<_> = logins.collect();
    let (mut open, mut right, mut last) = (Vec::new(), 0, begun);
    for login in logins {
        let left = TIMEOUT.saturating_sub(begun.elapsed());
        if let Ok(ended) = timeout(left, login).await {
            let (channel, is_right) = ended.expect("a login does not panic");
            open.push(channel);
            right += usize::from(is_right);
            last = Instant::now();
        }
    }
    let seconds = (last - begun).as_secs_f64();
    println!("{right} of {} logins in {seconds:.1} s", connections - connections / 10);
    // The rest still waits.
    std::process::exit(0);
}

async fn put(channel: Channel, token: String, puts: Arc<AtomicU64>) {
    let mut client = KvClient::new(channel);
    let token = MetadataValue::try_from(token).expect("a token is text");
    loop {
        let put = pb::PutRequest { key: "k".into(), value: "value".into(), ..Default::default() };
        let mut request = Request::new(put);
        request.metadata_mut().insert("token", token.clone());
        if client.put(request).await.is_ok() {
            puts.fetch_add(1, Ordering::Relaxed);
        }
    }
}
