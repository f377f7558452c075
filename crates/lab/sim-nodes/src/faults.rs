//! The faults. Each is a function that begins it, waits in [`Scene::last`], and ends it.

use crate::chance::Chance;
use crate::clients::Client;
use crate::cluster::{CORE_THREAD, DATA_DIRECTORY, Node, PEER_PORT};
use crate::leaks;
use crate::operator::{await_finding, await_leaders_everywhere};
use crate::session::Sessions;
use crate::world::World;
use futures::future::{LocalBoxFuture, OptionFuture, join};
use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use std::{fs, io};
use synod_cli::exit::Exit;
use synod_sim_os::{Connection, DiskState, Link, PowerLoss, Process, Stalls};
use tokio::time::sleep;
use tracing::info;

const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

/// The starts of a crash loop. Each takes memory that a killed process never frees.
const STARTS_MAX: u32 = 8;

/// The threads that most requests pass. That of consensus is drawn most often: without it, a node leads in its own belief only.
const THREADS: [&str; 6] =
    [CORE_THREAD, CORE_THREAD, CORE_THREAD, "synod-apply", "synod-files", "tokio-rt-worker"];

const WAKING: Stalls = Stalls { one_in: 2, longest: Duration::from_millis(20) };

/// How a node may end while its disk fails or is full, also during its start.
const DISK_EXITS: [Exit; 2] = [Exit::Disk, Exit::CannotStart];

#[derive(Clone, Copy)]
pub(crate) struct Fault {
    pub(crate) name: &'static str,
    /// Whether all members but its victim stay able to serve.
    pub(crate) spares_majority: bool,
    pub(crate) run: for<'a> fn(&'a Scene<'a>) -> LocalBoxFuture<'a, ()>,
}

macro_rules! fault {
    ($run:ident, spares_majority: $spares_majority:literal) => {
        Fault {
            name: stringify!($run),
            spares_majority: $spares_majority,
            run: |scene| Box::pin($run(scene)),
        }
    };
}

pub(crate) const FAULTS: &[Fault] = &[
    fault!(kill, spares_majority: true),
    fault!(crash_loop, spares_majority: true),
    fault!(pause, spares_majority: true),
    fault!(paused_threads, spares_majority: false),
    fault!(stalled_threads, spares_majority: false),
    fault!(power_cut, spares_majority: true),
    fault!(blackout, spares_majority: false),
    fault!(cut_links, spares_majority: true),
    fault!(flapping_links, spares_majority: false),
    fault!(slow_links, spares_majority: true),
    fault!(narrow_links, spares_majority: true),
    fault!(reset_connections, spares_majority: false),
    fault!(forgotten_connections, spares_majority: false),
    fault!(delayed_connections, spares_majority: false),
    fault!(flipped_bits, spares_majority: false),
    fault!(slow_disk, spares_majority: true),
    fault!(hung_disk, spares_majority: true),
    fault!(full_disk, spares_majority: true),
    fault!(failing_disk, spares_majority: true),
    fault!(damaged_file, spares_majority: false),
    fault!(wrong_clock, spares_majority: true),
];

/// Faults beyond the fault model, which no seed draws. They show that the checks notice a loss and a leak.
pub(crate) const CANARIES: &[Fault] = &[fault!(reverted_cluster, spares_majority: false), LEAK];

pub(crate) const LEAK: Fault = fault!(orphaned_records, spares_majority: false);

/// What a fault works with.
pub(crate) struct Scene<'a> {
    pub(crate) world: &'a Rc<World>,
    pub(crate) chance: Chance,
    pub(crate) victim: Rc<Node>,
    pub(crate) duration: Duration,
    /// The sessions, if they must succeed before the fault ends.
    pub(crate) must_progress: Option<&'a Sessions>,
}

impl Scene<'_> {
    /// Waits until the fault is to end.
    async fn last(&self) {
        sleep(self.duration).await;
        if let Some(sessions) = self.must_progress {
            sessions.await_progress_with_majority().await;
        }
        self.world.begin_burst().await;
    }

    /// Like [`Scene::last`], for a fault in which the victim does nothing at all.
    async fn last_in_silence(&self) {
        let named = self.must_progress.map(|_| await_finding(self.world, &self.victim));
        join(OptionFuture::from(named), self.last()).await;
    }

    /// Repeats `action` at random intervals until the fault is to end.
    async fn repeat(&self, interval_max: Duration, action: impl Fn()) {
        let forever = async {
            loop {
                action();
                sleep(self.chance.up_to(interval_max)).await;
            }
        };
        tokio::select! {
            () = forever => {}
            () = self.last() => {}
        }
    }

    /// Ends a pause. The victim's threads get going one by one, as after a migration or after swapping.
    async fn resume(&self) {
        self.victim.machine.set_stalls(Some(WAKING));
        self.victim.with_process(Process::resume);
        sleep(WAKING.longest).await;
        self.victim.machine.set_stalls(self.world.shape.stalls);
    }

    fn others(&self) -> Vec<Rc<Node>> {
        let mut others = self.world.members();
        others.retain(|member| !Rc::ptr_eq(member, &self.victim));
        others
    }

    /// Changes some or all links of the victim, in one or both directions, for the time of the fault.
    async fn change_links(&self, link: Link) {
        let others = self.others();
        let count = self.chance.choose(&[1, others.len(), others.len()]);
        let (outgoing, incoming) =
            self.chance.choose(&[(true, true), (true, true), (true, false), (false, true)]);
        let (own, mut pairs) = (self.victim.machine, Vec::new());
        for other in self.chance.sample(&others, count) {
            pairs.extend(outgoing.then_some((own, other.machine)));
            pairs.extend(incoming.then_some((other.machine, own)));
        }
        pairs.iter().for_each(|(from, to)| from.set_link(*to, link));
        self.last().await;
        // A member that reaches both ends can lead.
        if link.is_cut && count == 1 && self.must_progress.is_some() {
            await_leaders_everywhere(self.world).await;
        }
        pairs.iter().for_each(|(from, to)| from.set_link(*to, Link::default()));
    }

    /// Applies a fault to one connection of the victim after the other.
    async fn hit_connections(&self, filter: fn(&Connection) -> bool, hit: impl Fn(Connection)) {
        self.repeat(SECOND, || {
            let connections =
                Vec::from_iter(self.victim.machine.connections().into_iter().filter(filter));
            self.chance.sample(&connections, 1 + self.chance.below(3)).into_iter().for_each(&hit);
        })
        .await;
    }

    async fn change_disk(&self, state: DiskState) {
        self.victim.machine.set_disk(state);
        self.last().await;
        self.victim.machine.set_disk(DiskState::default());
    }

    fn power_loss(&self) -> PowerLoss {
        self.chance.choose(&[PowerLoss::All, PowerLoss::Some])
    }
}

async fn kill(scene: &Scene<'_>) {
    let _down = scene.victim.hold();
    scene.victim.kill();
    scene.last_in_silence().await;
}

/// Ends the victim again and again, often during its start.
async fn crash_loop(scene: &Scene<'_>) {
    let (victim, interval_max) = (&scene.victim, scene.chance.choose(&[50 * MILLISECOND, SECOND]));
    let starts = Cell::new(0);
    let crash = || {
        if starts.get() < STARTS_MAX {
            starts.update(|starts| starts + 1);
            if scene.chance.one_in(2) {
                victim.kill()
            } else {
                victim.machine.cut_power(scene.power_loss())
            }
            if !victim.is_running() && !victim.is_held() && scene.world.is_member(victim) {
                victim.start();
            }
        }
    };
    scene.repeat(interval_max, crash).await;
}

async fn pause(scene: &Scene<'_>) {
    scene.victim.with_process(Process::pause);
    scene.last_in_silence().await;
    scene.resume().await;
}

/// One kind of the victim's threads stops. The others go on with what they know.
async fn paused_threads(scene: &Scene<'_>) {
    let name = scene.chance.choose(&THREADS);
    info!("{name} is paused");
    if name != CORE_THREAD {
        scene.world.has_delayed_requests.set(true);
    }
    scene.victim.with_process(|process| process.pause_threads(name));
    scene.last().await;
    scene.resume().await;
}

/// Single threads of one or all members sleep in the middle of their work.
async fn stalled_threads(scene: &Scene<'_>) {
    scene.world.has_delayed_requests.set(true);
    let (one_in, longest) =
        scene.chance.choose(&[(20, 20 * MILLISECOND), (200, SECOND), (500, 30 * SECOND)]);
    let nodes = scene.chance.choose(&[vec![Rc::clone(&scene.victim)], scene.world.members()]);
    nodes.iter().for_each(|node| node.machine.set_stalls(Some(Stalls { one_in, longest })));
    scene.last().await;
    nodes.iter().for_each(|node| node.machine.set_stalls(scene.world.shape.stalls));
}

async fn power_cut(scene: &Scene<'_>) {
    let _down = scene.victim.hold();
    scene.victim.machine.cut_power(scene.power_loss());
    scene.last_in_silence().await;
}

/// All members lose their power, and come back one after the other.
async fn blackout(scene: &Scene<'_>) {
    let members = scene.world.members();
    let holds: Vec<_> =
        scene.chance.sample(&members, members.len()).iter().map(Node::hold).collect();
    members.iter().for_each(|member| member.machine.cut_power(scene.power_loss()));
    for hold in holds {
        sleep(scene.chance.up_to(scene.duration / members.len() as u32)).await;
        drop(hold);
    }
}

async fn cut_links(scene: &Scene<'_>) {
    scene.change_links(Link { is_cut: true, ..Link::default() }).await;
}

async fn slow_links(scene: &Scene<'_>) {
    let latency = scene.chance.choose(&[10, 100, 700]) * MILLISECOND;
    scene.change_links(Link { latency, ..Link::default() }).await;
}

async fn narrow_links(scene: &Scene<'_>) {
    let bytes_per_second = Some(scene.chance.choose(&[16 << 10, 128 << 10]));
    scene.change_links(Link { bytes_per_second, ..Link::default() }).await;
}

/// The links between all members come and go.
async fn flapping_links(scene: &Scene<'_>) {
    let machines: Vec<_> = scene.world.members().iter().map(|member| member.machine).collect();
    let set_all = |is_cut: &dyn Fn() -> bool| {
        for from in &machines {
            for to in machines.iter().filter(|to| *to != from) {
                from.set_link(*to, Link { is_cut: is_cut(), ..Link::default() });
            }
        }
    };
    scene.repeat(2 * SECOND, || set_all(&|| scene.chance.one_in(3))).await;
    set_all(&|| false);
}

async fn reset_connections(scene: &Scene<'_>) {
    scene.hit_connections(|_| true, Connection::reset).await;
}

async fn forgotten_connections(scene: &Scene<'_>) {
    scene.hit_connections(|_| true, Connection::forget).await;
}

/// Requests and messages arrive late, often after their senders have given up and sent newer ones.
async fn delayed_connections(scene: &Scene<'_>) {
    scene.world.has_delayed_requests.set(true);
    let delay_max = scene.chance.choose(&[SECOND, 4 * SECOND, 20 * SECOND]);
    let hold = |connection: Connection| connection.hold_incoming(scene.chance.up_to(delay_max));
    let kinds: [fn(&Connection) -> bool; 2] = [|_| true, |it| !is_of_peers(it)];
    scene.hit_connections(scene.chance.choose(&kinds), hold).await;
}

fn is_of_peers(connection: &Connection) -> bool {
    [connection.local.port(), connection.remote.port()].contains(&PEER_PORT)
}

/// Only between members: the protocols of clients rely on TCP or TLS for that.
async fn flipped_bits(scene: &Scene<'_>) {
    scene.hit_connections(is_of_peers, Connection::corrupt).await;
}

async fn slow_disk(scene: &Scene<'_>) {
    scene
        .change_disk(DiskState::Working(scene.chance.choose(&[20, 200, 2000]) * MILLISECOND))
        .await;
}

async fn hung_disk(scene: &Scene<'_>) {
    scene.change_disk(DiskState::Hung).await;
}

async fn failing_disk(scene: &Scene<'_>) {
    let _may_end = scene.victim.excuse(&DISK_EXITS);
    scene.change_disk(scene.chance.choose(&[DiskState::Failing, DiskState::FailingSyncs])).await;
}

async fn full_disk(scene: &Scene<'_>) {
    let _may_end = scene.victim.excuse(&DISK_EXITS);
    scene.victim.machine.fill_disk(Some(scene.chance.choose(&[
        0,
        100 << 10,
        100 << 20,
        600 << 20,
    ])));
    scene.last().await;
    scene.victim.machine.fill_disk(None);
}

/// A bit flips in a file of an engine or of chunks, or the file is cut or removed. It is always on the same member.
async fn damaged_file(scene: &Scene<'_>) {
    if scene.world.shape.size < 3 {
        return;
    }
    let victim = scene.world.damaged.get_or_init(|| Rc::clone(&scene.victim));
    let damage = || -> io::Result<()> {
        let folder =
            Path::new(DATA_DIRECTORY).join(scene.chance.choose(&["groups", "chunks/segments"]));
        let Some(path) = scene.chance.sample(&files_below(&folder)?, 1).pop() else {
            return Ok(());
        };
        let mut bytes = fs::read(&path)?;
        let (how, at) = (
            scene.chance.choose(&["flip", "flip", "cut", "remove"]),
            scene.chance.below(bytes.len().max(1)),
        );
        info!("{how} {} of {} at {at} of {}", path.display(), victim.name, bytes.len());
        match how {
            "remove" => return fs::remove_file(path),
            "cut" => bytes.truncate(at),
            _ => bytes.iter_mut().skip(at).take(1).for_each(|byte| *byte ^= 1),
        }
        fs::write(path, bytes)
    };
    if let Err(error) = victim.machine.visit(damage) {
        info!("nothing is damaged: {error}");
    }
    if scene.chance.one_in(2) {
        victim.kill();
    }
    scene.last().await;
}

fn files_below(path: &Path) -> io::Result<Vec<PathBuf>> {
    if path.is_file() {
        return Ok(vec![path.to_owned()]);
    }
    let lists = fs::read_dir(path)?.map(|entry| files_below(&entry?.path()));
    Ok(lists.collect::<io::Result<Vec<_>>>()?.concat())
}

async fn wrong_clock(scene: &Scene<'_>) {
    let seconds = scene.chance.choose(&[2, 600, 2 * 86_400, 400 * 86_400]);
    let seconds = scene.chance.choose(&[-1, 1]) * seconds;
    info!("the clock is off by {seconds} s");
    scene.victim.machine.set_wall_offset_ms(1000 * seconds);
    scene.last().await;
    scene.victim.machine.set_wall_offset_ms(0);
}

/// All disks go back to copies of one moment.
async fn reverted_cluster(scene: &Scene<'_>) {
    let members = scene.world.members();
    let copies = Vec::from_iter(members.iter().map(|member| member.machine.copy_disk()));
    scene.last().await;
    for (member, copy) in members.iter().zip(copies) {
        member.machine.cut_power(PowerLoss::All);
        member.machine.restore_disk(copy);
    }
}

async fn orphaned_records(scene: &Scene<'_>) {
    leaks::write_orphans(&Client::at(scene.world, &scene.victim)).await;
}
