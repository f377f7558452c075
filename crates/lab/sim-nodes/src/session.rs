//! Keeps the sessions of all workloads running, and knows when each has last succeeded.

use crate::clients::Client;
use crate::promise::Promise;
use crate::workloads::{Workload, WorkloadKind};
use crate::world::{PATIENCE, World};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use synod_sim_os::elapsed;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::sleep;
use tracing::debug;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A session waits up to so long after a failure.
const RETRY_PAUSE_MAX: Duration = Duration::from_millis(500);

/// A session and its client.
struct Session {
    name: String,
    client: Client,
    creates_groups: bool,
    last_failure: RefCell<String>,
}

pub(crate) struct Sessions {
    sessions: Vec<Rc<Session>>,
    tasks: Vec<JoinHandle<()>>,
}

impl Sessions {
    /// The workloads prepare their data while the first faults may be under way.
    pub(crate) fn start(world: &Rc<World>, kinds: &[WorkloadKind]) -> Self {
        let (mut sessions, mut tasks) = (Vec::new(), Vec::new());
        for kind in kinds {
            let workload = (kind.new)();
            let prepared = Rc::new(tokio::sync::OnceCell::new());
            for role in workload.roles() {
                let session = Rc::new(Session {
                    name: format!("{} of {}", role, kind.name),
                    client: Client::of_session(world),
                    creates_groups: workload.creates_groups(),
                    last_failure: RefCell::default(),
                });
                sessions.push(Rc::clone(&session));
                let (workload, prepared, name) = (workload.clone(), prepared.clone(), kind.name);
                tasks.push(spawn_local(async move {
                    prepared.get_or_init(|| prepare(name, &*workload, &session.client)).await;
                    session.run(&*workload, role).await;
                }));
            }
            world.workloads.borrow_mut().push((kind.name, workload));
        }
        Self { sessions, tasks }
    }

    /// Waits until every session has succeeded in something that it began after this call.
    pub(crate) async fn await_progress_of_all(&self) {
        await_progress(self.sessions.iter().collect()).await;
    }

    /// The same for the sessions that need only a majority. One that has never succeeded may still wait for its groups.
    pub(crate) async fn await_progress_with_majority(&self) {
        let has_groups = |it: &&Rc<Session>| !it.creates_groups && it.client.successes() > 0;
        await_progress(self.sessions.iter().filter(has_groups).collect()).await;
    }

    /// The outcomes of the writes in progress stay unknown.
    pub(crate) fn stop(self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

async fn await_progress(sessions: Vec<&Rc<Session>>) {
    let deadline = elapsed() + PATIENCE;
    let wanted: Vec<_> = sessions.iter().map(|session| session.client.successes() + 2).collect();
    for (session, wanted) in sessions.into_iter().zip(wanted) {
        while session.client.successes() < wanted {
            let (name, failure) = (&session.name, session.last_failure.borrow().clone());
            require!(Progress, elapsed() < deadline, "{name} does not succeed; {failure}");
            sleep(POLL_INTERVAL).await;
        }
    }
}

async fn prepare(name: &str, workload: &dyn Workload, client: &Client) {
    let attempt = async || {
        client.move_on();
        workload.prepare(client).await
    };
    client.world.until(Promise::Progress, &format!("prepare {name}"), attempt).await;
}

impl Session {
    async fn run(&self, workload: &dyn Workload, role: &str) {
        loop {
            if let Err(failure) = workload.work(role, &self.client).await {
                let (node, seconds) = (self.client.node(), elapsed().as_secs_f64());
                debug!("{} fails at {}: {failure}", self.name, node.name);
                self.last_failure.replace(format!("{seconds:.3} at {}: {failure}", node.name));
                self.client.recover().await;
                sleep(self.client.chance.up_to(RETRY_PAUSE_MAX)).await;
            }
        }
    }
}
