//! An observer of an election on one server.

use super::answer::Answer;
use super::method::{Method, Reply};
use super::queues::Queues;
use super::raw;
use super::side::ANSWER_TIMEOUT;
use super::step::Step;
use super::tamper::{Tamper, tampered};
use bytes::Bytes;
use prost::Message;
use synod_etcd_server::proto::v3electionpb::LeaderRequest;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tonic::transport::Channel;

pub struct Observer {
    /// What was asked.
    pub step: Step,
    /// Ends with this value.
    _task: JoinSet<()>,
    heard: mpsc::UnboundedReceiver<Answer>,
    /// Which election, if that can be understood.
    name: Option<Bytes>,
    /// What was not compared yet.
    pub told: Vec<Answer>,
    /// The leader that was told last, with the revision of what it proclaims.
    last: Option<(Bytes, i64)>,
    over: bool,
}

impl Observer {
    pub fn start(channel: &Channel, step: &Step, tamper: Option<Tamper>) -> Self {
        let (_, message) = step.message().expect("an observer says of which election");
        let message = message.clone();
        let name = LeaderRequest::decode(message.clone()).ok().map(|request| request.name);
        let (sender, heard) = mpsc::unbounded_channel();
        let mut task = JoinSet::new();
        task.spawn(observe(channel.clone(), message, tamper, sender));
        let step = step.clone();
        Self { step, _task: task, heard, name, told: Vec::new(), last: None, over: false }
    }

    /// Listens until it has been told who leads now, and what that one proclaims.
    pub async fn follow(&mut self, queues: &Queues) {
        let leader = self.name.as_ref().map(|name| queues.leader(name));
        while let Ok(answer) = self.heard.try_recv() {
            self.take(answer);
        }
        while !self.over && leader.as_ref().is_none_or(|leader| leader.is_some()) {
            if leader.as_ref().is_some_and(|leader| *leader == self.last) {
                return;
            }
            match tokio::time::timeout(ANSWER_TIMEOUT, self.heard.recv()).await {
                Ok(Some(answer)) => self.take(answer),
                Ok(None) => self.over = true,
                Err(_) => self.take(Answer::Silence),
            }
        }
    }

    fn take(&mut self, answer: Answer) {
        match &answer {
            Answer::Reply(Reply::Observe(reply)) => {
                self.last = reply.kv.as_ref().map(|kv| (kv.key.clone(), kv.mod_revision));
            }
            _ => self.over = true,
        }
        self.told.push(answer);
    }
}

async fn observe(
    channel: Channel,
    message: Bytes,
    tamper: Option<Tamper>,
    sender: mpsc::UnboundedSender<Answer>,
) {
    // Whether anybody still listens.
    let tell = |answer| sender.send(answer).is_ok();
    let answer = |said| tampered(tamper, Answer::of(Method::Observe, said));
    let request = tokio_stream::once(message);
    let mut stream = match raw::streaming(&channel, Method::Observe.path(), request).await {
        Ok(stream) => stream,
        Err(status) => {
            tell(answer(Err(status)));
            return;
        }
    };
    loop {
        let said = stream.message().await.transpose();
        let over = !matches!(said, Some(Ok(_)));
        if !tell(said.map_or(Answer::End, answer)) || over {
            return;
        }
    }
}
