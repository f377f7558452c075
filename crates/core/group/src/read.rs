//! Reads and questions: the leader confirms them in rounds. A read is answered once the state has
//! caught up. A question goes to the state machine at once, with the entries that it has not applied
//! yet, and waits only if the answer depends on them.

use crate::group::Confirmation;
use crate::limits::{QUESTIONS_MAX, READ_ROUNDS_MAX, RETRY_HEARTBEATS};
use crate::requests::{Asker, Question};
use crate::{
    AskId, Consensus, Evaluate, ForwardedAnswer, ForwardedQuestion, Group, GroupFault,
    GroupMessage, Outcome, RefusedReason, RequestId,
};
use bytes::Bytes;
use synod_consensus::{Ballot, Entry, Instant, LogIndex, NotTaken, ReadId, ReadOutcome, StoreId};

impl<C: Consensus> Group<C> {
    pub(crate) fn accept_read(&mut self, request: RequestId, deadline: Instant) {
        if self.stopped.is_some() {
            self.refuse(request, RefusedReason::Stopped);
        } else if self.is_paused() {
            self.refuse(request, RefusedReason::NoLeader);
        } else if !self.reads.accept(request, deadline, ()) {
            self.refuse(request, RefusedReason::Overloaded);
        }
    }

    /// Under a lease, confirms the read at once, together with every other waiting read.
    pub(crate) fn accept_lease_read(&mut self, request: RequestId, deadline: Instant) {
        self.accept_read(request, deadline);
        if self.stopped.is_none() && self.replica.has_lease(self.now) {
            let round = self.next_number();
            self.reads.begin_round(round, Instant::NEVER);
            self.round_confirmed(round, Some(self.replica.committed()));
        }
    }

    pub(crate) fn accept_ask(&mut self, request: RequestId, question: Bytes, deadline: Instant) {
        if self.stopped.is_some() {
            self.refuse(request, RefusedReason::Stopped);
        } else if !self.asks.accept(request, deadline, question) {
            self.refuse(request, RefusedReason::Overloaded);
        }
    }

    fn retry_at(&self) -> Instant {
        self.now.after(self.config.consensus.heartbeat_interval * RETRY_HEARTBEATS)
    }

    /// Starts one round for all waiting reads.
    pub(crate) fn submit_reads(&mut self) {
        if !self.reads.has_waiting() || self.reads.rounds_under_way() >= READ_ROUNDS_MAX {
            return;
        }
        if self.is_leader() {
            let number = self.next_number();
            if self.confirm(Confirmation::Reads(number)) {
                self.reads.begin_round(number, Instant::NEVER);
            }
        } else if let Some(leader) = self.leader_elsewhere() {
            let sequence = self.next_number();
            self.reads.begin_round(sequence, self.retry_at());
            let ballot = self.replica.soft_state().ballot;
            let incarnation = self.config.incarnation;
            self.send(leader, GroupMessage::ReadIndex { ballot, incarnation, sequence });
        }
    }

    pub(crate) fn submit_asks(&mut self) {
        while self.asks.has_waiting() {
            if self.is_leader() {
                self.ask_own();
            } else if let Some(leader) = self.leader_elsewhere() {
                self.ask_leader(leader);
            } else {
                return;
            }
        }
    }

    fn ask_own(&mut self) {
        let round = self.next_number();
        if let Some(question) = self.asks.begin_one(round, Instant::NEVER)
            && !self.begin_question(Asker::Local(round), question)
        {
            // Repeated when the retry is due, not within this loop.
            self.asks.retry_round(round, self.retry_at());
        }
    }

    /// Sends waiting questions to the leader, up to the limit of a message.
    fn ask_leader(&mut self, leader: StoreId) {
        let (incarnation, retry_at) = (self.config.incarnation, self.retry_at());
        let mut questions = Vec::new();
        while questions.len() < QUESTIONS_MAX && self.asks.has_waiting() {
            let sequence = self.next_number();
            let question = self.asks.begin_one(sequence, retry_at);
            questions.extend(question.map(|question| ForwardedQuestion { sequence, question }));
        }
        self.send(leader, GroupMessage::Ask { incarnation, questions });
    }

    /// Asks the replica to confirm its leadership. Returns whether it accepted the request.
    fn confirm(&mut self, confirmation: Confirmation) -> bool {
        self.confirm_by(confirmation, |replica, now, id| replica.read(now, id))
    }

    fn confirm_by(
        &mut self,
        confirmation: Confirmation,
        read: impl FnOnce(&mut C, Instant, ReadId) -> Result<(), NotTaken>,
    ) -> bool {
        let id = ReadId(self.next_number());
        let taken = read(&mut self.replica, self.now, id).is_ok();
        if taken {
            self.confirmations.insert(id, confirmation);
        }
        taken
    }

    fn begin_question(&mut self, from: Asker, question: Bytes) -> bool {
        let ask = AskId(self.next_number());
        let taken = self.confirm(Confirmation::Question(ask));
        if taken {
            let (asked_at, index) = (self.now, LogIndex::ZERO);
            self.questions
                .insert(ask, Question { from, question, asked_at, index, is_early: false });
        }
        taken
    }

    pub(crate) fn confirm_for(
        &mut self,
        store: StoreId,
        ballot: Ballot,
        incarnation: u64,
        sequence: u64,
    ) {
        let confirmation = Confirmation::ReadsFor { store, incarnation, sequence };
        let read = |replica: &mut C, now, id: ReadId| replica.read_for(now, id, store, ballot);
        if !self.confirm_by(confirmation, read) {
            let reply = GroupMessage::ReadIndexReply { incarnation, sequence, index: None };
            self.send(store, reply);
        }
    }

    pub(crate) fn ask_for(
        &mut self,
        store: StoreId,
        incarnation: u64,
        questions: Vec<ForwardedQuestion>,
    ) {
        for ForwardedQuestion { sequence, question } in questions {
            if !self.begin_question(Asker::Remote { store, incarnation, sequence }, question) {
                self.answer_later(store, incarnation, ForwardedAnswer { sequence, answer: None });
            }
        }
    }

    /// Queues an answer, to be sent with the others when the effects are taken.
    fn answer_later(&mut self, store: StoreId, incarnation: u64, answer: ForwardedAnswer) {
        self.answers.entry((store, incarnation)).or_default().push(answer);
    }

    pub(crate) fn send_answers(&mut self) {
        for ((store, incarnation), answers) in std::mem::take(&mut self.answers) {
            self.send(store, GroupMessage::Answer { incarnation, answers });
        }
    }

    /// Handles the replica's result of a confirmation.
    pub(crate) fn confirmed(&mut self, outcome: ReadOutcome) {
        let (id, index) = match outcome {
            ReadOutcome::Ready { id, index } => (id, Some(index)),
            ReadOutcome::Failed { id } => (id, None),
        };
        match self.confirmations.remove(&id) {
            Some(Confirmation::Reads(round)) => self.round_confirmed(round, index),
            Some(Confirmation::ReadsFor { store, incarnation, sequence }) => {
                let reply = GroupMessage::ReadIndexReply { incarnation, sequence, index };
                self.send(store, reply);
            }
            Some(Confirmation::Question(ask)) => self.question_confirmed(ask, index),
            None => unreachable!("the replica tells each outcome once"),
        }
    }

    /// For a host that measures reads: how many the leader has confirmed so far, and those that still wait for the state
    /// machine, the newest first.
    pub fn confirmed_reads(&self) -> (u64, impl Iterator<Item = RequestId>) {
        let (confirmed, waiting) = self.read_waits.newest();
        (confirmed, waiting.copied())
    }

    fn round_confirmed(&mut self, round: u64, index: Option<LogIndex>) {
        match index {
            Some(index) => {
                let requests = self.reads.finish_round(round);
                self.read_waits.wait(index, requests);
                self.release_applied();
            }
            None => self.reads.fail_round(round),
        }
    }

    fn question_confirmed(&mut self, ask: AskId, index: Option<LogIndex>) {
        let Some(index) = index else { return self.answered(ask, None) };
        let unapplied = self.preview(index);
        let question = self.questions.get_mut(&ask).expect("a question stays until it is answered");
        (question.index, question.is_early) = (index, unapplied.is_some());
        match unapplied {
            Some(unapplied) => self.evaluate(ask, unapplied),
            None => {
                self.ask_waits.wait(index, [ask]);
                self.release_applied();
            }
        }
    }

    /// Takes the entries up to `index` that the state machine has neither applied nor seen. `None` if it has applied that index,
    /// or if a snapshot has replaced some of them.
    fn preview(&mut self, index: LogIndex) -> Option<Vec<Entry>> {
        if index <= self.applied || index > self.replica.committed() {
            return None;
        }
        let unseen = self.applied.max(self.last_previewed).next().0..=index.0;
        let entries = unseen.map(|index| self.replica.entry(LogIndex(index)).cloned());
        let entries = entries.collect::<Option<_>>()?;
        self.last_previewed = self.last_previewed.max(index);
        Some(entries)
    }

    fn evaluate(&mut self, ask: AskId, unapplied: Vec<Entry>) {
        if let Some(Question { question, asked_at, index, .. }) = self.questions.get(&ask) {
            let (question, confirmed_at, index) = (question.clone(), *asked_at, *index);
            self.effects.evaluate.push(Evaluate { ask, question, confirmed_at, index, unapplied });
        }
    }

    pub(crate) fn release_applied(&mut self) {
        let early = self.config.injected_fault == Some(GroupFault::ReadBeforeApplied);
        let applied = if early { LogIndex(u64::MAX - 1) } else { self.applied };
        for request in self.read_waits.release(applied) {
            if self.reads.close(request) {
                self.effects.outcomes.push((request, Outcome::ReadReady));
            }
        }
        for ask in self.ask_waits.release(self.applied) {
            self.evaluate(ask, Vec::new());
        }
    }

    pub(crate) fn read_index_reply(
        &mut self,
        incarnation: u64,
        sequence: u64,
        index: Option<LogIndex>,
    ) {
        if incarnation != self.config.incarnation {
            return;
        }
        match index {
            Some(index) => self.round_confirmed(sequence, Some(index)),
            // That store does not lead. The round is repeated after a delay, so that two stores
            // that disagree about the leader do not send it back and forth.
            None => self.reads.retry_round(sequence, self.retry_at()),
        }
    }

    /// Handles the host's answer to a question, or `None` if the leadership was lost.
    pub(crate) fn answered(&mut self, ask: AskId, answer: Option<Bytes>) {
        let Some(question) = self.questions.remove(&ask) else { return };
        if question.is_early && answer.is_none() {
            self.ask_waits.wait(question.index, [ask]);
            self.questions.insert(ask, Question { is_early: false, ..question });
            return self.release_applied();
        }
        match question.from {
            Asker::Local(round) => self.round_answered(round, answer),
            Asker::Remote { store, incarnation, sequence } => {
                self.answer_later(store, incarnation, ForwardedAnswer { sequence, answer });
            }
        }
    }

    pub(crate) fn answers_received(&mut self, incarnation: u64, answers: Vec<ForwardedAnswer>) {
        if incarnation == self.config.incarnation {
            answers.into_iter().for_each(|it| self.round_answered(it.sequence, it.answer));
        }
    }

    fn round_answered(&mut self, round: u64, answer: Option<Bytes>) {
        let Some(answer) = answer else {
            return self.asks.retry_round(round, self.retry_at());
        };
        for request in self.asks.finish_round(round) {
            if self.asks.close(request) {
                self.effects.answers.push((request, answer.clone()));
            }
        }
    }
}
