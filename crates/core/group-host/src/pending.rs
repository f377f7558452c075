//! A write or a read that waits for its outcome. It charges its stages to the client's request, also if the client gives up.

use crate::answers::Timed;
use crate::handle::HostHandle;
use crate::timeline::Timeline;
use crate::timings::Kind;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use synod_access::{Failure, Refused, Unknown};
use synod_group::RequestId;
use synod_metrics::Stages;
use synod_metrics::stages::charge;
use tokio::sync::oneshot;

/// See the module's documentation.
pub(crate) struct Pending<T> {
    pub(crate) host: HostHandle,
    pub(crate) kind: Kind,
    pub(crate) request: RequestId,
    pub(crate) receiver: oneshot::Receiver<Timed<T>>,
}

impl<T> Pending<T> {
    fn charge(&self, timeline: Timeline) -> Stages {
        let stages = timeline.stages(|| self.host.shared.timings.log_delay(self.kind));
        charge(stages);
        stages
    }

    /// The failure of a request whose waiter was dropped.
    fn lost(&self) -> Failure {
        match self.kind {
            Kind::Write => Failure::Unknown(Unknown::ConnectionLost),
            Kind::Read => Failure::Refused(Refused::Stopped),
        }
    }
}

impl<T> Future for Pending<T> {
    type Output = Result<T, Failure>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let result = match ready!(Pin::new(&mut self.receiver).poll(context)) {
            Ok((result, timeline)) => {
                self.host.shared.timings.count(self.kind, self.charge(timeline));
                result
            }
            Err(_) => Err(self.lost()),
        };
        Poll::Ready(result.map_err(|failure| self.host.explain(failure)))
    }
}

impl<T> Drop for Pending<T> {
    fn drop(&mut self) {
        if !self.receiver.is_terminated()
            && let Some(timeline) = self.host.shared.requests.timeline(self.request)
        {
            self.charge(timeline);
        }
    }
}
