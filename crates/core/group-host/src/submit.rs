//! Submits requests to hosted groups: commands, reads, questions to the leader, and changes of leader
//! and membership.

use crate::answers::Recipient;
use crate::failure::StopReason;
use crate::handle::HostHandle;
use crate::injected::HostFault;
use crate::pending::Pending;
use crate::requests::{Waiter, proposal_result, read_only_result};
use crate::shared_status::SharedGroup;
use crate::timeline::Timeline;
use crate::timings::Kind;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{CallFuture, Context, Failure, Refused, Unknown, adds_data};
use synod_consensus::{Change, GroupId, Instant, StoreId};
use synod_group::limits::PAYLOAD_BYTES_MAX;
use synod_group::{Input, Proposal, RequestId};
use synod_mvcc::{
    Applied, Command, LeaseId, LeaseQuestion, LeaseTime, RenewAll, Renewals, RightsCheck,
};
use synod_pacer::limits::BULK_BYTES;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

impl HostHandle {
    /// Replicates a command and applies it. The proposal is submitted before this returns; dropping
    /// the future abandons the response, not the proposal. Only a large command may first wait for its turn beside the small
    /// writes of other groups, and is dropped with the future meanwhile.
    pub fn propose(&self, context: &Context, command: &Command) -> CallFuture<Applied> {
        let (group, deadline) = (context.group(), self.deadline());
        assert!(!self.injects(&HostFault::PanicIn(group)), "an injected fault");
        let timeline = Timeline::begin();
        match self.admit_command(context, command) {
            Ok((payload, permit))
                if is_bulk(group, command, &payload) && self.pacer().paces(group) =>
            {
                let host = self.clone();
                let context = context.clone();
                self.explained(async move {
                    let _turn = host.pacer().turn(group, payload.len()).await;
                    host.submit(&context, payload, permit, deadline, timeline)?.await
                })
            }
            admitted => self.answer(admitted.and_then(|(payload, permit)| {
                self.submit(context, payload, permit, deadline, timeline)
            })),
        }
    }

    /// Lets the commands that this node submits to any group wait for this time, in their order. Zero ends an earlier wait.
    pub fn hold_proposals(&self, time: Duration) {
        self.shared.inbox.hold_proposals(self.shared.clock.now().after(time));
    }

    /// Returns the encoded command, unless there is no room for it.
    fn admit_command(
        &self,
        context: &Context,
        command: &Command,
    ) -> Result<(Bytes, OwnedSemaphorePermit), Failure> {
        let group = context.group();
        let hosted = self.connected(group)?;
        let permit = self.permit()?;
        // Group 0 stays small, and withdrawing rights must work on a full disk.
        let is_over_quota = || adds_data(command) && self.is_over_quota(group);
        if group != GroupId::META && (!hosted.admission().admits(command) || is_over_quota()) {
            return Err(Failure::Refused(Refused::DiskFull));
        }
        let payload = command.encode_checked(check_to_state(context, &hosted));
        // The settings of its topic bound a batch of messages, and the largest value that of a feed.
        if payload.len() > PAYLOAD_BYTES_MAX && !has_batches(command) && !hosted.is_data_group() {
            return Err(Failure::Refused(Refused::TooLarge));
        }
        let is_large = payload.len() >= BULK_BYTES;
        if self.shared.log.bytes() > self.shared.config.tuning.log_queue_bytes_max(is_large) {
            return Err(Failure::Refused(Refused::TooManyRequests));
        }
        Ok((payload, permit))
    }

    fn submit(
        &self,
        context: &Context,
        payload: Bytes,
        permit: OwnedSemaphorePermit,
        deadline: Instant,
        timeline: Timeline,
    ) -> Result<Pending<Applied>, Failure> {
        let (recipient, receiver) = Recipient::new();
        let request = self.add_request(Waiter::Propose(recipient, permit), timeline)?;
        let only_in_round = context.only_in_term().filter(|_| !self.injects(&HostFault::NoFence));
        let proposal = Proposal { request, payload, deadline, only_in_round };
        self.shared.inbox.propose(context.group(), proposal);
        Ok(Pending { host: self.clone(), kind: Kind::Write, request, receiver })
    }

    fn answer<T: Send + 'static>(&self, begun: Result<Pending<T>, Failure>) -> CallFuture<T> {
        match begun {
            Ok(pending) => Box::pin(pending),
            Err(failure) => self.explained(std::future::ready(Err(failure))),
        }
    }

    /// Waits until the group's reader reflects every write that any node acknowledged before this call.
    pub fn linearize(&self, group: GroupId) -> CallFuture<()> {
        self.answer(self.begin_read(group))
    }

    fn begin_read(&self, group: GroupId) -> Result<Pending<()>, Failure> {
        let permit = self.admit(group)?;
        let (recipient, receiver) = Recipient::new();
        let request = self.add_request(Waiter::Read(recipient, permit), Timeline::begin())?;
        self.shared.inbox.read(group, request, self.deadline());
        Ok(Pending { host: self.clone(), kind: Kind::Read, request, receiver })
    }

    /// Asks the leader of `group` about a lease; the response is `None` if it does not exist.
    pub fn ask_lessor(
        &self,
        group: GroupId,
        question: LeaseQuestion,
    ) -> CallFuture<Option<LeaseTime>> {
        assert!(!self.injects(&HostFault::PanicIn(group)), "an injected fault");
        let asked = self.ask(group, question.encode());
        self.explained(async move {
            // An answer that cannot be decoded comes from a node that this one does not understand.
            let unreadable = |_| Failure::Unknown(Unknown::LeaderLost);
            LeaseTime::decode(asked.await?).map_err(unreadable)
        })
    }

    /// Has the leader of `group` renew many leases at once.
    pub fn ask_renewals(&self, group: GroupId, leases: Vec<LeaseId>) -> CallFuture<Renewals> {
        let asked = self.ask(group, RenewAll(leases).encode());
        self.explained(async move {
            let unreadable = |_| Failure::Unknown(Unknown::LeaderLost);
            Renewals::decode(asked.await?).map_err(unreadable)
        })
    }

    /// Asks a question that only the confirmed leader of `group` may answer. It is submitted when
    /// this returns.
    pub(crate) fn ask(
        &self,
        group: GroupId,
        question: Bytes,
    ) -> impl Future<Output = Result<Bytes, Failure>> + Send + 'static + use<> {
        let begun = self.begin_ask(group, question);
        async move { read_only_result(begun?).await }
    }

    fn begin_ask(
        &self,
        group: GroupId,
        question: Bytes,
    ) -> Result<oneshot::Receiver<Result<Bytes, Failure>>, Failure> {
        let permit = self.admit(group)?;
        let (sender, receiver) = oneshot::channel();
        let request = self.add_request(Waiter::Ask(sender, permit), Timeline::begin())?;
        self.shared.inbox.ask(group, request, question, self.deadline());
        Ok(receiver)
    }

    /// Transfers the leadership of `group` from this node, which must hold it, to `to`; completes
    /// once `to` leads.
    ///
    /// # Errors
    /// [`Refused::NotLeader`] if this node does not lead the group, [`Refused::BadTransferee`] if
    /// `to` is not a voter of it. After [`Unknown::TransferTimeout`](synod_access::Unknown) `to`
    /// may still become the leader: it did not catch up or answer in time.
    pub async fn transfer(&self, group: GroupId, to: StoreId) -> Result<(), Failure> {
        self.hosted(group)?;
        let permit = self.permit_despite_stall()?;
        let (sender, receiver) = oneshot::channel();
        let request = self.add_request(Waiter::Control(sender, permit), Timeline::begin())?;
        let deadline = self.deadline();
        self.shared.inbox.control(group, Input::Transfer { request, to, deadline });
        proposal_result(receiver).await
    }

    /// Declines the leadership of `group` until the node ends. Completes once this node does not lead it, or has found no
    /// member that takes over.
    ///
    /// # Errors
    /// The hand-over did not end in time, or the node has stopped or left the group.
    pub async fn hand_over(&self, group: GroupId) -> Result<(), Failure> {
        // An overloaded node must hand over, too.
        let permit = Arc::clone(&self.shared.in_flight).acquire_owned().await;
        let permit = permit.map_err(|_| Failure::Refused(Refused::Stopped))?;
        let (sender, receiver) = oneshot::channel();
        let request = self.add_request(Waiter::Control(sender, permit), Timeline::begin())?;
        self.shared.inbox.control(group, Input::HandOver { request, deadline: self.deadline() });
        proposal_result(receiver).await
    }

    /// Changes the membership of a group that this node leads.
    ///
    /// # Errors
    /// What any request may meet.
    pub async fn change_membership(&self, group: GroupId, change: Change) -> Result<(), Failure> {
        let permit = self.admit(group)?;
        let (sender, receiver) = oneshot::channel();
        let request = self.add_request(Waiter::Control(sender, permit), Timeline::begin())?;
        let deadline = self.deadline();
        self.shared.inbox.control(group, Input::ChangeMembership { request, change, deadline });
        proposal_result(receiver).await
    }

    fn add_request(&self, waiter: Waiter, timeline: Timeline) -> Result<RequestId, Failure> {
        self.shared.requests.add(waiter, timeline).ok_or(Failure::Refused(Refused::Stopped))
    }

    /// A permit for one more request to a hosted group.
    pub(crate) fn admit(&self, group: GroupId) -> Result<OwnedSemaphorePermit, Failure> {
        self.connected(group)?;
        self.permit()
    }

    /// A hosted group that hears its peers. A request to another one would only wait for its deadline.
    fn connected(&self, group: GroupId) -> Result<Arc<SharedGroup>, Failure> {
        let hosted = self.hosted(group)?;
        if let Some(failure) = self.shared.injected.failure_in(group) {
            return Err(failure);
        }
        if hosted.is_suspended() { Err(Failure::Refused(Refused::NoLeader)) } else { Ok(hosted) }
    }

    /// A permit for one more request.
    fn permit(&self) -> Result<OwnedSemaphorePermit, Failure> {
        if self.is_disk_stalled() {
            return Err(Failure::Refused(Refused::NoLeader));
        }
        self.permit_despite_stall()
    }

    fn permit_despite_stall(&self) -> Result<OwnedSemaphorePermit, Failure> {
        let in_flight = Arc::clone(&self.shared.in_flight);
        in_flight.try_acquire_owned().map_err(|_| Failure::Refused(Refused::TooManyRequests))
    }

    fn deadline(&self) -> Instant {
        if self.injects(&HostFault::NoDeadline) || self.injects(&HostFault::NoFence) {
            return Instant::NEVER;
        }
        self.shared.clock.now().after(self.shared.config.request_timeout)
    }

    /// Passes on the answer. If the node has stopped by itself, a failure says why.
    pub fn explained<T: Send + 'static>(
        &self,
        answer: impl Future<Output = Result<T, Failure>> + Send + 'static,
    ) -> CallFuture<T> {
        let host = self.clone();
        Box::pin(async move { answer.await.map_err(|failure| host.explain(failure)) })
    }

    pub(crate) fn explain(&self, failure: Failure) -> Failure {
        let stopped = matches!(
            failure,
            Failure::Refused(Refused::Stopped) | Failure::Unknown(Unknown::ConnectionLost)
        );
        match self.shared.stop_signal.reason() {
            Some(reason) if stopped && reason != StopReason::Requested => {
                Failure::Fatal(reason.to_string())
            }
            _ => failure,
        }
    }
}

fn has_batches(command: &Command) -> bool {
    match command {
        Command::Transaction(command) => command.part().is_some_and(synod_mvcc::Part::appends),
        other => matches!(other, Command::Partitions(_)),
    }
}

/// Whether a command may wait for its turn. Others would wait for the intents of a transaction meanwhile, and for group 0.
fn is_bulk(group: GroupId, command: &Command, payload: &[u8]) -> bool {
    let may_wait = group != GroupId::META && !matches!(command, Command::Transaction(_));
    may_wait && payload.len() >= BULK_BYTES
}

/// What a command says of its check. One of the node itself says nothing until the group requires
/// something, which keeps its entries shorter.
fn check_to_state(context: &Context, group: &SharedGroup) -> RightsCheck {
    match context.check() {
        RightsCheck::BY_NODE if group.reader().required_rights() == 0 => RightsCheck::NONE,
        check => check,
    }
}
