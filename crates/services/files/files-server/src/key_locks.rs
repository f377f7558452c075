//! Lets the writes of one gateway to one object take turns. They would refuse each other's entries otherwise.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use synod_files_rules::Name;
use tokio::sync::OwnedMutexGuard;

type Turns = Arc<tokio::sync::Mutex<()>>;

/// Has an entry for each object that a request writes or waits for, with the number of those requests.
#[derive(Debug, Default)]
pub(crate) struct KeyLocks(Mutex<HashMap<Name, (Turns, usize)>>);

/// The turn of one request.
#[derive(Debug)]
pub(crate) struct Turn<'a> {
    locks: &'a KeyLocks,
    name: &'a Name,
    _held: Option<OwnedMutexGuard<()>>,
}

impl KeyLocks {
    pub(crate) async fn take_turn<'a>(&'a self, name: &'a Name) -> Turn<'a> {
        let turns = {
            let mut all = self.0.lock();
            let (turns, requests) = all.entry(name.clone()).or_default();
            *requests += 1;
            Arc::clone(turns)
        };
        // It exists before the wait, so that a request that gives up is not counted any more.
        let mut turn = Turn { locks: self, name, _held: None };
        turn._held = Some(turns.lock_owned().await);
        turn
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut all = self.locks.0.lock();
        let (_, requests) = all.get_mut(self.name).expect("this request is counted");
        *requests -= 1;
        if *requests == 0 {
            all.remove(self.name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[tokio::test]
    async fn requests_take_turns_and_leave_nothing_behind() {
        let (locks, name) = (KeyLocks::default(), Name::new("abc", "key").unwrap());
        let first = locks.take_turn(&name).await;
        assert!(locks.take_turn(&name).now_or_never().is_none());
        drop(first);
        assert!(locks.0.lock().is_empty());
    }
}
