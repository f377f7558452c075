//! Starts, watches, extends and stops a development cluster.

use super::directory::Directory;
use super::nodes::{
    Event, NodePlan, RunningNode, avoid_taken_ports, check_ports, join_arguments, plan,
    start_arguments, stop_all,
};
use super::{DevFlags, Failed, s3, text, tls};
use std::process::ExitStatus;
use std::time::{Duration, Instant};
use synod_cli::Global;
use synod_cli::credentials::UserFlags;
use synod_cli::exit::Exit;
use synod_cli::logging::print_line;
use synod_cli::output::Format;
use synod_cli::signals::StopRequests;
use synod_cli::tls::TlsFlags;
use synod_client_commands::member::managed;
use synod_declaration::Declaration;
use synod_server::has_cluster;
use synod_tls::Identity;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// Time limit for the start of all nodes, and for the addition of each new one.
const READY_TIMEOUT: Duration = Duration::from_secs(60);

/// Time limit for files to become available once all nodes serve: several attempts to raise the cluster's version, which
/// fail as long as a member is missing.
const FILES_TIMEOUT: Duration = Duration::from_secs(20);

/// Time limit for a request to the cluster.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Number of queued events of all nodes. A node that writes more log lines blocks.
const QUEUED_EVENTS_MAX: usize = 256;

/// A running development cluster.
struct Cluster {
    directory: Directory,
    identity: Option<Identity>,
    flags: DevFlags,
    /// Adds members, if the cluster has users.
    user: UserFlags,
    /// Whether nodes without data join the cluster, instead of founding it.
    is_founded: bool,
    plans: Vec<NodePlan>,
    /// For each node, the command that starts it again.
    restarts: Vec<String>,
    nodes: Vec<RunningNode>,
    sender: mpsc::Sender<Event>,
    events: mpsc::Receiver<Event>,
}

/// How a node's process ended.
type End = std::io::Result<ExitStatus>;

/// Runs a cluster until it is asked to stop.
pub(super) async fn run(flags: DevFlags, user: UserFlags) -> Result<(), Failed> {
    let mut requests = StopRequests::listen(false)
        .map_err(|error| Failed::new(Exit::Other, format!("signals: {error}")))?;
    let begun = Instant::now();
    // Before --fresh deletes anything.
    let declaration = flags.apply.as_deref().map(Declaration::read).transpose();
    let declaration =
        declaration.map_err(|text| Failed::new(Exit::CannotStart, format!("--apply: {text}")))?;
    let directory = Directory::open(&flags)?;
    let mut plans = plan(&directory.root, directory.settings.nodes(), flags.base_port)?;
    let mut new = plan(&directory.root, directory.new_nodes(), flags.base_port)?;
    check_ports(plans.iter().chain(&new))?;
    avoid_taken_ports(plans.iter_mut().chain(&mut new));
    plans.iter_mut().chain(&mut new).for_each(|plan| flags.kafka.replace_default_port(plan));
    let identity = flags.auto_tls.then(|| tls::ensure_certificate(&directory.root)).transpose()?;
    let mut cluster = Cluster::start(directory, plans, identity, flags, user)?;
    let up = tokio::select! {
        up = cluster.come_up(new) => up,
        () = requests.next() => {
            cluster.stop().await;
            return Ok(());
        }
    };
    if let Err(failed) = up {
        cluster.stop().await;
        return Err(failed);
    }
    print!("{}", cluster.welcome(begun.elapsed(), declaration.as_ref()));
    let ended = tokio::select! {
        failed = cluster.watch() => Err(failed),
        () = requests.next() => Ok(()),
    };
    print_line(format_args!("stopping"));
    let second = tokio::select! {
        () = cluster.stop() => false,
        () = requests.next() => true,
    };
    if second {
        cluster.nodes.iter_mut().for_each(RunningNode::kill);
    }
    print_line(format_args!("stopped; the data stays in {}", cluster.directory.root.display()));
    ended
}

/// Returns the program's name as the user typed it.
fn program() -> String {
    std::env::args().next().unwrap_or_else(|| "synod".to_owned())
}

fn is_refused(end: &End) -> bool {
    let code = end.as_ref().ok().and_then(ExitStatus::code);
    code == Some(i32::from(Exit::Refused.code()))
}

impl Cluster {
    /// Starts the nodes that are members.
    fn start(
        directory: Directory,
        plans: Vec<NodePlan>,
        identity: Option<Identity>,
        flags: DevFlags,
        user: UserFlags,
    ) -> Result<Self, Failed> {
        let (sender, events) = mpsc::channel(QUEUED_EVENTS_MAX);
        let mut cluster = Self {
            directory,
            identity,
            flags,
            user,
            is_founded: plans.iter().any(|plan| has_cluster(&plan.data)),
            plans,
            restarts: Vec::new(),
            nodes: Vec::new(),
            sender,
            events,
        };
        (0..cluster.plans.len()).try_for_each(|index| cluster.start_node(index))?;
        Ok(cluster)
    }

    fn start_node(&mut self, index: usize) -> Result<(), Failed> {
        let consensus = self.directory.settings.consensus;
        let mut arguments = start_arguments(&self.plans[index], &self.plans, consensus);
        if self.is_founded {
            arguments.push("--initial-cluster-state=existing".to_owned());
        }
        self.start_with(index, arguments)
    }

    fn start_with(&mut self, index: usize, mut arguments: Vec<String>) -> Result<(), Failed> {
        arguments.extend(self.flags.kafka.arguments(self.plans[index].number));
        if let Some(identity) = &self.identity {
            arguments = tls::with_tls(&arguments, identity);
        }
        arguments.extend(self.flags.node_arguments());
        self.restarts.push(format!("{} {}", program(), arguments.join(" ")));
        let node =
            RunningNode::start(index, &arguments, &self.flags.log_level, self.sender.clone())?;
        self.nodes.push(node);
        Ok(())
    }

    /// Waits until every node serves, and adds the new ones.
    async fn come_up(&mut self, new: Vec<NodePlan>) -> Result<(), Failed> {
        let late = |_| {
            let text = "the cluster did not start in time; repeat with --log-level info to see why";
            Failed::new(Exit::Other, text)
        };
        let refused = timeout(READY_TIMEOUT, self.wait_until_ready(self.nodes.len())).await;
        for (index, end) in refused.map_err(late)?? {
            self.report_end(index, &end).await?;
        }
        self.is_founded = true;
        for plan in new {
            let name = plan.name.clone();
            timeout(READY_TIMEOUT, self.add(plan)).await.map_err(late)??;
            print_line(format_args!("node {name} has joined the cluster"));
        }
        self.wait_for_files().await
    }

    /// Waits until every node that runs can store files. If they cannot, the cluster still serves keys.
    async fn wait_for_files(&mut self) -> Result<(), Failed> {
        let ports: Vec<u16> = self.running_plans().iter().filter_map(|it| it.s3_port).collect();
        let identity = self.identity.clone();
        let available = timeout(FILES_TIMEOUT, s3::wait_until_available(&ports, identity.as_ref()));
        tokio::select! {
            failed = self.watch() => return Err(failed),
            waited = available => if waited.is_err() {
                print_line(format_args!("files cannot be stored yet; `aws s3 ls` says why"));
            },
        }
        Ok(())
    }

    /// Adds a member, and starts its node. After an interruption, the node joins in the next run.
    async fn add(&mut self, plan: NodePlan) -> Result<(), Failed> {
        let url = match self.identity {
            Some(_) => plan.peer_url().replace("http://", "https://"),
            None => plan.peer_url(),
        };
        managed::expect(&self.client(&self.plans), &url).await.map_err(|problem| {
            let text = format!(
                "cannot add node {}: {problem}. Without --nodes, the cluster continues as it was",
                plan.name
            );
            Failed::new(Exit::Other, text)
        })?;
        self.directory.settings.add();
        self.directory.save()?;
        self.plans.push(plan);
        let index = self.plans.len() - 1;
        let consensus = self.directory.settings.consensus;
        let arguments = join_arguments(&self.plans[index], &self.plans[0], consensus);
        self.start_with(index, arguments)?;
        self.wait_until_ready(1).await?;
        managed::wait_for_vote(&self.client(&self.plans[index..])).await;
        Ok(())
    }

    /// The settings of a client of these nodes.
    fn client(&self, plans: &[NodePlan]) -> Global {
        let endpoint = |plan: &NodePlan| format!("127.0.0.1:{}", plan.client_port);
        let authority = self.identity.as_ref().map(|identity| identity.certificate.clone());
        Global {
            endpoints: plans.iter().map(endpoint).collect(),
            output: Format::Plain,
            timeout: REQUEST_TIMEOUT,
            user: self.user.clone(),
            tls: TlsFlags::trusting(authority),
            hex: false,
        }
    }

    /// Waits until so many nodes serve. Returns those that the cluster refuses, while a majority is
    /// left. Fails if a node ends for another reason.
    async fn wait_until_ready(&mut self, count: usize) -> Result<Vec<(usize, End)>, Failed> {
        let mut refused = Vec::new();
        let mut waiting = count;
        while waiting > 0 {
            match self.next_event().await {
                Event::Ready => waiting -= 1,
                Event::Line(index, line) => self.print_line(index, &line),
                Event::Ended(index, end) => {
                    self.nodes[index].mark_ended();
                    if !is_refused(&end) || self.running() <= self.nodes.len() / 2 {
                        let name = &self.plans[index].name;
                        let how = end.map_or_else(|error| error.to_string(), |end| end.to_string());
                        let text =
                            format!("node {name} did not start ({how}): see its error above");
                        return Err(Failed::new(Exit::CannotStart, text));
                    }
                    refused.push((index, end));
                    waiting -= 1;
                }
            }
        }
        Ok(refused)
    }

    fn running(&self) -> usize {
        self.nodes.iter().filter(|node| node.is_running()).count()
    }

    fn running_plans(&self) -> Vec<&NodePlan> {
        let running = self.plans.iter().zip(&self.nodes).filter(|(_, node)| node.is_running());
        running.map(|(plan, _)| plan).collect()
    }

    fn welcome(&self, took: Duration, declaration: Option<&Declaration>) -> String {
        let plans = self.running_plans();
        let identity = self.identity.as_ref();
        let needs_login = declaration.is_some_and(|file| file.resources.enables_authentication());
        let mut welcome =
            text::welcome(&self.directory, &plans, identity, took, &program(), needs_login);
        welcome += &self.flags.kafka.welcome(&plans);
        welcome.extend(declaration.map(text::applied));
        welcome
    }

    /// Prints what happens, until no node is left.
    async fn watch(&mut self) -> Failed {
        loop {
            match self.next_event().await {
                Event::Ready => {}
                Event::Line(index, line) => self.print_line(index, &line),
                Event::Ended(index, end) => {
                    self.nodes[index].mark_ended();
                    if let Err(failed) = self.report_end(index, &end).await {
                        return failed;
                    }
                }
            }
        }
    }

    /// Says how a node ended. One that was removed is not started again. Fails if no node is left.
    async fn report_end(&mut self, index: usize, end: &End) -> Result<(), Failed> {
        let plan = &self.plans[index];
        if is_refused(end) && managed::is_gone(&self.client(&self.plans), &plan.name).await {
            self.directory.settings.remove(plan.number);
            eprint!("{}", text::node_removed(plan));
            return self.directory.save();
        }
        eprint!("{}", text::node_ended(plan, end, self.running(), &self.restarts[index]));
        match self.running() {
            0 => Err(Failed::new(Exit::Other, "every node has ended")),
            _ => Ok(()),
        }
    }

    async fn next_event(&mut self) -> Event {
        self.events.recv().await.expect("this value has a sender, too")
    }

    fn print_line(&self, index: usize, line: &str) {
        print_line(format_args!("[{}] {line}", self.plans[index].name));
    }

    async fn stop(&mut self) {
        let plans = &self.plans;
        let print = |index: usize, line: &str| {
            print_line(format_args!("[{}] {line}", plans[index].name));
        };
        stop_all(&mut self.nodes, &mut self.events, print).await;
    }
}
