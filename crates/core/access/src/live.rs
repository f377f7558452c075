//! A value that follows the cluster's settings while the node runs.

use std::future::pending;
use tokio::sync::watch;

/// The current value of an option. Clones see the same one. Made from a plain value, it never changes.
#[derive(Debug)]
pub struct Live<T>(watch::Receiver<T>);

impl<T> Live<T> {
    /// Returns what changes the value, and the value.
    pub fn channel(value: T) -> (watch::Sender<T>, Self) {
        let (sender, receiver) = watch::channel(value);
        (sender, Self(receiver))
    }

    /// A copy of the current value.
    #[must_use]
    pub fn get(&self) -> T
    where
        T: Clone,
    {
        self.0.borrow().clone()
    }

    /// Uses the current value without a copy. `read` holds a lock, so it must be quick, and must not read this value again.
    pub fn with<R>(&self, read: impl FnOnce(&T) -> R) -> R {
        read(&self.0.borrow())
    }

    /// Completes at the first change after this call. Call it before you read the value, so that you miss no change.
    pub fn changed(&self) -> impl Future<Output = ()> + use<T> {
        let mut receiver = self.0.clone();
        receiver.mark_unchanged();
        async move {
            if receiver.changed().await.is_err() {
                pending().await
            }
        }
    }
}

impl<T> Clone for Live<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T> From<T> for Live<T> {
    fn from(value: T) -> Self {
        Self::channel(value).1
    }
}

impl<T: Default> Default for Live<T> {
    fn default() -> Self {
        T::default().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[test]
    fn only_a_change_after_the_call_counts() {
        let (sender, live) = Live::channel(1);
        sender.send_replace(2);
        assert_eq!(live.changed().now_or_never(), None);
        let changed = live.changed();
        sender.send_replace(3);
        assert_eq!((changed.now_or_never(), live.get()), (Some(()), 3));
        assert_eq!(Live::from(1).changed().now_or_never(), None);
    }
}
