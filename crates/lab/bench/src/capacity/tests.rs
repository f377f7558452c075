//! Searches against seeded models of clusters and machines.

use super::search::RUNS_MAX;
use super::*;
use crate::{MemberUtilization, Utilization};
use std::time::Duration;
use synod_workload::Random;

const LIMIT: Duration = Duration::from_millis(20);
const LASTS: Duration = Duration::from_secs(3);
const SEEDS: usize = 500;

/// A queue whose p99 is `idle_ms / (1 - utilization)`, and whose backlog grows above its throughput.
#[derive(Clone, Copy)]
struct Model {
    throughput: f64,
    idle_ms: f64,
    /// Each run's throughput differs by up to this share.
    jitter: f64,
    /// The share of the runs with a stall, at any rate.
    stalls: f64,
}

const QUIET: Model = Model { throughput: 10_000.0, idle_ms: 2.0, jitter: 0.0, stalls: 0.0 };

fn trial(per_second: f64, p50_ms: f64, p99_ms: f64) -> Trial {
    let [p50, p99] = [p50_ms, p99_ms].map(|ms| Duration::from_secs_f64(ms / 1e3));
    Trial {
        per_second,
        throughput: per_second,
        p50,
        p99,
        lag: Duration::ZERO,
        outcome: if p99 <= LIMIT { Outcome::Kept } else { Outcome::Exceeded },
        failure: None,
        busy: 0.1,
        utilization: Utilization { cpus: 4, ..Utilization::default() },
    }
}

impl Model {
    /// The highest rate within the limit, without noise.
    fn capacity(self) -> f64 {
        self.throughput * (1.0 - self.idle_ms / 20.0)
    }

    fn run(self, per_second: f64, random: &mut Random) -> Trial {
        let throughput = self.throughput * (1.0 + self.jitter * (2.0 * random.unit() - 1.0));
        let p99_ms = self.idle_ms / (1.0 - per_second / throughput).max(0.001);
        let stall_ms = if random.unit() < self.stalls { 200.0 } else { 0.0 };
        trial(per_second, p99_ms / 4.0, p99_ms + stall_ms)
    }

    /// Searches once for each seed. The closed loop has a third to three times the throughput.
    fn searches(self) -> impl Iterator<Item = (Search, Verdict)> {
        (0..SEEDS as u64).map(move |seed| {
            let mut random = Random::new(seed);
            let closed = self.throughput * 3f64.powf(2.0 * random.unit() - 1.0);
            search(closed, |plan| self.run(plan.per_second, &mut random))
        })
    }

    /// The rates that searches find.
    fn rates(self) -> Vec<f64> {
        let rate = |(_, verdict)| match verdict {
            Verdict::Found { per_second, .. } => Some(per_second),
            _ => None,
        };
        self.searches().filter_map(rate).collect()
    }

    /// Counts the rates that are above the capacity, or whose 1.3-fold is not.
    fn wrong(self, rates: &[f64]) -> usize {
        rates.iter().filter(|rate| !(**rate..**rate * 1.3).contains(&self.capacity())).count()
    }
}

fn search(throughput: f64, mut run: impl FnMut(Plan) -> Trial) -> (Search, Verdict) {
    let mut search = Search::new(LIMIT, LASTS, throughput);
    loop {
        match search.next() {
            Step::Run(plan) => search.record(run(plan)),
            Step::Done(verdict) => return (search, verdict),
        }
    }
}

#[test]
fn without_noise_the_rate_is_at_most_an_eighth_below_the_capacity() {
    for (throughput, idle_ms) in [(60.0, 5.0), (10_000.0, 2.0), (10_000.0, 18.0), (3e6, 0.1)] {
        let model = Model { throughput, idle_ms, ..QUIET };
        for (search, verdict) in model.searches() {
            let Verdict::Found { per_second, .. } = verdict else { panic!("{search:?}") };
            let share = per_second / model.capacity();
            assert!((0.875..=1.0).contains(&share), "{share}");
            assert!(search.trials().len() <= 21, "{search:?}");
        }
    }
}

#[test]
fn with_some_noise_nearly_every_search_finds_the_rate() {
    let model = Model { jitter: 0.08, stalls: 0.05, ..QUIET };
    let rates = model.rates();
    assert!(rates.len() >= SEEDS * 95 / 100, "{}", rates.len());
    assert!(model.wrong(&rates) <= SEEDS / 100, "{}", model.wrong(&rates));
}

#[test]
fn with_many_stalls_searches_are_inconclusive_instead_of_wrong() {
    for stalls in [0.2, 0.4, 0.6] {
        let model = Model { jitter: 0.08, stalls, ..QUIET };
        let rates = model.rates();
        assert!(model.wrong(&rates) <= SEEDS / 50, "{stalls}: {}", model.wrong(&rates));
        assert!(stalls < 0.5 || rates.len() <= SEEDS / 20, "{stalls}: {}", rates.len());
    }
}

#[test]
fn no_rate_is_reported_that_the_search_has_seen_far_exceeded() {
    let mut inconclusive = 0;
    for (search, verdict) in (Model { jitter: 0.5, stalls: 0.1, ..QUIET }).searches() {
        assert!(search.trials().len() <= RUNS_MAX);
        let Verdict::Found { per_second, .. } = verdict else {
            inconclusive += usize::from(text(&search, &verdict).starts_with("Inconclusive: "));
            continue;
        };
        let kept = || search.trials().iter().filter(|it| it.is_kept()).map(|it| it.per_second);
        assert!(kept().filter(|rate| *rate == per_second).count() >= 3);
        assert!(kept().all(|rate| rate < per_second * 1.26), "{search:?}");
    }
    assert!(inconclusive >= SEEDS / 4, "{inconclusive}");
}

#[test]
fn a_series_of_stalls_is_not_mistaken_for_the_capacity() {
    let (mut random, mut number) = (Random::new(0), 0);
    let (_, verdict) = search(4_000.0, |plan| {
        number += 1;
        let stalls = if (2..=6).contains(&number) { 1.0 } else { 0.0 };
        Model { stalls, ..QUIET }.run(plan.per_second, &mut random)
    });
    assert_eq!(verdict, Verdict::Inconclusive(Doubt::Inconsistent), "not a rate near 2,000");
}

#[test]
fn a_limit_that_no_rate_keeps_gives_the_best_run() {
    for (search, verdict) in (Model { idle_ms: 25.0, ..QUIET }).searches() {
        assert_eq!(verdict, Verdict::NoRate);
        assert!(!verdict.is_success() && search.trials().len() <= 10);
        assert!(text(&search, &verdict).contains("The best p99 was 25."));
    }
}

#[test]
fn a_limit_that_only_the_generator_misses_is_inconclusive() {
    let late = |plan: Plan| Trial { outcome: Outcome::Late, ..trial(plan.per_second, 1.0, 30.0) };
    assert_eq!(search(1_000.0, late).1, Verdict::Inconclusive(Doubt::Disturbed(Bottleneck::Lag)));
}

#[test]
fn a_rate_counts_only_if_the_cluster_is_its_limit() {
    let verdict = |busy, generator| {
        let utilization = Utilization { cpus: 4, busy, generator, ..Utilization::default() };
        let run = |plan: Plan| match plan.per_second {
            rate if rate < 700.0 => trial(rate, 1.0, 2.0),
            rate => Trial {
                outcome: Outcome::Late,
                utilization: utilization.clone(),
                ..trial(rate, 1.0, 30.0)
            },
        };
        let (search, verdict) = search(1_000.0, run);
        assert!(!verdict.is_success());
        json(&search, &verdict)["verdict"].clone()
    };
    assert_eq!([verdict(1.0, 1.0), verdict(4.0, 0.2)], ["at_least", "inconclusive"]);
}

#[test]
fn slow_clusters_get_longer_runs_or_none() {
    let Step::Run(plan) = Search::new(LIMIT, LASTS, 20.0).next() else { panic!("a run") };
    assert_eq!((plan.per_second, plan.lasts), (10.0, Duration::from_secs(10)));
    let too_short = Verdict::Inconclusive(Doubt::TooShort(Duration::from_secs(100)));
    assert_eq!(Search::new(LIMIT, LASTS, 2.0).next(), Step::Done(too_short));
    assert!(matches!(Search::new(LIMIT, LASTS, 0.0).next(), Step::Done(_)));
}

#[test]
fn each_bottleneck_is_named() {
    let cause = |change: fn(&mut Trial)| {
        let mut trial = trial(1_000.0, 10.0, 50.0);
        let member = MemberUtilization { busy: 0.5, ..MemberUtilization::default() };
        trial.utilization =
            Utilization { busy: 0.8, generator: 0.2, members: vec![member], ..trial.utilization };
        change(&mut trial);
        Bottleneck::of(&trial).name()
    };
    assert_eq!(cause(|_| {}), "latency");
    assert_eq!(cause(|it| it.throughput = 900.0), "throughput");
    assert_eq!(cause(|it| it.utilization.io_wait = 0.8), "disk");
    assert_eq!(cause(|it| it.outcome = Outcome::WatchersBehind), "watchers");
    assert_eq!(cause(|it| it.failure = Some("too many requests".into())), "failures");
    assert_eq!(cause(|it| it.utilization.members[0].waiting = 1.0), "starved");
    assert_eq!(cause(|it| it.utilization.members[0].busiest_thread.1 = 0.95), "thread");
    assert_eq!(
        cause(|it| (it.utilization.members[0].busy, it.utilization.busy) = (3.5, 3.8)),
        "cpus"
    );
    assert_eq!(cause(|it| it.utilization.generator = 0.95), "generator");
    assert_eq!(cause(|it| it.busy = 1.0), "generator");
    assert_eq!(cause(|it| (it.busy, it.utilization.busy) = (1.0, 4.0)), "noise");
    assert_eq!(cause(|it| it.utilization.steal = 3.0), "noise");
    assert_eq!(cause(|it| it.outcome = Outcome::Late), "noise");
    let remote = cause(|it| {
        it.utilization.members.clear();
        (it.utilization.busy, it.utilization.io_wait) = (4.0, 1.0);
    });
    assert_eq!(remote, "latency", "this machine does not slow down a cluster elsewhere");
}
