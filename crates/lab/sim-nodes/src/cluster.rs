//! Nodes as processes on simulated machines.

use clap::Parser;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use synod_cli::exit::Exit;
use synod_server::StartFlags;
use synod_server::exit::Failed;
use synod_server::services::{SERVICES, ServiceEntry};
use synod_sim_os::{Hardware, Machine, Process};
use tokio::sync::oneshot;
use tracing::info;

pub(crate) const CLIENT_PORT: u16 = 2379;
pub(crate) const PEER_PORT: u16 = 2380;
pub(crate) const ZOOKEEPER_PORT: u16 = 2181;
pub(crate) const S3_PORT: u16 = 9000;
pub(crate) const KAFKA_PORT: u16 = 9092;
pub(crate) const DYNAMODB_PORT: u16 = 8000;

pub(crate) const DATA_DIRECTORY: &str = "/data";

/// It runs consensus and the links to other members.
pub(crate) const CORE_THREAD: &str = "synod-core";

const PORTS: [(&str, u16); 6] = [
    ("client", CLIENT_PORT),
    ("peer", PEER_PORT),
    ("zookeeper", ZOOKEEPER_PORT),
    ("s3", S3_PORT),
    ("kafka", KAFKA_PORT),
    ("dynamodb", DYNAMODB_PORT),
];

#[derive(Parser)]
struct Start {
    #[command(flatten)]
    flags: StartFlags,
}

struct Running {
    process: Process<Result<(), Failed>>,
    /// Dropping it asks the node to stop.
    stop: Option<oneshot::Sender<()>>,
}

/// A machine, and the node that runs on it or is down.
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) machine: Machine,
    /// Beside those of its name, its directory and its ports.
    pub(crate) flags: RefCell<Vec<String>>,
    /// The kinds of ports that it does not open.
    pub(crate) closed_ports: Cell<&'static [&'static str]>,
    running: RefCell<Option<Running>>,
    /// How many faults and procedures keep the operator from starting it.
    holds: Cell<u32>,
    /// The exit codes that a fault or a procedure explains, until the node next starts without it.
    excuses: RefCell<Vec<(Exit, Rc<()>)>>,
}

/// Keeps the operator from starting a node.
pub(crate) struct Hold(Rc<Node>);

impl Drop for Hold {
    fn drop(&mut self) {
        self.0.holds.update(|holds| holds - 1);
    }
}

/// Lets every process that runs while this exists end with an exit code.
pub(crate) struct Excuse(#[expect(dead_code, reason = "only its drop counts")] Rc<()>);

impl Node {
    pub(crate) fn new(name: &str, hardware: Hardware, flags: Vec<String>) -> Rc<Self> {
        Rc::new(Self {
            name: name.to_owned(),
            machine: Machine::new(name, hardware),
            flags: RefCell::new(flags),
            closed_ports: Cell::new(&[]),
            running: RefCell::default(),
            holds: Cell::new(0),
            excuses: RefCell::default(),
        })
    }

    pub(crate) fn address(&self, port: u16) -> String {
        format!("{}:{port}", self.machine.address())
    }

    pub(crate) fn url(&self, port: u16) -> String {
        format!("http://{}", self.address(port))
    }

    pub(crate) fn start(&self) {
        self.start_with(SERVICES.to_vec());
    }

    pub(crate) fn start_with(&self, services: Vec<ServiceEntry>) {
        assert!(!self.is_running(), "{} is started twice", self.name);
        self.excuses.borrow_mut().retain(|(_, excuse)| Rc::strong_count(excuse) > 1);
        let mut words = vec![
            "start".to_owned(),
            "--insecure".to_owned(),
            format!("--name={}", self.name),
            format!("--data-dir={DATA_DIRECTORY}"),
        ];
        let ports = PORTS.into_iter().filter(|(kind, _)| !self.closed_ports.get().contains(kind));
        words.extend(ports.map(|(kind, port)| format!("--listen-{kind}-urls={}", self.url(port))));
        words.extend(self.flags.borrow().iter().cloned());
        let flags = Start::try_parse_from(words).unwrap_or_else(|error| panic!("{error}")).flags;
        let (stop, stopped) = oneshot::channel();
        info!("starting {}", self.name);
        let process =
            self.machine.spawn(move || synod_server::run_embedded(flags, &services, stopped));
        self.running.replace(Some(Running { process, stop: Some(stop) }));
    }

    /// Requires that a node that has ended by itself has had a reason.
    pub(crate) fn is_running(&self) -> bool {
        let ended = self.running.borrow_mut().take_if(|running| running.process.has_ended());
        if let Some(Running { process, stop }) = ended
            && let Some(result) = process.take_result()
        {
            self.judge_exit(result, stop.is_none());
        }
        self.running.borrow().is_some()
    }

    fn judge_exit(&self, result: Result<(), Failed>, was_asked: bool) {
        let name = &self.name;
        match result {
            Ok(()) => require!(NoCrash, was_asked, "{name} has stopped unasked"),
            Err(Failed { exit, text }) => {
                info!("{name} has ended with {exit:?}: {text}");
                let is_excused = self.excuses.borrow().iter().any(|(excused, _)| *excused == exit);
                require!(NoCrash, is_excused, "{name} has ended with {exit:?}: {text}");
            }
        }
    }

    pub(crate) fn with_process(&self, work: impl Fn(&Process<Result<(), Failed>>)) {
        self.running.borrow().iter().for_each(|running| work(&running.process));
    }

    pub(crate) fn kill(&self) {
        self.with_process(Process::kill);
    }

    /// Has the effect of SIGTERM.
    pub(crate) fn ask_to_stop(&self) {
        let stop = self.running.borrow_mut().as_mut().and_then(|running| running.stop.take());
        drop(stop);
    }

    pub(crate) fn hold(self: &Rc<Self>) -> Hold {
        self.holds.update(|holds| holds + 1);
        Hold(Rc::clone(self))
    }

    pub(crate) fn is_held(&self) -> bool {
        self.holds.get() > 0
    }

    pub(crate) fn excuse(&self, exits: &[Exit]) -> Excuse {
        let excuse = Rc::new(());
        self.excuses.borrow_mut().extend(exits.iter().map(|exit| (*exit, Rc::clone(&excuse))));
        Excuse(excuse)
    }
}

/// The value of `--initial-cluster` for these nodes.
pub(crate) fn initial_cluster(nodes: &[Rc<Node>]) -> String {
    let entries = nodes.iter().map(|node| format!("{}={}", node.name, node.url(PEER_PORT)));
    format!("--initial-cluster={}", entries.collect::<Vec<_>>().join(","))
}
