//! Refused changes of members have the codes and texts of etcd.
//!
//! `ETCD=/path/to/etcd` compares another release than the installed one.

use crate::common::{POLL_INTERVAL, within_timeout};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use synod_etcd_server::proto::etcdserverpb as pb;
use synod_etcd_server::proto::etcdserverpb::cluster_client::ClusterClient;
use synod_testkit::address;
use synod_testkit::skip;
use synod_testkit::synod_binary;
use tempfile::TempDir;
use tokio::time::timeout;
use tonic::transport::{Channel, Endpoint};
use tonic::{Response, Status};

/// A change that has no answer after this time was dropped.
const DROPPED: Duration = Duration::from_secs(5);

/// What etcd 3.4 to 3.7 answer to each request.
const OF_ETCD: &str = "\
remove an unknown member: NotFound, etcdserver: member not found
promote an unknown member: NotFound, etcdserver: member not found
update an unknown member: NotFound, etcdserver: member not found
add without a URL: InvalidArgument, etcdserver: given member URLs are invalid
add `nonsense`: InvalidArgument, etcdserver: given member URLs are invalid
add `ftp://host:1`: InvalidArgument, etcdserver: given member URLs are invalid
add `http://host`: InvalidArgument, etcdserver: given member URLs are invalid
add `http://host:port`: InvalidArgument, etcdserver: given member URLs are invalid
add `http://host:1/path`: InvalidArgument, etcdserver: given member URLs are invalid
add `http://path/host:1`: InvalidArgument, etcdserver: given member URLs are invalid
add the URL of a member: FailedPrecondition, etcdserver: Peer URLs already exists
promote a voter: FailedPrecondition, etcdserver: can only promote a learner member
remove the last member: Unknown, etcdserver: re-configuration failed due to not enough started members
add a learner: done
add the URL of an unstarted learner: FailedPrecondition, etcdserver: Peer URLs already exists
add a second learner: FailedPrecondition, etcdserver: too many learner members in cluster
promote an unstarted learner: FailedPrecondition, etcdserver: can only promote a learner member which is in sync with leader
remove the last voter: Unknown, etcdserver: re-configuration failed due to not enough started members
give a learner the URL of a voter: FailedPrecondition, etcdserver: Peer URLs already exists
remove the learner: done
remove the learner again: NotFound, etcdserver: member not found
remove one of three while another is down: Unavailable, etcdserver: unhealthy cluster
add a voter to three while one is down: Unavailable, etcdserver: unhealthy cluster
";

/// Where Synod differs on purpose, as in `docs/reference/compatibility.md`.
const DIFFERENCES: [(&str, &str); 2] = [
    // There may be 32.
    ("add a second learner", "done"),
    // A new member has no vote before it has caught up, so it endangers nothing.
    ("add a voter to three while one is down", "done"),
];

#[tokio::test]
async fn refused_changes_have_the_codes_and_texts_of_etcd() {
    match etcd() {
        Some(etcd) => assert_eq!(answers_of_etcd(&etcd).await, OF_ETCD, "left: {}", etcd.display()),
        None => skip("etcd is not installed (Debian: etcd-server)"),
    }
    let expected: String = OF_ETCD.lines().map(of_synod).collect();
    assert_eq!(answers(Path::new(synod_binary())).await, expected);
}

fn etcd() -> Option<PathBuf> {
    let named = std::env::var_os("ETCD").map(PathBuf::from);
    named.or_else(|| Some("/usr/bin/etcd".into()).filter(|path: &PathBuf| path.exists()))
}

fn of_synod(line: &str) -> String {
    let (request, answer) = line.split_once(": ").unwrap();
    let differs = DIFFERENCES.iter().find(|(differing, _)| *differing == request);
    format!("{request}: {}\n", differs.map_or(answer, |(_, answer)| answer))
}

/// On a busy machine etcd 3.4 may drop any change, and never answer it. Then this begins again.
async fn answers_of_etcd(etcd: &Path) -> String {
    for _ in 0..4 {
        if let Ok(answers) = timeout(24 * DROPPED, answers(etcd)).await {
            return answers;
        }
    }
    panic!("{} keeps dropping changes", etcd.display());
}

/// Sends every request to a cluster of one member, and the last ones to a cluster of three.
async fn answers(program: &Path) -> String {
    let mut said = Said::default();
    ask_one(&Servers::start(program, 1), &mut said).await;
    ask_three(&mut Servers::start(program, 3), &mut said).await;
    said.0
}

async fn ask_one(servers: &Servers, said: &mut Said) {
    let mut cluster = servers.client(0).await;
    let voter = servers.members(&mut cluster).await.remove(0);
    let own_url = &servers.peer_urls[0];
    said.note("remove an unknown member", cluster.member_remove(remove(42)).await);
    said.note("promote an unknown member", cluster.member_promote(promote(42)).await);
    said.note("update an unknown member", cluster.member_update(update(42, "http://host:1")).await);
    said.note("add without a URL", cluster.member_add(pb::MemberAddRequest::default()).await);
    for url in [
        "nonsense",
        "ftp://host:1",
        "http://host",
        "http://host:port",
        "http://host:1/path",
        "http://path/host:1",
    ] {
        said.note(&format!("add `{url}`"), cluster.member_add(add(url, true)).await);
    }
    said.note("add the URL of a member", cluster.member_add(add(own_url, false)).await);
    said.note("promote a voter", cluster.member_promote(promote(voter.id)).await);
    said.note("remove the last member", cluster.member_remove(remove(voter.id)).await);

    let added = cluster.member_add(add("http://host:1", true)).await;
    let learner = added.as_ref().unwrap().get_ref().member.clone().unwrap().id;
    said.note("add a learner", added);
    // etcd derives ids from the URLs and the second, and would complain of an equal id first.
    let mut again = add("http://host:1", false);
    again.peer_ur_ls.push("http://host:3".to_owned());
    said.note("add the URL of an unstarted learner", cluster.member_add(again).await);
    said.note("add a second learner", cluster.member_add(add("http://host:2", true)).await);
    said.note("promote an unstarted learner", cluster.member_promote(promote(learner)).await);
    said.note("remove the last voter", cluster.member_remove(remove(voter.id)).await);
    let taken =
        servers.answer(&cluster, async |mut it| it.member_update(update(learner, own_url)).await);
    said.note("give a learner the URL of a voter", taken.await);
    for request in ["remove the learner", "remove the learner again"] {
        let removed =
            servers.answer(&cluster, async |mut it| it.member_remove(remove(learner)).await);
        said.note(request, removed.await);
    }
}

async fn ask_three(servers: &mut Servers, said: &mut Said) {
    let mut cluster = servers.client(0).await;
    let members = servers.members(&mut cluster).await;
    let running = members.iter().find(|member| member.peer_ur_ls[0] == servers.peer_urls[1]);
    let running = running.unwrap().id;
    servers.kill_last().await;
    let removed = cluster.member_remove(remove(running)).await;
    said.note("remove one of three while another is down", removed);
    let added = cluster.member_add(add("http://host:1", false)).await;
    said.note("add a voter to three while one is down", added);
}

fn add(url: &str, is_learner: bool) -> pb::MemberAddRequest {
    pb::MemberAddRequest { peer_ur_ls: vec![url.to_owned()], is_learner }
}

fn remove(id: u64) -> pb::MemberRemoveRequest {
    pb::MemberRemoveRequest { id }
}

fn promote(id: u64) -> pb::MemberPromoteRequest {
    pb::MemberPromoteRequest { id }
}

fn update(id: u64, url: &str) -> pb::MemberUpdateRequest {
    pb::MemberUpdateRequest { id, peer_ur_ls: vec![url.to_owned()] }
}

/// One line for each request.
#[derive(Default)]
struct Said(String);

impl Said {
    fn note<T>(&mut self, request: &str, answer: Result<Response<T>, Status>) {
        let answer = match answer {
            Ok(_) => "done".to_owned(),
            Err(status) => format!("{:?}, {}", status.code(), status.message()),
        };
        self.0 += &format!("{request}: {answer}\n");
    }
}

/// The members of a cluster. They end with this value.
struct Servers {
    processes: Vec<Child>,
    client_urls: Vec<String>,
    peer_urls: Vec<String>,
    directory: TempDir,
    /// etcd 3.4 drops a change that comes before it has finished the last one, and never answers it.
    may_drop: bool,
}

impl Servers {
    /// Starts `etcd`, or `synod etcd`, with the same flags.
    fn start(program: &Path, count: usize) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let url = |_| format!("http://{}", address::free());
        let client_urls: Vec<String> = (0..count).map(url).collect();
        let peer_urls: Vec<String> = (0..count).map(url).collect();
        let listed = peer_urls.iter().enumerate().map(|(number, url)| format!("n{number}={url}"));
        let initial_cluster = listed.collect::<Vec<_>>().join(",");
        let start = |number: usize| {
            let mut command = Command::new(program);
            if program == Path::new(synod_binary()) {
                command.arg("etcd");
            }
            let (client, peer) = (&client_urls[number], &peer_urls[number]);
            command.arg("--name").arg(format!("n{number}"));
            command.arg("--data-dir").arg(directory.path().join(number.to_string()));
            command.args(["--listen-client-urls", client, "--advertise-client-urls", client]);
            command.args(["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]);
            command.args(["--initial-cluster", &initial_cluster]);
            let log = File::create(directory.path().join(format!("{number}.log"))).unwrap();
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).env_clear();
            address::starting(|| command.spawn()).unwrap()
        };
        let processes = (0..count).map(start).collect();
        let may_drop = program != Path::new(synod_binary());
        Self { processes, client_urls, peer_urls, directory, may_drop }
    }

    /// The answer to a change, which is repeated if the server may have dropped it.
    async fn answer<T>(
        &self,
        cluster: &ClusterClient<Channel>,
        change: impl AsyncFn(ClusterClient<Channel>) -> T,
    ) -> T {
        let answering = async {
            loop {
                match timeout(DROPPED, change(cluster.clone())).await {
                    Ok(answer) => return answer,
                    Err(_) => assert!(self.may_drop, "a change was not answered"),
                }
            }
        };
        within_timeout("for an answer", answering).await
    }

    async fn client(&self, number: usize) -> ClusterClient<Channel> {
        let endpoint = Endpoint::from_shared(self.client_urls[number].clone()).unwrap();
        let connecting = async {
            loop {
                match endpoint.connect().await {
                    Ok(channel) => return ClusterClient::new(channel),
                    Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
                }
            }
        };
        within_timeout("for a server", connecting).await
    }

    /// The members, once all have announced themselves: then a majority serves.
    async fn members(&self, cluster: &mut ClusterClient<Channel>) -> Vec<pb::Member> {
        let asking = async {
            loop {
                let list = cluster.member_list(pb::MemberListRequest { linearizable: true }).await;
                if let Ok(list) = list {
                    let members = list.into_inner().members;
                    if members.iter().all(|member| !member.client_ur_ls.is_empty()) {
                        return members;
                    }
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        within_timeout("for the members", asking).await
    }

    /// Kills the last server, and waits until the first one has noticed.
    async fn kill_last(&mut self) {
        let log = self.directory.path().join("0.log");
        let before = fs::read_to_string(&log).unwrap().len();
        let mut last = self.processes.pop().unwrap();
        last.kill().unwrap();
        last.wait().unwrap();
        let (_, address) = self.peer_urls.last().unwrap().split_once("://").unwrap();
        let noticing = async {
            while !fs::read_to_string(&log).unwrap()[before..].contains(address) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        within_timeout("for the end of a connection", noticing).await;
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        for process in &mut self.processes {
            // It may have ended by itself; either way it is gone afterwards.
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}
