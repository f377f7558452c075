//! Chooses a server for each request.

use crate::server::Known;
use crate::{Health, Policy, Server};
use std::time::Duration;
use synod_placement::{Node, NodeId, Rendezvous, Scheme, ZoneId};
use synod_random::SplitMix64;

/// A server is slow if it takes so many times as long as the median.
const SLOW_FACTOR: u32 = 3;
/// Differences below this do not matter.
const SLOW_MIN: Duration = Duration::from_millis(2);
/// At most one in so many servers is left out: if most seem to be broken, the fault is elsewhere.
const PAUSED_ONE_IN: usize = 2;
/// A failure counts like an answer that takes so many times as long as usual: a server that refuses everything at once is not fast.
const FAILURE_FACTOR: u32 = 10;
/// The same while no server has answered yet.
const FAILURE_TIME: Duration = Duration::from_secs(1);
/// The latency of a server that has not responded yet; not zero, so that its load counts.
const LATENCY_MIN: Duration = Duration::from_micros(1);
/// By how much the load of a server may exceed its share before a key goes to another one, in percent.
const KEY_EXCESS_PERCENT: u64 = 25;
/// So many requests in progress are never too much for the server of a key: each is a large part of a small load.
const KEY_PENDING_MIN: u32 = 8;

/// See the crate's documentation. Times are those since any moment, the same for all calls.
#[derive(Debug)]
pub struct Balancer {
    policy: Policy,
    servers: Vec<Known>,
    /// Where each key belongs.
    places: Rendezvous,
    random: SplitMix64,
}

impl Balancer {
    /// A balancer for these servers.
    #[must_use]
    pub fn new(policy: Policy, servers: &[Server], seed: u64) -> Self {
        let known = |server: &Server| Known::new(*server, None);
        let servers: Vec<Known> = servers.iter().map(known).collect();
        Self { policy, places: places(&servers), servers, random: SplitMix64::new(seed) }
    }

    /// Replaces the list of servers. What is known of those that stay is kept.
    pub fn set_servers(&mut self, now: Duration, servers: &[Server]) {
        let known = |server: &Server| {
            let old = self.servers.iter().find(|known| known.server.id == server.id);
            let mut known = old.cloned().unwrap_or_else(|| Known::new(*server, Some(now)));
            known.server = *server;
            known
        };
        self.servers = servers.iter().map(known).collect();
        self.places = places(&self.servers);
    }

    /// The server for the next request; `None` if there is none. `key` counts only for [`Policy::Key`]. Those in `tried` have
    /// failed to answer this request, and are chosen only if there is no other. [`Self::finished`] must follow.
    pub fn choose(&mut self, now: Duration, key: u64, tried: &[u64]) -> Option<u64> {
        let works = |known: &Known| known.server.weight > 0 && !known.is_paused(now);
        let is_new = |known: &Known| !tried.contains(&known.server.id);
        let mut open = self.places_of(|known| works(known) && is_new(known));
        if open.is_empty() {
            open = self.places_of(|known| !known.is_paused(now) && is_new(known));
        }
        if open.is_empty() {
            open = self.places_of(is_new);
        }
        if open.is_empty() {
            open = self.places_of(|_| true);
        }
        let chosen = match self.policy {
            _ if open.len() < 2 => *open.first()?,
            Policy::Random => self.draw(now, &open),
            Policy::RoundRobin => self.next_in_turn(now, &open),
            Policy::LeastRequests => self.least_loaded(now, open),
            Policy::TwoChoices => self.better_of_two(now, open),
            Policy::Key => self.place_of(now, key, &open),
        };
        self.servers[chosen].pending += 1;
        Some(self.servers[chosen].server.id)
    }

    /// Tells how long an answer took, and whether the server did its work. For a request that is refused because it is wrong, see
    /// [`Self::rejected`].
    pub fn answered(&mut self, now: Duration, server: u64, took: Duration, succeeded: bool) {
        let Some(place) = self.place_in_use(now, server) else { return };
        if succeeded {
            self.servers[place].add_latency(now, took);
            self.servers[place].errors.count(false);
        } else {
            let penalty = self.failure_time();
            self.servers[place].failed(now, took, penalty);
        }
        self.eject_if_bad(now, place);
    }

    /// Tells that the server refused a request as wrong, such as with HTTP's 404. That is no failure, but it counts as taking at least
    /// the usual time: a server that refuses everything at once gets no more than its share.
    pub fn rejected(&mut self, now: Duration, server: u64, took: Duration) {
        let Some(place) = self.place_in_use(now, server) else { return };
        let usual = self.servers[place].typical_time().or_else(|| self.median(Known::typical_time));
        let known = &mut self.servers[place];
        known.errors.count(false);
        if let Some(usual) = usual {
            known.add_latency(now, took.max(usual));
            known.errors.hold(now, usual.saturating_sub(took));
            self.eject_if_bad(now, place);
        } else {
            known.errors.hold(now, FAILURE_TIME / FAILURE_FACTOR);
        }
    }

    /// The place of a server, unless it is ejected: its late responses must not count when it returns.
    fn place_in_use(&self, now: Duration, server: u64) -> Option<usize> {
        self.place_of_server(server).filter(|place| !self.servers[*place].is_paused(now))
    }

    fn eject_if_bad(&mut self, now: Duration, place: usize) {
        let is_slow = self.is_slow(place);
        let is_slow = self.servers[place].is_slow_for_long(now, is_slow);
        let is_other = |(other, known): &(usize, &Known)| *other != place && !known.is_paused(now);
        let others = self.servers.iter().enumerate().filter(is_other);
        // Failures that even the best server has are caused by the requests.
        let usual_rate = others.map(|(_, known)| known.errors.rate).fold(1.0, f64::min);
        let paused = self.servers.iter().filter(|known| known.is_paused(now)).count();
        let may_pause = paused < self.servers.len() / PAUSED_ONE_IN;
        if may_pause && (is_slow || self.servers[place].is_broken(usual_rate)) {
            self.servers[place].pause(now);
        }
    }

    /// Tells that there was no answer in time. The server has failed only if others answer much sooner: if all have too much to do,
    /// none can be left out.
    pub fn timed_out(&mut self, now: Duration, server: u64, waited: Duration) {
        // This remembers an overload for some seconds.
        let usual = self.median(|known| known.recent_time().map(|_| known.expected(now)));
        let has_failed = usual.is_none_or(|usual| waited > usual * SLOW_FACTOR);
        self.answered(now, server, waited, !has_failed);
    }

    /// Tells that the server fails others: if it fails here, too, once is enough. Returns whether there is such a server.
    pub fn suspect(&mut self, server: u64) -> bool {
        let place = self.place_of_server(server);
        place.is_some_and(|place| {
            self.servers[place].suspect();
            true
        })
    }

    /// Tells that the client gave up after `waited`, without an answer. That counts only if answers usually take less.
    pub fn abandoned(&mut self, now: Duration, server: u64, waited: Duration) {
        let Some(place) = self.place_in_use(now, server) else { return };
        let known = &self.servers[place];
        let usual = known.typical_time().or_else(|| self.median(Known::typical_time));
        if usual.is_some_and(|usual| waited >= usual.max(known.expected(now))) {
            self.servers[place].add_latency(now, waited);
            self.eject_if_bad(now, place);
        }
    }

    /// Tells that the server has nothing more to do for a request.
    pub fn finished(&mut self, server: u64) {
        if let Some(place) = self.place_of_server(server) {
            let pending = &mut self.servers[place].pending;
            *pending = pending.saturating_sub(1);
        }
    }

    fn place_of_server(&self, server: u64) -> Option<usize> {
        self.servers.iter().position(|known| known.server.id == server)
    }

    /// What is known of each server, in the order in which they were given.
    pub fn health(&self, now: Duration) -> impl Iterator<Item = Health> {
        self.servers.iter().map(move |known| known.health(now))
    }

    fn places_of(&self, is_wanted: impl Fn(&Known) -> bool) -> Vec<usize> {
        (0..self.servers.len()).filter(|place| is_wanted(&self.servers[*place])).collect()
    }

    /// Draws a server by weight, and keeps it unless another one has less load even with this request. So idle servers, which all
    /// tie, get requests by their weights.
    fn least_loaded(&mut self, now: Duration, mut open: Vec<usize>) -> usize {
        let drawn = self.draw(now, &open);
        let begin = self.random.below(open.len() as u64) as usize;
        open.rotate_left(begin);
        let load = |place: usize, more: f64| {
            let known = &self.servers[place];
            (known.load(now) + more) / known.weight(now) as f64
        };
        let least = open.into_iter().min_by(|a, b| load(*a, 1.0).total_cmp(&load(*b, 1.0)));
        least.filter(|least| load(*least, 1.0) <= load(drawn, 0.0)).unwrap_or(drawn)
    }

    /// Draws two servers by weight, and keeps the first unless the second will respond sooner. Equal idle servers tie, whatever their
    /// weights, so the draw decides.
    fn better_of_two(&mut self, now: Duration, mut open: Vec<usize>) -> usize {
        let first = self.draw(now, &open);
        open.retain(|place| *place != first);
        let second = self.draw(now, &open);
        let (one, other) = (&self.servers[first], &self.servers[second]);
        let (weight, other_weight) = (one.weight(now) as f64, other.weight(now) as f64);
        let mut wait = one.load(now) / weight + 1.0 / weight.max(other_weight);
        let mut other_wait = (other.load(now) + 1.0) / other_weight;
        if one.is_worse_than(other, now) || other.is_worse_than(one, now) {
            wait *= one.expected(now).max(LATENCY_MIN).as_secs_f64();
            other_wait *= other.expected(now).max(LATENCY_MIN).as_secs_f64();
        }
        if other_wait < wait { second } else { first }
    }

    fn draw(&mut self, now: Duration, open: &[usize]) -> usize {
        let weight = |place: &usize| self.servers[*place].weight(now);
        let total = open.iter().map(weight).sum();
        let mut drawn = self.random.below(total);
        let found = open.iter().find(|place| {
            let weight = weight(place);
            let is_it = drawn < weight;
            drawn = drawn.saturating_sub(weight);
            is_it
        });
        *found.expect("the number is below the sum")
    }

    /// Smooth weighted round robin: each server earns its weight as credit. The one with the most credit is chosen, and pays the sum.
    fn next_in_turn(&mut self, now: Duration, open: &[usize]) -> usize {
        let mut total = 0;
        for place in open {
            let weight = self.servers[*place].weight(now).cast_signed();
            self.servers[*place].credit += weight;
            total += weight;
        }
        let credit = |place: &&usize| (self.servers[**place].credit, std::cmp::Reverse(**place));
        let chosen = *open.iter().max_by_key(credit).expect("there are two");
        self.servers[chosen].credit -= total;
        chosen
    }

    fn place_of(&self, now: Duration, key: u64, open: &[usize]) -> usize {
        // A server in slow start takes a growing part of its keys, so that each key moves once.
        let ramp = |place: &usize| self.servers[*place].ramp_percent(now);
        let ramp_needed = SplitMix64::new(key).below(open.iter().map(ramp).max().unwrap_or(1));
        let open: Vec<usize> = open.iter().copied().filter(|it| ramp(it) > ramp_needed).collect();
        let weight = |place: &usize| u64::from(self.servers[*place].server.weight.max(1));
        let weights: u64 = open.iter().map(weight).sum();
        // Errors count in the sum, so that no keys spill over to a server that only looks idle. They push no key off its own server.
        let pending: u64 = open.iter().map(|place| self.servers[*place].load(now) as u64).sum();
        let has = |place: &&usize, node: NodeId| self.servers[**place].server.id == node.0;
        let has_space = |node: NodeId| {
            let place = open.iter().find(|place| has(place, node));
            place.is_some_and(|place| {
                let own = self.servers[*place].pending;
                let allowed = (pending + 1) * weight(place) * (100 + KEY_EXCESS_PERCENT);
                own < KEY_PENDING_MIN || u64::from(own) * weights * 100 < allowed
            })
        };
        let found = self.places.choose(key, &has_space);
        let found = found.and_then(|node| open.iter().find(|place| has(place, node)));
        found.copied().unwrap_or(open[0])
    }

    fn is_slow(&self, place: usize) -> bool {
        let Some(own) = self.servers[place].usual_times() else { return false };
        // Either of them can differ by chance.
        (0..own.len()).all(|kind| {
            let usual = self.median(|known| known.usual_times().map(|times| times[kind]));
            usual.is_some_and(|usual| own[kind] > SLOW_MIN && own[kind] > usual * SLOW_FACTOR)
        })
    }

    fn failure_time(&self) -> Duration {
        self.median(Known::recent_time).map_or(FAILURE_TIME, |usual| usual * FAILURE_FACTOR)
    }

    /// The median over the servers for which there is such a time.
    fn median(&self, time: impl Fn(&Known) -> Option<Duration>) -> Option<Duration> {
        let mut all: Vec<Duration> = self.servers.iter().filter_map(time).collect();
        all.sort();
        all.get(all.len().saturating_sub(1) / 2).copied()
    }
}

fn places(servers: &[Known]) -> Rendezvous {
    let node = |Known { server, .. }: &Known| Node {
        id: NodeId(server.id),
        zone: ZoneId(0),
        capacity: server.weight,
    };
    Rendezvous::new(&servers.iter().map(node).collect::<Vec<Node>>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    const SECOND: Duration = Duration::from_secs(1);
    const FAST: Duration = Duration::from_millis(1);

    fn servers(weights: &[u32]) -> Vec<Server> {
        (0..).zip(weights).map(|(id, weight)| Server { id, weight: *weight }).collect()
    }

    /// How many of 1,000 requests each server gets, if all are answered at once.
    fn shares(balancer: &mut Balancer, now: Duration) -> BTreeMap<u64, u32> {
        let mut shares = BTreeMap::new();
        for key in 0..1000 {
            let server = balancer.choose(now, key, &[]).unwrap();
            balancer.answered(now, server, FAST, true);
            balancer.finished(server);
            *shares.entry(server).or_default() += 1;
        }
        shares
    }

    /// How many of 1,000 requests the last one of four servers gets in a second, if each takes half a millisecond to one and a half.
    fn share_of_last(balancer: &mut Balancer, second: u32) -> u32 {
        let mut random = SplitMix64::new(second.into());
        let mut share = 0;
        for key in 0..1000 {
            let now = second * SECOND + Duration::from_millis(key);
            let server = balancer.choose(now, key, &[]).unwrap();
            share += u32::from(server == 3);
            balancer.answered(now, server, Duration::from_micros(500 + random.below(1000)), true);
            balancer.finished(server);
        }
        share
    }

    #[test]
    fn weights_count() {
        for policy in Policy::ALL {
            let shares = shares(&mut Balancer::new(policy, &servers(&[1, 2, 0, 1]), 1), SECOND);
            assert!(shares[&0].abs_diff(250) < 50, "{policy}: {shares:?}");
            assert!(shares[&1].abs_diff(500) < 50, "{policy}: {shares:?}");
            assert_eq!(shares.get(&2), None, "{policy}");
        }
    }

    #[test]
    fn a_broken_server_is_left_out_for_a_while_and_returns_slowly() {
        for policy in Policy::ALL {
            let mut balancer = Balancer::new(policy, &servers(&[1, 1, 1, 1]), 1);
            let mut failed = 0;
            for key in 0..1000 {
                let server = balancer.choose(SECOND, key, &[]).unwrap();
                failed += u32::from(server == 3);
                balancer.answered(SECOND, server, FAST, server != 3);
                balancer.finished(server);
            }
            assert!((1..=5).contains(&failed), "{policy}: {failed}");
            // Policies that look at the load avoid it before it is ejected.
            (failed..5).for_each(|_| balancer.answered(SECOND, 3, FAST, false));
            assert!(!shares(&mut balancer, 5 * SECOND).contains_key(&3), "{policy}");
            let (back, later) = (share_of_last(&mut balancer, 7), share_of_last(&mut balancer, 60));
            assert!(back < later, "{policy}: {back}, then {later}");
            assert!(later > 100, "{policy}: {later}");
        }
    }

    #[test]
    fn a_server_that_refuses_everything_at_once_is_not_preferred() {
        for (count, broken) in [(2, 1), (9, 6)] {
            let mut balancer = Balancer::new(Policy::TwoChoices, &servers(&vec![1; count]), 1);
            let mut failed = 0;
            for key in 0..1000 {
                let now = SECOND + Duration::from_millis(key);
                let server = balancer.choose(now, key, &[]).unwrap();
                let succeeds = server >= broken;
                failed += u32::from(!succeeds);
                balancer.answered(now, server, if succeeds { 10 * FAST } else { FAST }, succeeds);
                balancer.finished(server);
            }
            assert!(failed < 150, "{broken} of {count}: {failed}");
        }
    }

    #[test]
    fn one_slow_answer_does_not_count_for_long() {
        let mut balancer = Balancer::new(Policy::TwoChoices, &servers(&[1, 1, 1, 1]), 1);
        shares(&mut balancer, SECOND);
        balancer.answered(SECOND, 3, SECOND, true);
        assert!(share_of_last(&mut balancer, 2) < 100);
        let shares: Vec<u32> = (3..60).map(|second| share_of_last(&mut balancer, second)).collect();
        assert!(shares[56] > 100, "{shares:?}");
    }

    #[test]
    fn requests_that_differ_do_not_make_servers_differ() {
        // In percent, how many requests take a hundred times as long as the others.
        for percent in [10, 30, 45, 50, 55, 70, 90] {
            let mut balancer = Balancer::new(Policy::RoundRobin, &servers(&[1; 8]), 1);
            let (mut random, mut was_left_out) = (SplitMix64::new(percent), false);
            // The last server needs ten times as long from the middle on.
            for request in 0..40_000 {
                let now = SECOND + 10 * FAST * request;
                let server = balancer.choose(now, 0, &[]).unwrap();
                let took = if random.below(100) < percent { 100 * FAST } else { FAST };
                let is_slow = server == 7 && request >= 20_000;
                balancer.answered(now, server, if is_slow { 10 * took } else { took }, true);
                balancer.finished(server);
                for server in balancer.health(now).filter(|it| it.is_left_out) {
                    assert!(server.server == 7 && request >= 20_000, "{percent}%: {server:?}");
                    was_left_out = true;
                }
            }
            assert!(was_left_out, "{percent}%");
        }
    }

    #[test]
    fn any_weight_is_possible() {
        for policy in Policy::ALL {
            let mut balancer = Balancer::new(policy, &servers(&[u32::MAX, u32::MAX, 1]), 1);
            assert!(shares(&mut balancer, SECOND)[&0] > 300, "{policy}");
        }
    }

    #[test]
    fn if_all_seem_broken_all_are_used() {
        let mut balancer = Balancer::new(Policy::TwoChoices, &servers(&[1, 1, 1]), 1);
        for key in 0..1000 {
            let server = balancer.choose(SECOND, key, &[]).unwrap();
            balancer.answered(SECOND, server, FAST, false);
            balancer.finished(server);
        }
        assert!(shares(&mut balancer, SECOND).len() >= 2);
        assert_eq!(Balancer::new(Policy::Random, &[], 1).choose(SECOND, 0, &[]), None);
    }

    #[test]
    fn a_server_that_hangs_is_left_out_though_all_its_clients_give_up() {
        let mut balancer = Balancer::new(Policy::RoundRobin, &servers(&[1, 1, 1, 1]), 1);
        for key in 0..1000 {
            let now = SECOND + 2 * FAST * key as u32;
            let server = balancer.choose(now, key, &[]).unwrap();
            match server {
                3 => balancer.abandoned(now, server, SECOND),
                _ => balancer.answered(now, server, FAST, true),
            }
            balancer.finished(server);
        }
        assert!(!shares(&mut balancer, 3 * SECOND).contains_key(&3));
    }

    #[test]
    fn late_answers_do_not_count_against_a_server_that_returns() {
        let mut balancer = Balancer::new(Policy::RoundRobin, &servers(&[1, 1, 1, 1]), 1);
        shares(&mut balancer, SECOND);
        (0..5).for_each(|_| balancer.answered(SECOND, 3, FAST, false));
        (0..100).for_each(|_| balancer.answered(2 * SECOND, 3, SECOND, true));
        balancer.answered(7 * SECOND, 3, FAST, true);
        assert!(balancer.health(7 * SECOND).all(|server| !server.is_left_out));
    }

    #[test]
    fn a_server_that_fails_others_may_fail_once() {
        for (is_suspected, failures) in [(false, 5), (true, 1)] {
            let mut balancer = Balancer::new(Policy::RoundRobin, &servers(&[1, 1, 1, 1]), 1);
            if is_suspected {
                balancer.suspect(2);
                balancer.suspect(3);
            }
            let mut failed = 0;
            for key in 0..100 {
                let server = balancer.choose(SECOND, key, &[]).unwrap();
                failed += u32::from(server == 3);
                balancer.answered(SECOND, server, FAST, server != 3);
                balancer.finished(server);
            }
            assert_eq!(failed, failures);
            assert!(shares(&mut balancer, SECOND).contains_key(&2), "it works here");
        }
    }

    #[test]
    fn a_server_without_answers_in_time_is_left_out_unless_all_are_late() {
        for (late, left_out) in [(3..4, 1), (0..4, 0)] {
            let mut balancer = Balancer::new(Policy::RoundRobin, &servers(&[1, 1, 1, 1]), 1);
            for key in 0..1000 {
                let server = balancer.choose(SECOND, key, &[]).unwrap();
                // The servers become slower and slower.
                let took = if left_out == 0 { FAST * key as u32 } else { FAST };
                match late.contains(&server) && key >= 500 {
                    true => balancer.timed_out(SECOND, server, SECOND),
                    false => balancer.answered(SECOND, server, took, true),
                }
                balancer.finished(server);
            }
            assert_eq!(balancer.health(SECOND).filter(|it| it.is_left_out).count(), left_out);
        }
    }

    #[test]
    fn a_server_is_tried_again_only_if_there_is_no_other() {
        for policy in Policy::ALL {
            let mut balancer = Balancer::new(policy, &servers(&[1, 1, 1]), 1);
            for key in 0..100 {
                let mut tried = Vec::new();
                for _ in 0..3 {
                    let server = balancer.choose(SECOND, key, &tried).unwrap();
                    assert!(!tried.contains(&server), "{policy}");
                    tried.push(server);
                    balancer.finished(server);
                }
                let again = balancer.choose(SECOND, key, &tried).unwrap();
                balancer.finished(again);
            }
            assert!(balancer.health(SECOND).all(|server| server.pending == 0), "{policy}");
        }
    }

    #[test]
    fn a_key_keeps_its_server_when_others_come_and_go() {
        let (all, mut balancer) =
            (servers(&[1; 10]), Balancer::new(Policy::Key, &servers(&[1; 10]), 1));
        let place = |balancer: &mut Balancer, key| {
            let server = balancer.choose(SECOND, key, &[]).unwrap();
            balancer.answered(SECOND, server, FAST, true);
            balancer.finished(server);
            server
        };
        let before: Vec<u64> = (0..1000).map(|key| place(&mut balancer, key)).collect();
        balancer.set_servers(SECOND, &all[1..]);
        let moved = (0..1000).filter(|key| place(&mut balancer, *key) != before[*key as usize]);
        assert_eq!(moved.count(), before.iter().filter(|server| **server == 0).count());
    }
}
