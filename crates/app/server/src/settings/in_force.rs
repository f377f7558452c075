//! The settings of a running node. Each of its parts follows the options that it derives from them.

use super::ClusterSettings;
use parking_lot::Mutex;
use std::fmt;
use std::sync::Arc;
use synod_access::Live;

type Follower = Box<dyn Fn(&ClusterSettings) + Send>;

/// The current values. Clones share them.
#[derive(Clone)]
pub(crate) struct SettingsInForce(Arc<Mutex<State>>);

struct State {
    current: ClusterSettings,
    followers: Vec<Follower>,
}

impl SettingsInForce {
    pub(crate) fn new(current: ClusterSettings) -> Self {
        Self(Arc::new(Mutex::new(State { current, followers: Vec::new() })))
    }

    pub(crate) fn current(&self) -> ClusterSettings {
        self.0.lock().current.clone()
    }

    /// Returns what `derive` makes of the settings, now and after each change. Call it only while the node is assembled: nothing
    /// removes a follower.
    pub(crate) fn follow<T: PartialEq + Send + Sync + 'static>(
        &self,
        derive: impl Fn(&ClusterSettings) -> T + Send + 'static,
    ) -> Live<T> {
        let mut state = self.0.lock();
        let (sender, live) = Live::channel(derive(&state.current));
        state.followers.push(Box::new(move |settings| {
            let derived = derive(settings);
            let has_changed = *sender.borrow() != derived;
            if has_changed {
                sender.send_replace(derived);
            }
        }));
        live
    }

    pub(crate) fn replace(&self, settings: ClusterSettings) {
        let mut state = self.0.lock();
        state.followers.iter().for_each(|follower| follower(&settings));
        state.current = settings;
    }
}

impl fmt::Debug for SettingsInForce {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SettingsInForce").finish_non_exhaustive()
    }
}
