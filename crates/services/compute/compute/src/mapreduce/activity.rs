//! Detects a program that does nothing.

use std::future::pending;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::timeout;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Running,
    /// The node has no input for the program yet, which is not the program's fault.
    Excused,
    Ended,
}

/// What the tasks that serve the pipes of a program observe.
#[derive(Debug, Default)]
pub(super) struct Activity(watch::Sender<State>);

impl Activity {
    /// Records that the program has read or written.
    pub(super) fn record(&self) {
        self.0.send_modify(|_| ());
    }

    /// Waits for the program's input. That time does not count.
    pub(super) async fn excuse<T>(&self, input: impl Future<Output = T>) -> T {
        self.change(State::Running, State::Excused);
        let input = input.await;
        self.change(State::Excused, State::Running);
        input
    }

    fn change(&self, from: State, to: State) {
        self.0.send_modify(|state| *state = if *state == from { to } else { *state });
    }

    /// Returns once nothing was recorded for `limit`, counted from this call.
    pub(super) async fn idle(&self, limit: Option<Duration>) -> Duration {
        let Some(limit) = limit else { return pending().await };
        let mut changes = self.0.subscribe();
        while timeout(limit, changes.changed()).await.is_ok() || *changes.borrow() == State::Excused
        {
        }
        limit
    }

    /// Records that the program and its process group are gone.
    pub(super) fn end(&self) {
        self.0.send_replace(State::Ended);
    }

    /// Returns after [`Activity::end`].
    pub(super) async fn ended(&self) {
        let mut changes = self.0.subscribe();
        let _sender_lives = changes.wait_for(|state| *state == State::Ended).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_program_is_not_idle_while_it_waits_for_input() {
        let (activity, limit) = (Activity::default(), Duration::from_millis(1));
        tokio::select! {
            biased;
            () = activity.excuse(tokio::time::sleep(50 * limit)) => {}
            _ = activity.idle(Some(limit)) => panic!("the wait has counted"),
        }
        assert_eq!(activity.idle(Some(limit)).await, limit);
    }
}
