//! Hands the results of a batch of requests to their tasks, with one wake-up of each runtime.
//!
//! If each result woke its task from here, the runtime's thread would often preempt this one after the first. It would then write
//! each response to its socket alone, and sleep again.

use crate::timeline::Timeline;
use synod_access::Failure;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::oneshot;

/// The outcome of a request, and where its time went.
pub(crate) type Timed<T> = (Result<T, Failure>, Timeline);

/// Where the result of a read or a write goes.
#[derive(Debug)]
pub(crate) struct Recipient<T> {
    sender: oneshot::Sender<Timed<T>>,
    /// The runtime that submitted the request, if it is multi-threaded. A current-thread runtime runs tasks only inside `block_on`.
    runtime: Option<Handle>,
}

impl<T> Recipient<T> {
    pub(crate) fn new() -> (Self, oneshot::Receiver<Timed<T>>) {
        let (sender, receiver) = oneshot::channel();
        let has_threads = |it: &Handle| it.runtime_flavor() == RuntimeFlavor::MultiThread;
        (Self { sender, runtime: Handle::try_current().ok().filter(has_threads) }, receiver)
    }

    pub(crate) fn send(self, result: Timed<T>) {
        // The request may have been given up.
        let _ = self.sender.send(result);
    }
}

/// Results, each with its recipient.
pub(crate) type Answers<T> = Vec<(Recipient<T>, Timed<T>)>;

/// Sends all answers. Those for one runtime are sent by one of its tasks.
pub(crate) fn deliver<T: Send + 'static>(mut answers: Answers<T>) {
    while let Some((first, _)) = answers.first() {
        let runtime = first.runtime.clone();
        let id = runtime.as_ref().map(Handle::id);
        let goes_elsewhere = |(recipient, _): &mut (Recipient<T>, _)| {
            recipient.runtime.as_ref().map(Handle::id) != id
        };
        let others = answers.extract_if(.., goes_elsewhere).collect();
        let together = std::mem::replace(&mut answers, others);
        match runtime {
            Some(runtime) if together.len() > 1 => {
                runtime.spawn(async { send_all(together) });
            }
            _ => send_all(together),
        }
    }
}

fn send_all<T>(answers: Answers<T>) {
    for (recipient, result) in answers {
        recipient.send(result);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::runtime::{Builder, Runtime};

    type Receiver = oneshot::Receiver<Timed<u32>>;

    fn with_threads() -> Runtime {
        Builder::new_multi_thread().worker_threads(1).build().unwrap()
    }

    /// Answers to requests from these runtimes, each with its position as the result.
    fn answers_for(runtimes: &[&Runtime]) -> (Answers<u32>, Vec<Receiver>) {
        let answer = |(position, runtime): (u32, &&Runtime)| {
            let _entered = runtime.enter();
            let (recipient, receiver) = Recipient::new();
            ((recipient, (Ok(position), Timeline::begin())), receiver)
        };
        (0..).zip(runtimes).map(answer).unzip()
    }

    #[test]
    fn each_request_gets_its_own_result_whichever_runtime_has_sent_it() {
        let (first, second) = (with_threads(), with_threads());
        let undriven = Builder::new_current_thread().build().unwrap();
        let (answers, receivers) =
            answers_for(&[&first, &second, &undriven, &first, &undriven, &second, &first]);
        deliver(answers);
        let results = receivers.into_iter().map(|it| it.blocking_recv().unwrap().0.unwrap());
        assert!(results.eq(0..7));
    }

    #[test]
    fn no_request_waits_for_a_runtime_that_has_stopped() {
        let runtime = with_threads();
        let (answers, receivers) = answers_for(&[&runtime, &runtime]);
        drop(runtime);
        deliver(answers);
        assert!(receivers.into_iter().all(|it| it.blocking_recv().is_err()));
    }
}
