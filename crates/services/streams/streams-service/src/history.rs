//! The offsets of topics and consumer groups in the last hour, as one member has sampled them. Sans-IO.

use crate::consumption::{Consumption, Skippable};
use crate::limits::{HISTORY_POINTS_MAX, HISTORY_SECONDS, HISTORY_SERIES_MAX};
use std::collections::{BTreeMap, VecDeque};
use synod_api::synod::streams::v1 as pb;

/// A topic, or a consumer group in one topic. A group has a series for each topic, because a user may see only some of them.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Subject {
    pub(crate) group: Option<String>,
    pub(crate) topic: String,
}

/// The sums over the partitions of a subject.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub(crate) struct Sums {
    /// The end offsets of a topic, or the committed offsets of a group.
    pub(crate) offsets: u64,
    pub(crate) lag: u64,
    /// The messages that were deleted before the group read them.
    pub(crate) deleted: u64,
    /// The largest of the group's [`Consumption::retention_shares`].
    pub(crate) retention_share: f64,
}

/// A time in seconds since 1970, and the sums then; `None` if a partition was unavailable.
type Point = (u64, Option<Sums>);

#[derive(Default)]
struct Series {
    /// The oldest first.
    points: VecDeque<Point>,
    /// For each partition and committed offset at which a member has messages to read: since when, in seconds since 1970.
    waits: BTreeMap<(u32, u64), u64>,
    /// By partition and committed offset.
    skippable: BTreeMap<(u32, u64), Skippable>,
}

/// The series of each subject.
#[derive(Default)]
pub(crate) struct History(BTreeMap<Subject, Series>);

impl History {
    /// Adds a point to the first subjects of a sample, and forgets all other subjects.
    pub(crate) fn record(&mut self, now_seconds: u64, sample: Vec<(Subject, Option<Sums>)>) {
        let mut old = std::mem::take(&mut self.0);
        let kept = now_seconds.saturating_sub(HISTORY_SECONDS)..now_seconds;
        for (subject, sums) in sample.into_iter().take(HISTORY_SERIES_MAX) {
            let mut series = old.remove(&subject).unwrap_or_default();
            let points = &mut series.points;
            // The cluster time may have gone back.
            points.retain(|(seconds, _)| kept.contains(seconds));
            if points.len() == HISTORY_POINTS_MAX {
                points.pop_front();
            }
            points.push_back((now_seconds, sums));
            self.0.insert(subject, series);
        }
    }

    /// Notes where members have messages to read. Each wait ends with the first sample that lacks it.
    pub(crate) fn record_waits(&mut self, now_seconds: u64, consumptions: &[Consumption]) {
        for consumption in consumptions {
            let Some(series) = self.0.get_mut(&consumption.subject()) else { continue };
            let old = std::mem::take(&mut series.waits);
            for backlog in consumption.backlogs.iter().filter(|it| it.is_waiting()) {
                let place = (backlog.partition, backlog.committed);
                series.waits.insert(place, old.get(&place).copied().unwrap_or(now_seconds));
            }
        }
    }

    /// Notes the offsets that groups need not read.
    pub(crate) fn record_skippable(&mut self, consumptions: &[Consumption]) {
        for consumption in consumptions.iter().filter(|consumption| !consumption.is_partial) {
            let Some(series) = self.0.get_mut(&consumption.subject()) else { continue };
            let old = std::mem::take(&mut series.skippable);
            for backlog in &consumption.backlogs {
                let place = (backlog.partition, backlog.committed);
                let skippable = backlog.skippable(old.get(&place).copied().unwrap_or_default());
                if skippable != Skippable::default() {
                    series.skippable.insert(place, skippable);
                }
            }
        }
    }

    /// Corrects a new sample: the deletion of offsets that had no message for consumers is no loss.
    pub(crate) fn discount_skippable(&self, consumption: &mut Consumption) {
        let Some(series) = self.0.get(&consumption.subject()) else { return };
        for backlog in &mut consumption.backlogs {
            if let Some(known) = series.skippable.get(&(backlog.partition, backlog.committed)) {
                backlog.deleted = backlog.deleted.saturating_sub(known.count);
            }
        }
    }

    /// Tells a new sample what the earlier ones have found.
    pub(crate) fn add_past(&self, consumption: &mut Consumption) {
        let Some(Series { points, waits, .. }) = self.0.get(&consumption.subject()) else { return };
        consumption.past = points.iter().filter_map(|(at, sums)| Some((*at, (*sums)?))).collect();
        for backlog in &mut consumption.backlogs {
            backlog.waiting_since_seconds =
                waits.get(&(backlog.partition, backlog.committed)).copied();
        }
    }

    /// The largest [`Sums::retention_share`] of the last sample.
    pub(crate) fn retention_share(&self) -> f64 {
        let last = self.0.values().filter_map(|series| series.points.back()?.1);
        last.map(|sums| sums.retention_share).fold(0.0, f64::max)
    }

    /// The longest wait of the last sample, in seconds.
    pub(crate) fn longest_wait_seconds(&self) -> u64 {
        let longest = |Series { points, waits, .. }: &Series| {
            Some(points.back()?.0.saturating_sub(*waits.values().min()?))
        };
        self.0.values().filter_map(longest).max().unwrap_or(0)
    }

    /// The sums of a group over the topics that are `shown`, or without a group, those of these topics themselves.
    /// A time at which one of them was unavailable is left out, so that a lag does not seem to fall.
    pub(crate) fn points(
        &self,
        group: Option<&str>,
        shown: impl Fn(&str) -> bool,
    ) -> Vec<pb::HistoryPoint> {
        let series =
            self.0.iter().filter(|(it, _)| it.group.as_deref() == group && shown(&it.topic));
        let mut totals = BTreeMap::new();
        for &(time_seconds, sums) in series.flat_map(|(_, series)| &series.points) {
            let zero = pb::HistoryPoint { time_seconds, offsets: 0, lag: 0 };
            let total = totals.entry(time_seconds).or_insert(Some(zero));
            *total = total.zip(sums).map(|(total, sums)| pb::HistoryPoint {
                time_seconds,
                offsets: total.offsets.saturating_add(sums.offsets),
                lag: total.lag.saturating_add(sums.lag),
            });
        }
        totals.into_values().flatten().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::consumption::Backlog;
    use super::*;

    fn of_group(topic: &str, lag: Option<u64>) -> (Subject, Option<Sums>) {
        let subject = Subject { group: Some("g".into()), topic: topic.into() };
        (subject, lag.map(|lag| Sums { lag, ..Sums::default() }))
    }

    fn lags(history: &History, shown: fn(&str) -> bool) -> Vec<(u64, u64)> {
        history.points(Some("g"), shown).iter().map(|it| (it.time_seconds, it.lag)).collect()
    }

    #[test]
    fn a_sum_has_only_the_shown_topics_and_no_unknown_part() {
        let mut history = History::default();
        history.record(10, vec![of_group("a", Some(1)), of_group("b", Some(2))]);
        history.record(20, vec![of_group("a", Some(3)), of_group("b", None)]);
        assert_eq!(lags(&history, |_| true), [(10, 3)]);
        assert_eq!(lags(&history, |topic| topic == "a"), [(10, 1), (20, 3)]);
        assert!(history.points(None, |_| true).is_empty());
    }

    #[test]
    fn points_are_limited_by_number_and_age_and_stay_in_order() {
        let mut history = History::default();
        (0..1000).for_each(|now| history.record(now, vec![of_group("a", Some(0))]));
        assert_eq!(lags(&history, |_| true).len(), HISTORY_POINTS_MAX);
        history.record(999 + HISTORY_SECONDS, vec![of_group("a", Some(1))]);
        assert_eq!(lags(&history, |_| true), [(999, 0), (999 + HISTORY_SECONDS, 1)]);
        history.record(1000, vec![of_group("a", Some(2))]);
        assert_eq!(lags(&history, |_| true), [(999, 0), (1000, 2)]);
    }

    #[test]
    fn a_wait_begins_again_when_the_offset_moves_or_the_member_leaves() {
        let mut history = History::default();
        let samples = [(10, 7, true), (20, 7, true), (30, 8, true), (40, 8, false), (50, 8, true)];
        let beginnings = samples.map(|(now_seconds, committed, has_member)| {
            let member = has_member.then(String::new);
            let backlogs = vec![Backlog { committed, readable: 100, member, ..Backlog::default() }];
            let mut consumption = Consumption { backlogs, ..Consumption::default() };
            history.record(now_seconds, vec![(consumption.subject(), None)]);
            history.record_waits(now_seconds, std::slice::from_ref(&consumption));
            history.add_past(&mut consumption);
            consumption.backlogs[0].waiting_since_seconds
        });
        assert_eq!(beginnings, [Some(10), Some(10), Some(30), None, Some(50)]);
    }

    /// For samples of the lag and of its readable and deleted offsets: the messages that count as lost.
    fn losses<const N: usize>(samples: [(u64, u64, u64); N]) -> [u64; N] {
        let mut history = History::default();
        samples.map(|(lag, readable, deleted)| {
            let backlog =
                Backlog { lag, readable, deleted, is_examined: true, ..Backlog::default() };
            let mut consumption = Consumption { backlogs: vec![backlog], ..Consumption::default() };
            history.discount_skippable(&mut consumption);
            history.record(10, vec![(consumption.subject(), None)]);
            history.record_skippable(std::slice::from_ref(&consumption));
            consumption.sums().deleted
        })
    }

    #[test]
    fn the_deletion_of_aborted_messages_is_no_loss_but_that_of_others_is() {
        let aborted = [(7, 0, 0), (7, 0, 7), (27, 20, 7), (27, 0, 27), (27, 0, 27)];
        assert_eq!(losses(aborted), [0, 0, 0, 20, 20]);
        let open_then_committed = [(7, 0, 0), (8, 8, 0), (8, 0, 8)];
        assert_eq!(losses(open_then_committed), [0, 0, 8]);
        let deleted_during_a_sample = [(8, 8, 0), (8, 0, 0), (8, 0, 8)];
        assert_eq!(losses(deleted_during_a_sample), [0, 0, 8]);
    }

    #[test]
    fn subjects_are_limited_and_those_that_are_gone_are_forgotten() {
        let mut history = History::default();
        let many = (0..=HISTORY_SERIES_MAX).map(|it| of_group(&it.to_string(), Some(1)));
        history.record(10, many.collect());
        assert_eq!(lags(&history, |_| true), [(10, HISTORY_SERIES_MAX as u64)]);
        history.record(20, vec![of_group("a", Some(1))]);
        assert_eq!(lags(&history, |_| true), [(20, 1)]);
    }
}
