//! A leader's progress for each of its followers, by store.
//!
//! # Invariants
//! Stores are in ascending order, each once. A list is searched faster than a tree here: a group
//! has few stores ([`crate::MEMBERS_MAX`] voters at most), and every message looks one up.

use crate::StoreId;
use crate::progress::Progress;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Followers(Vec<(StoreId, Progress)>);

impl Followers {
    pub(crate) fn get(&self, store: &StoreId) -> Option<&Progress> {
        self.0.iter().find(|(name, _)| name == store).map(|(_, progress)| progress)
    }

    pub(crate) fn get_mut(&mut self, store: &StoreId) -> Option<&mut Progress> {
        self.0.iter_mut().find(|(name, _)| name == store).map(|(_, progress)| progress)
    }

    /// The follower at position `at`, in the order of stores.
    pub(crate) fn at_mut(&mut self, at: usize) -> Option<(StoreId, &mut Progress)> {
        self.0.get_mut(at).map(|(name, progress)| (*name, progress))
    }

    /// Adds `store`, unless it is present.
    pub(crate) fn add(&mut self, store: StoreId, progress: Progress) {
        if let Err(at) = self.0.binary_search_by_key(&store, |(name, _)| *name) {
            self.0.insert(at, (store, progress));
        }
    }

    pub(crate) fn retain(&mut self, mut keep: impl FnMut(&StoreId, &mut Progress) -> bool) {
        self.0.retain_mut(|(name, progress)| keep(name, progress));
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&StoreId, &Progress)> {
        self.0.iter().map(|(name, progress)| (name, progress))
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &StoreId> {
        self.0.iter().map(|(name, _)| name)
    }

    pub(crate) fn values(&self) -> impl Iterator<Item = &Progress> {
        self.0.iter().map(|(_, progress)| progress)
    }

    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut Progress> {
        self.0.iter_mut().map(|(_, progress)| progress)
    }
}

impl FromIterator<(StoreId, Progress)> for Followers {
    fn from_iter<I: IntoIterator<Item = (StoreId, Progress)>>(all: I) -> Self {
        let mut followers = Self(Vec::new());
        all.into_iter().for_each(|(store, progress)| followers.add(store, progress));
        followers
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Instant, LogIndex};

    #[test]
    fn followers_are_in_order_and_each_once_however_they_came() {
        let with = |next| Progress::new(LogIndex(next), Instant(0));
        let stores = [(3, 1), (1, 2), (2, 3), (3, 4)];
        let mut followers: Followers =
            stores.iter().map(|(store, next)| (StoreId(*store), with(*next))).collect();
        assert_eq!(followers.keys().map(|it| it.0).collect::<Vec<_>>(), [1, 2, 3]);
        assert_eq!(followers.get(&StoreId(3)).map(|it| it.next), Some(LogIndex(1)));
        assert_eq!(followers.at_mut(2).map(|(store, _)| store), Some(StoreId(3)));
        assert!(followers.at_mut(3).is_none());
        followers.retain(|store, _| store.0 != 2);
        assert!(followers.get_mut(&StoreId(2)).is_none());
        assert_eq!(followers.len(), 2);
    }
}
