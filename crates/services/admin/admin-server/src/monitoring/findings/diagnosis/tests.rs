use super::super::super::measurements::*;
use super::super::tests::healthy;
use super::*;
use synod_access::{GroupContent, KnownGroup};
use synod_service::diagnosis::FINDINGS_OF_KIND_MAX;

const MIB: u64 = 1 << 20;
const DAY: i64 = 86_400;

/// The five members of [`healthy`] after ten seconds without trouble.
struct Case {
    cluster: Observation,
    by_member: BTreeMap<u64, Measurements>,
}

/// So many samples of so many microseconds, in buckets that double from `first`.
fn samples(first: u64, groups: &[(u64, u64)]) -> Samples {
    let bounds: Vec<u64> = (0..16).map(|step| first << step).collect();
    let (mut counts, mut sum_microseconds) = (vec![0; 17], 0);
    for (count, took) in groups {
        counts[bounds.partition_point(|bound| bound < took)] += count;
        sum_microseconds += count * took;
    }
    Samples { bounds_microseconds: bounds, counts, sum_microseconds }
}

fn syncs(groups: &[(u64, u64)]) -> Samples {
    samples(1000, groups)
}

fn subject(key_space: &str, client: &str, key: &str) -> Subject {
    Subject { key_space: key_space.into(), client: client.into(), key: key.into() }
}

impl Case {
    fn new() -> Self {
        let measurements = |id| {
            let round_trips = samples(100, &[(95, 300)]);
            let link = |to| Link { to, round_trips: round_trips.clone(), ..Link::default() };
            Measurements {
                period_milliseconds: 10_000,
                syncs: syncs(&[(1000, 2000)]),
                links: (1..=5).filter(|to| *to != id).map(link).collect(),
                election_timeout_milliseconds: 500,
                disk: DiskTrend { free_bytes: 6000 * MIB, ..DiskTrend::default() },
                ..Measurements::default()
            }
        };
        Self { cluster: healthy(), by_member: (1..=5).map(|id| (id, measurements(id))).collect() }
    }

    fn of(&mut self, id: u64) -> &mut Measurements {
        self.by_member.get_mut(&id).unwrap()
    }

    fn links(&mut self, is_it: impl Fn(u64, u64) -> bool, change: impl Fn(&mut Link)) {
        for (from, measurements) in &mut self.by_member {
            measurements.links.iter_mut().filter(|it| is_it(*from, it.to)).for_each(&change);
        }
    }

    fn round_trips(&mut self, is_it: impl Fn(u64, u64) -> bool, groups: &[(u64, u64)]) {
        self.links(is_it, |link| link.round_trips = samples(100, groups));
    }

    fn findings(&self) -> Vec<Finding> {
        diagnose(Measured { cluster: &self.cluster, seconds: 10, by_member: &self.by_member })
    }

    /// The kind and the member of each finding; `!` marks the critical ones.
    #[track_caller]
    fn has(&self, expected: &[&str]) {
        let line = |it: &Finding| {
            assert!(!it.remedy.is_empty(), "{it:?}");
            let mark = if it.is_critical { "!" } else { "" };
            format!("{mark}{} {}", it.kind, it.member).trim_end().to_owned()
        };
        assert_eq!(self.findings().iter().map(line).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_few_slow_samples_are_no_finding() {
    let mut case = Case::new();
    case.of(1).syncs = syncs(&[(2, 900_000)]);
    case.of(2).syncs = syncs(&[(1000, 2000), (20, 60_000), (4, 400_000)]);
    case.of(3).process =
        Process { paused_milliseconds: 999, run_queue_milliseconds: 4999, ..Process::default() };
    case.round_trips(|_, to| to == 4, &[(86, 300), (9, 900_000)]);
    case.round_trips(|_, to| to == 3, &[(77, 300), (18, 300_000)]);
    case.round_trips(|from, to| (from, to) == (1, 2), &[(4, 900_000)]);
    case.links(|_, to| to == 5, |link| link.disconnections = 2);
    case.has(&[]);
}

#[test]
fn a_disk_is_slow_if_it_always_is_or_stalls_often_or_hangs() {
    let mut case = Case::new();
    case.of(2).syncs = syncs(&[(3, 40_000)]);
    case.of(3).syncs = syncs(&[(1000, 2000), (5, 600_000)]);
    case.of(4).syncs = Samples::default();
    case.of(4).log_delay_milliseconds = 9000;
    case.has(&["fsync-slow n4", "fsync-slow n3", "fsync-slow n2"]);
}

#[test]
fn the_disk_and_the_links_of_a_process_that_cannot_run_are_not_blamed() {
    let mut case = Case::new();
    case.of(3).syncs = syncs(&[(10, 600_000)]);
    case.round_trips(|from, to| from == 3 || to == 3, &[(50, 400_000)]);
    case.has(&["fsync-slow n3", "link-slow n3"]);
    case.of(3).process.run_queue_milliseconds = 5000;
    case.has(&["process-starved n3"]);
    case.of(3).process.paused_milliseconds = 1000;
    case.has(&["process-paused n3"]);
}

#[test]
fn a_cause_comes_before_the_outage_and_is_as_critical() {
    let mut case = Case::new();
    (1..=5).for_each(|id| case.cluster.replica(id, 1).leader = None);
    case.of(2).process.paused_milliseconds = 6000;
    case.of(1).certificates = vec![Certificate { port: "peers".into(), seconds_left: 13 * DAY }];
    case.has(&["!process-paused n2", "!no-leader", "certificate-expiring n1"]);
}

#[test]
fn a_member_that_is_down_explains_its_links_and_the_others_are_still_judged() {
    let mut case = Case::new();
    case.cluster.kill(5, 1);
    case.by_member.remove(&5);
    case.links(|_, to| to == 5, |link| link.disconnections = 9);
    case.of(1).syncs = syncs(&[(50, 100_000)]);
    case.has(&["member-down n5", "fsync-slow n1"]);
}

#[test]
fn a_member_that_has_not_measured_is_a_finding_only_if_it_has_just_started() {
    let mut case = Case::new();
    case.by_member.remove(&5);
    case.cluster.state(5).machine.uptime_seconds = 10;
    case.has(&[]);
    case.cluster.state(5).machine.uptime_seconds = 9;
    case.has(&["member-restarted n5"]);
}

#[test]
fn the_member_that_faulty_links_have_in_common_is_blamed() {
    for faulty in 1..=5 {
        for is_inbound in [true, false] {
            let is_it = |from, to| faulty == if is_inbound { to } else { from };
            let mut case = Case::new();
            case.round_trips(is_it, &[(90, 150_000)]);
            case.has(&[&format!("link-slow n{faulty}")]);
            case.round_trips(is_it, &[(80, 300), (10, 250_000)]);
            case.has(&[&format!("link-lossy n{faulty}")]);
            case.round_trips(is_it, &[(30, 300), (60, 250_000)]);
            case.has(&[&format!("link-lossy n{faulty}")]);
            case.round_trips(is_it, &[]);
            case.links(is_it, |link| link.is_one_way = true);
            case.has(&[&format!("link-one-way n{faulty}")]);
        }
    }
}

#[test]
fn a_member_that_is_heard_and_cannot_be_dialled_is_not_down() {
    let mut case = Case::new();
    case.cluster.kill(5, 1);
    case.by_member.remove(&5);
    case.links(|_, to| to == 5, |link| link.is_one_way = true);
    case.has(&["link-one-way n5"]);
}

#[test]
fn members_that_are_far_apart_need_zones_and_a_longer_timeout() {
    let mut case = Case::new();
    case.round_trips(|_, _| true, &[(90, 120_000)]);
    [1, 2, 3, 5].into_iter().for_each(|id| case.of(id).election_timeout_milliseconds = 600);
    case.has(&["election-timeout-short n4", "link-slow"]);
    case.cluster.members.iter_mut().for_each(|it| it.known.zone = it.name());
    case.has(&["election-timeout-short n4"]);
    case.round_trips(|_, _| true, &[(90, 62_000)]);
    case.has(&[]);
}

#[test]
fn the_reads_of_a_client_add_up_over_the_members_and_may_starve_one() {
    let mut case = Case::new();
    let reads = |client, requests, keys| {
        vec![LargeReads {
            subject: subject("orders", client, "/pods/"),
            requests,
            keys,
            bytes: MIB,
        }]
    };
    case.of(1).large_reads = reads("10.0.0.8", 2, 9_000_000);
    case.of(2).large_reads = reads("10.0.0.7", 2, 40_000);
    case.has(&[]);
    case.of(3).large_reads = reads("10.0.0.7", 2, 60_000);
    case.of(3).process.run_queue_milliseconds = 7000;
    case.has(&["range-reads-expensive n3", "process-starved n3"]);
    let finding = case.findings().remove(0);
    assert_eq!((&*finding.client, finding.key.unwrap()), ("10.0.0.7", b"/pods/".to_vec()));
    assert!(finding.text.ends_with("in key space orders."), "{}", finding.text);
}

#[test]
fn contention_and_lag_rank_after_the_slow_disk_that_may_cause_them() {
    let mut case = Case::new();
    let conflicts = |requests, failures| {
        vec![Conflicts { subject: subject("", "", "counter"), requests, failures }]
    };
    case.of(1).conflicts = conflicts(5000, 500);
    case.of(2).locks =
        vec![LockQueue { subject: subject("", "", "jobs"), waiters: 2, ..LockQueue::default() }];
    case.has(&[]);
    case.of(1).conflicts = conflicts(50, 40);
    case.of(4).conflicts = conflicts(70, 60);
    case.of(2).locks[0].waiters = 8;
    let lagging = LaggingClient { subject: subject("", "10.0.0.7", "a/"), revisions: 9, bytes: 0 };
    case.of(5).lagging = vec![lagging; 50];
    case.of(2).syncs = syncs(&[(50, 100_000)]);
    let first = ["fsync-slow n2", "key-contended n4", "lock-contended n2"];
    case.has(&[&first[..], &["watcher-lagging n5"; FINDINGS_OF_KIND_MAX]].concat());
    for finding in case.findings() {
        let shared = format!("{} {} {:?}", finding.text, finding.evidence, finding.command);
        assert!(
            !["counter", "jobs", "a/", "10.0"].iter().any(|it| shared.contains(it)),
            "{shared}"
        );
    }
}

#[test]
fn history_that_fills_a_quota_ranks_before_it() {
    let mut case = Case::new();
    let history = |compact_revision, keys| {
        vec![History { group: 17, revision: 1000, compact_revision, keys }]
    };
    for sound in [history(500, 10), history(0, 251)] {
        case.of(2).histories = sound;
        case.has(&[]);
    }
    case.of(2).histories = history(0, 250);
    case.has(&["history-uncompacted n2"]);
    case.cluster.replica(2, 3).bytes = 1001;
    case.has(&["!history-uncompacted n2", "!quota-exceeded n2"]);
    case.cluster.replica(2, 3).bytes = 499;
    case.has(&[]);
}

#[test]
fn leaders_are_judged_by_the_capacity_of_the_hosts() {
    let mut case = Case::new();
    for id in 18..22 {
        case.has(&[]);
        let content = GroupContent::KeySpace(id.to_string());
        case.cluster.groups.push(KnownGroup { id, content, ..case.cluster.groups[3].clone() });
        for member in 1..=5 {
            let groups = &mut case.cluster.state(member).groups;
            groups.push(groups[3].clone());
            groups.last_mut().unwrap().id = id;
        }
    }
    case.has(&["leaders-unbalanced n2"]);
    case.cluster.members[1].known.capacity = 4;
    case.has(&[]);
}

#[test]
fn a_disk_fills_up_in_minutes_or_steadily_within_a_day() {
    let mut case = Case::new();
    case.of(1).disk.recent_rate = 9 * MIB;
    let steady = DiskTrend { recent_rate: 1, rate_since_start: MIB, ..case.of(2).disk };
    case.of(2).disk = DiskTrend { uptime_seconds: 3599, ..steady };
    case.of(3).disk = DiskTrend { uptime_seconds: 3600, recent_rate: 0, ..steady };
    case.has(&[]);
    case.of(2).disk.uptime_seconds = 3600;
    case.of(4).disk.recent_rate = 10 * MIB;
    case.has(&["disk-filling n4", "disk-filling n2"]);
    assert_eq!(case.findings()[0].text, "The disk of n4 will be full in about 10 minutes.");
}

#[test]
fn a_disk_that_returns_to_a_harmless_low_does_not_fill_up() {
    let mut case = Case::new();
    for (member, lowest) in [(1, 6000), (2, 1200), (3, 6200), (4, 1100)] {
        let disk = &mut case.of(member).disk;
        (disk.recent_rate, disk.lowest_bytes) = (20 * MIB, lowest * MIB);
    }
    case.has(&["disk-filling n3", "disk-filling n4"]);
}

#[test]
fn an_expired_certificate_ranks_before_the_links_that_it_breaks() {
    let mut case = Case::new();
    let certificate = |seconds_left| vec![Certificate { port: "peers".into(), seconds_left }];
    case.of(1).certificates = certificate(14 * DAY);
    case.of(2).certificates = certificate(-5);
    case.links(|_, to| to == 2, |link| link.is_one_way = true);
    case.has(&["!certificate-expiring n2", "link-one-way n2"]);
}
