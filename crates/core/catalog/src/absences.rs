//! Judges which members are away, on the leader of group 0, by its own contact with them.
//!
//! The replicas of a member that is away are recreated elsewhere. That costs much, and is in vain if the member comes back, so
//! it takes a while. If many members are silent, or a whole zone, the network or the power is the likely reason, and no member is
//! declared away until they are back.

use crate::Places;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use synod_consensus::{Instant, StoreId};

/// No member is declared away while more than a quarter of those that are not away yet are silent.
const SILENT_ONE_IN: usize = 4;

/// Since when the leader has not heard from members.
#[derive(Clone, Debug, Default)]
pub struct Absences(BTreeMap<StoreId, Instant>);

impl Absences {
    /// Takes note of the members that the leader reaches `now`. Returns a member for which `places` should say something else,
    /// and whether that one is away now.
    pub fn see(
        &mut self,
        now: Instant,
        members: &BTreeSet<StoreId>,
        reached: &impl Fn(StoreId) -> bool,
        places: &Places,
        repair_after: Duration,
    ) -> Option<(StoreId, bool)> {
        self.0.retain(|store, _| members.contains(store) && !reached(*store));
        for store in members.iter().filter(|store| !reached(**store)) {
            self.0.entry(*store).or_insert(now);
        }
        let back = members.iter().find(|store| places.is_away(**store) && reached(**store));
        if let Some(store) = back {
            return Some((*store, false));
        }
        if self.are_many(members, places) {
            return None;
        }
        let is_away = |(store, since): &(&StoreId, &Instant)| {
            !places.is_away(**store) && now.since(**since) >= repair_after
        };
        self.0.iter().find(is_away).map(|(store, _)| (*store, true))
    }

    /// Whether so many members are silent that they have probably not failed one by one. Those that are away already have been
    /// replaced, and do not count.
    fn are_many(&self, members: &BTreeSet<StoreId>, places: &Places) -> bool {
        let others: Vec<StoreId> =
            members.iter().copied().filter(|store| !places.is_away(*store)).collect();
        let allowed = (others.len() / SILENT_ONE_IN).max(1);
        let mut zones: BTreeMap<String, (usize, usize)> = BTreeMap::new();
        for store in &others {
            let (all, silent) = zones.entry(places.settings(*store).zone).or_default();
            *all += 1;
            *silent += usize::from(self.0.contains_key(store));
        }
        // A zone of one member fails as often as that.
        let has_lost_zone = zones.values().any(|(all, silent)| *all > 1 && all == silent);
        zones.values().map(|(_, silent)| silent).sum::<usize>() > allowed || has_lost_zone
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::tests::{Meta, members};
    use crate::{PlaceSettings, PutIfUnchanged, set_away};

    const GRACE: Duration = Duration::from_secs(600);

    /// Five members, of which 4 and 5 are a zone.
    fn meta() -> Meta {
        let mut meta = Meta::new();
        for store in [4, 5] {
            let settings = PlaceSettings { zone: "b".into(), capacity: 1 };
            let key = PlaceSettings::key(StoreId(store));
            assert!(
                meta.apply(&PutIfUnchanged::default().and_put(key, settings.encode()).command())
            );
        }
        meta
    }

    fn at(seconds: u64) -> Instant {
        Instant(seconds * 1_000_000)
    }

    fn see(absences: &mut Absences, meta: &Meta, now: u64, silent: &[u64]) -> Option<(u64, bool)> {
        let reached = |store: StoreId| !silent.contains(&store.0);
        let places = Places::read(&meta.reader()).unwrap();
        let seen = absences.see(at(now), &members(5), &reached, &places, GRACE);
        seen.map(|(store, is_away)| (store.0, is_away))
    }

    #[test]
    fn a_member_is_away_after_a_while_and_back_at_once() {
        let (mut meta, mut absences) = (meta(), Absences::default());
        assert_eq!(see(&mut absences, &meta, 0, &[2]), None);
        assert_eq!(see(&mut absences, &meta, 500, &[]), None);
        assert_eq!(see(&mut absences, &meta, 501, &[2]), None);
        assert_eq!(see(&mut absences, &meta, 1100, &[2]), None, "it was there in between");
        assert_eq!(see(&mut absences, &meta, 1101, &[2]), Some((2, true)));
        assert!(meta.apply(&set_away(StoreId(2), true)));
        assert_eq!(see(&mut absences, &meta, 1102, &[2]), None);
        assert_eq!(see(&mut absences, &meta, 1103, &[]), Some((2, false)));
    }

    #[test]
    fn members_that_fail_one_after_the_other_are_away() {
        let (mut meta, mut absences) = (meta(), Absences::default());
        for (from, silent, found) in
            [(0, &[5][..], 5), (10_000, &[4, 5], 4), (20_000, &[3, 4, 5], 3)]
        {
            assert_eq!(see(&mut absences, &meta, from, silent), None);
            assert_eq!(see(&mut absences, &meta, from + 600, silent), Some((found, true)));
            assert!(meta.apply(&set_away(StoreId(found), true)));
        }
    }

    #[test]
    fn nobody_is_away_while_many_or_a_whole_zone_are_silent() {
        let (meta, mut absences) = (meta(), Absences::default());
        for (from, silent) in [(0, &[1, 2][..]), (10_000, &[4, 5])] {
            assert_eq!(see(&mut absences, &meta, from, silent), None);
            assert_eq!(see(&mut absences, &meta, from + 5000, silent), None);
        }
        // The other one of the zone is back.
        assert_eq!(see(&mut absences, &meta, 15_001, &[5]), Some((5, true)));
    }
}
