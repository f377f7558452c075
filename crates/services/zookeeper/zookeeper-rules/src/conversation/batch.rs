//! Writes, and reads between them: what arrives while others are on their way goes into the next log entry.

use super::reading::{self, Found};
use super::{Answer, Asked, Conversation, Decoded, Node, State, decode, written};
use crate::answer;
use crate::hub::SharedHub;
use crate::wire::{
    Create, ErrorCode, FRAME_BYTES_MAX, Field, MultiResponse, MultiResult, PathAndStat, Request,
    Text,
};
use bytes::{Bytes, BytesMut};
use synod_mvcc::{
    BatchOutcome, Command, ReadError, Refusal, Revision, TreeBatch, TreeMark, TreeRefusal,
    TreeRequest,
};
use synod_znodes::{Change, Done, Kind};

/// How many reads may be between the writes of a batch. Each may find a megabyte, which is kept until all are answered.
const MARKS_MAX: usize = 32;

/// Requests that wait for one log entry.
#[derive(Debug)]
pub(super) struct Batch {
    command: Command,
    number: u64,
    /// The state before them.
    since: Revision,
    waiting: Vec<Waiting>,
}

/// A request of a batch.
#[derive(Debug)]
struct Waiting {
    asked: Asked,
    request: Request,
    place: Place,
    /// To judge it again.
    frame: Bytes,
}

/// Where the answer to a request is.
#[derive(Clone, Copy, Debug)]
enum Place {
    /// It has one already.
    Refused(ErrorCode),
    /// Among those of the writes.
    Write,
    /// Among those of the reads.
    Read,
}

impl Batch {
    pub(super) fn command(&self) -> &Command {
        &self.command
    }

    pub(super) fn asked(&self) -> impl Iterator<Item = Asked> {
        self.waiting.iter().map(|waiting| waiting.asked)
    }
}

impl Conversation {
    /// Begins a batch with a write, and those requests that can follow it.
    pub(super) fn write<S: SharedHub>(
        &mut self,
        node: &mut Node<'_, S>,
        (asked, frame): (Asked, Bytes),
        request: Request,
        first: Result<TreeRequest, ErrorCode>,
    ) {
        let first = match first {
            Ok(first) => first,
            Err(error) => return self.refuse(node, asked, error),
        };
        let mut bytes = frame.len();
        let mut waiting = vec![Waiting { asked, request, place: Place::Write, frame }];
        let (mut requests, mut marks) = (vec![first], Vec::new());
        while let Some((at, frame)) = self.frames.front().filter(|_| self.alone == 0) {
            let (asked, Decoded::Request(request)) = decode(frame, *at) else { break };
            if !self.is_covered(node, *at) {
                break;
            }
            let place = match self::asked(&request) {
                Some(Ok(write)) => {
                    bytes += frame.len();
                    if bytes > FRAME_BYTES_MAX {
                        break;
                    }
                    requests.push(write);
                    Place::Write
                }
                Some(Err(error)) => Place::Refused(error),
                None => {
                    let path = reading::path_of_mark(&request);
                    let is_marked = !self.options.reads_are_linearizable && marks.len() < MARKS_MAX;
                    let Some(path) = path.filter(|_| is_marked) else { break };
                    marks.push(TreeMark { before: requests.len(), path: path.to_owned() });
                    Place::Read
                }
            };
            waiting.push(Waiting { asked, request, place, frame: frame.clone() });
            self.take_frame();
        }
        let session = self.session.as_mut().expect("requests come after the session");
        session.batches += 1;
        let (id, number) = (session.id, (session.attachment, session.batches));
        node.reader.tree_clients().expect(id, number, marks);
        let command = Command::Tree(TreeBatch {
            session: id,
            attachment: number.0,
            number: number.1,
            time_ms: node.moment.unix_ms,
            identities: self.identities.clone(),
            requests,
        });
        let since = node.reader.revision();
        self.state = State::Writing(Box::new(Batch { command, number: number.1, since, waiting }));
    }

    /// Answers the requests of a batch.
    pub(super) fn written<S: SharedHub>(
        &mut self,
        node: &mut Node<'_, S>,
        batch: Batch,
        found: &Answer,
    ) -> Result<(), ReadError> {
        let outcome = match found {
            Answer::Refused(error) => Err(*error),
            Answer::Applied(applied) => match applied.result {
                // A copy that was proposed before has done it.
                Ok(_) | Err(Refusal::BatchKnown) => {
                    let session = self.session.as_ref().expect("the batch has one");
                    let number = (session.attachment, batch.number);
                    match node.reader.tree_clients().take(session.id, number) {
                        Some(outcome) => Ok(outcome),
                        None => return self.lose(),
                    }
                }
                Err(_) => return self.lose(),
            },
            Answer::Confirmed | Answer::LoggedIn => return self.lose(),
        };
        match outcome {
            Ok(outcome) => self.answer_all(node, batch, outcome),
            Err(error) => {
                node.hub.lock().release(self.connection, None);
                match &batch.waiting[..] {
                    [only] => {
                        let zxid = node.reader.revision().0;
                        self.conclude(node, (only.asked, &only.request), zxid, Err(error));
                    }
                    // Whoever decided saw them as one.
                    _ => self.repeat_alone(batch.waiting),
                }
            }
        }
        Ok(())
    }

    /// Puts requests back, to be judged one by one.
    fn repeat_alone(&mut self, waiting: Vec<Waiting>) {
        self.alone += waiting.len();
        for Waiting { asked, frame, .. } in waiting.into_iter().rev() {
            self.waiting_bytes += frame.len();
            self.frames.push_front((asked.at, frame));
        }
    }

    /// Closes the connection: the client cannot be told what its requests did.
    fn lose(&mut self) -> Result<(), ReadError> {
        self.state = State::Ended;
        Ok(())
    }

    /// Sends each answer after the events up to its revision.
    fn answer_all<S: SharedHub>(
        &self,
        node: &mut Node<'_, S>,
        batch: Batch,
        BatchOutcome { answers, marked }: BatchOutcome,
    ) {
        let (mut answers, mut marked) = (answers.into_iter(), marked.into_iter());
        let mut at = batch.since;
        for Waiting { asked, request, place, .. } in batch.waiting {
            let body = match place {
                Place::Refused(error) => Err(error),
                Place::Write => {
                    let answer = answers.next().expect("each write has an answer");
                    at = at.max(answer.revision);
                    if let (Request::Multi(parts), Err(refusal)) = (&request, &answer.result)
                        && refusal.reason == synod_znodes::Refusal::NoAuth
                    {
                        self.report_refusal(node, &request, &parts.0[refusal.at]);
                    }
                    fields(&request, answer.result)
                }
                Place::Read => {
                    let marked = marked.next().expect("each read has an answer");
                    at = at.max(marked.revision);
                    let path = reading::path_of_mark(&request).unwrap_or_default();
                    let may_read = node.hub.lock().may_read(self.connection, path);
                    self.describe(&request, Found { znode: marked.znode, may_read })
                }
            };
            node.hub.lock().release(self.connection, Some(at));
            self.conclude(node, (asked, &request), at.0, body);
        }
        node.hub.lock().release(self.connection, None);
    }
}

/// What a request asks of the tree; `None` if it changes nothing.
pub(super) fn asked(request: &Request) -> Option<Result<TreeRequest, ErrorCode>> {
    Some(match request {
        // It is accepted only in a multi.
        Request::Check(_) => return None,
        Request::Multi(parts) => {
            let changes = parts.0.iter().map(|part| change(part)?.ok());
            let changes = changes.collect::<Option<_>>().map(TreeRequest::All);
            // ZooKeeper does not tell what is wrong with a part.
            changes.ok_or(ErrorCode::MarshallingError)
        }
        request => change(request)?.map(TreeRequest::One),
    })
}

fn change(request: &Request) -> Option<Result<Change, ErrorCode>> {
    let version = |version: i32| Some(version).filter(|version| *version != -1);
    Some(Ok(match request {
        Request::Create(it) | Request::CreateAndStat(it) | Request::CreateContainer(it) => {
            return Some(create(it, None));
        }
        Request::CreateTtl(it) => return Some(create(&it.create, Some(it.ttl_ms))),
        Request::Delete(it) => {
            Change::Delete { path: it.path.0.clone(), version: version(it.version) }
        }
        Request::SetData(it) => Change::SetData {
            path: it.path.0.clone(),
            data: it.data.clone(),
            version: version(it.version),
        },
        Request::SetAcl(it) => Change::SetAcl {
            path: it.path.0.clone(),
            acl: answer::entries(&it.acl),
            version: version(it.version),
        },
        Request::Check(it) => {
            Change::Check { path: it.path.0.clone(), version: version(it.version) }
        }
        _ => return None,
    }))
}

fn create(create: &Create, ttl_ms: Option<i64>) -> Result<Change, ErrorCode> {
    let (kind, is_sequential) = match (create.flags, ttl_ms) {
        (0, None) => (Kind::Persistent, false),
        (1, None) => (Kind::Ephemeral, false),
        (2, None) => (Kind::Persistent, true),
        (3, None) => (Kind::Ephemeral, true),
        (4, None) => (Kind::Container, false),
        (flags @ (5 | 6), Some(ttl_ms)) => {
            (Kind::Ttl(u64::try_from(ttl_ms).unwrap_or(0)), flags == 6)
        }
        _ => return Err(ErrorCode::BadArguments),
    };
    Ok(Change::Create(synod_znodes::Create {
        path: create.path.0.clone(),
        data: create.data.clone(),
        acl: answer::entries(&create.acl),
        kind,
        is_sequential,
    }))
}

/// The fields of the answer to a write.
fn fields(
    request: &Request,
    result: Result<Vec<Done>, TreeRefusal>,
) -> Result<BytesMut, ErrorCode> {
    if let Request::Multi(parts) = request {
        let parts = &parts.0;
        return Ok(written(&match result {
            Ok(done) => {
                MultiResponse(parts.iter().zip(done).map(|(part, done)| each(part, done)).collect())
            }
            Err(refusal) => {
                MultiResponse::failed(parts.len(), refusal.at, answer::error(refusal.reason))
            }
        }));
    }
    let done = result.map_err(|refusal| answer::error(refusal.reason))?;
    let mut out = BytesMut::new();
    for done in done {
        match each(request, done) {
            MultiResult::Create(path) => path.write(&mut out),
            MultiResult::CreateAndStat(created) => created.write(&mut out),
            MultiResult::SetData(stat) => stat.write(&mut out),
            _ => {}
        }
    }
    Ok(out)
}

fn each(request: &Request, done: Done) -> MultiResult {
    match (request, done) {
        (Request::Create(_), Done::Created { path, .. }) => {
            MultiResult::Create(path.as_str().into())
        }
        (_, Done::Created { path, znode }) => {
            let path = Text::from(path.as_str());
            MultiResult::CreateAndStat(PathAndStat { path, stat: answer::stat(&znode) })
        }
        (_, Done::Written(znode)) => MultiResult::SetData(answer::stat(&znode)),
        (Request::Check(_), Done::Nothing) => MultiResult::Check,
        (_, Done::Nothing) => MultiResult::Delete,
    }
}
