//! Turns the operations of clients into calls of the procedures, as a protocol and the handle `Files` do on a node. Writes to one key
//! do not take turns here, which only adds conflicts.

use super::history::{RequestId, Response};
use super::host::SimHost;
use super::log::Group;
use super::model::{Condition, Key, Operation, UploadId, name};
use super::node::{Error, Node};
use super::scenario::FilesFault;
use bytes::Bytes;
use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use synod_chunk_store::Blocks;
use synod_files_rules::procedures::{
    self, ChunkSender, Host, LeasedKey, PieceReader, ProposalFailure, Proposer, Timing,
    check_space, choose_slot,
};
use synod_files_rules::{
    CompletedPart, Completion, Conditions, Content, Decision, Digests, Entry, Etag, Etags, Hasher,
    Now, Object, Piece, PieceId, PutOptions, Refusal, State, Upload, md5,
};
use synod_mvcc::{Applied, Command, CompareTarget, Put, TransactionId, TxnOperation};

pub(super) const CHUNK_BYTES: usize = 32;

type Decided<T> = Result<Decision<T>, synod_files_rules::Error>;

/// One request of a client, on its gateway.
struct Request {
    host: SimHost,
    id: RequestId,
}

impl Node {
    pub(super) async fn serve(self: &Rc<Self>, id: RequestId, operation: Operation) -> Response {
        let request = Request { host: SimHost::new(self, &[]), id };
        match operation {
            Operation::Get { key } => return self.get(key).await.map(Some),
            Operation::Put { key, body, is_inline, condition } => {
                request.put(key, body, is_inline, &condition).await?;
            }
            Operation::Delete { key, condition } => request.delete(key, &condition).await?,
            Operation::Rename { from, to, condition } => {
                let conditions = conditions(&condition);
                request
                    .write(|state, now| state.rename(&name(from), &name(to), &conditions, now))
                    .await?;
            }
            Operation::CreateUpload { upload: (key, blob) } => {
                let upload = Upload { created_ms: self.world.time_ms(), ..Upload::default() };
                request.write(|state, _| state.create_upload(&name(key), blob, &upload)).await?;
            }
            Operation::PutPart { upload, part, body } => {
                request.put_part(upload, part, &body).await?
            }
            Operation::Complete { upload: (key, blob), part, body, condition } => {
                let completion = completion(part, &body, &condition);
                request
                    .write(|state, now| state.complete_upload(&name(key), blob, &completion, now))
                    .await?;
                self.world.count(|counters| counters.completions += 1);
            }
            Operation::Abort { upload: (key, blob) } => {
                request.write(|state, now| state.abort_upload(&name(key), blob, now)).await?;
            }
        }
        Ok(None)
    }

    async fn get(self: &Rc<Self>, key: Key) -> Result<Bytes, Error> {
        let state = self.confirmed_state().await?;
        let object = state.object(&name(key))?.ok_or(Error::Refused(Refusal::NoSuchKey))?;
        self.download(&state, &object).await
    }

    /// Reads an object of a state. Its pieces come from the newest local state.
    pub(super) async fn download(
        self: &Rc<Self>,
        state: &State,
        object: &Object,
    ) -> Result<Bytes, Error> {
        if let Some(bytes) = state.inline_bytes(object)? {
            return Ok(bytes);
        }
        let host = SimHost::new(self, &[]);
        let mut bytes = Vec::new();
        for (id, range) in object.pieces() {
            let piece = self.state().piece(id)?.ok_or(Error::Collected)?;
            let mut reader = PieceReader::new(id, piece, 0..range.end - range.start);
            while !reader.rest().is_empty() {
                let rest_bytes = reader.rest().end - reader.rest().start;
                let read = reader.next(&host, 1).await;
                let final_block =
                    host.last_block.take().filter(|block| block.len() as u64 == rest_bytes);
                if let (Err(_), Some(block)) = (&read, final_block) {
                    // Only the piece's CRC-64 has refused these bytes. The checks must see them: no store should have had them.
                    bytes.extend(block);
                    break;
                }
                match read {
                    Err(Error::Refused(Refusal::NoSuchKey)) => return Err(Error::Collected),
                    read => bytes.extend(read?),
                }
            }
        }
        Ok(bytes.into())
    }
}

impl Request {
    async fn put(
        &self,
        key: Key,
        body: Bytes,
        is_inline: bool,
        condition: &Condition,
    ) -> Result<(), Error> {
        let options = PutOptions { conditions: conditions(condition), ..PutOptions::default() };
        let name = name(key);
        let blob = self.host.world().new_blob();
        procedures::check(self, |state| state.check_put(&name, &options).map(drop)).await?;
        let (content, _writer) = if is_inline {
            check_space(&self.host).await?;
            (Content::Inline(body.clone(), digests(&body)), None)
        } else {
            let (piece, writer) = self.send_piece(PieceId { blob, part: 1 }, &body).await?;
            (Content::Piece(piece), Some(writer))
        };
        self.write(|state, now| state.put(&name, &options, (blob, &content), now)).await
    }

    async fn put_part(&self, (key, blob): UploadId, part: u16, body: &Bytes) -> Result<(), Error> {
        let name = name(key);
        let id = PieceId { blob, part };
        procedures::check(self, |state| state.check_part(&name, id)).await?;
        let (piece, _writer) = self.send_piece(id, body).await?;
        self.write(|state, _| state.put_part(&name, id, &piece)).await
    }

    async fn send_piece(
        &self,
        id: PieceId,
        body: &Bytes,
    ) -> Result<(Piece, Arc<LeasedKey<SimHost>>), Error> {
        let world = self.host.world();
        world.copies.borrow_mut().note_body(body);
        let gateway = SimHost::new(&self.host.node, &[FilesFault::StampTwice]);
        let slot = choose_slot(&gateway).await?;
        let mut sender = ChunkSender::begin(gateway, id, slot, CHUNK_BYTES).await?;
        for bytes in body.chunks(CHUNK_BYTES) {
            sender.send(Blocks::of(body.slice_ref(bytes))).await?;
        }
        sender.finish(digests(body), world.time_ms()).await
    }

    async fn delete(&self, key: Key, condition: &Condition) -> Result<(), Error> {
        let decide = |state: &State, now| state.delete(&name(key), &conditions(condition), now);
        if self.host.world().injects(FilesFault::DeleteByUnconfirmedState) {
            return self.write(decide).await;
        }
        procedures::delete(self, |state, now| self.weakened(decide(state, now))).await?;
        Ok(())
    }

    async fn write<T>(&self, decide: impl Fn(&State, Now) -> Decided<T>) -> Result<(), Error> {
        procedures::write(self, |state, now| self.weakened(decide(state, now))).await?;
        Ok(())
    }

    fn weakened<T>(&self, mut decided: Decided<T>) -> Decided<T> {
        if let Ok(Decision::Propose(entry, _)) = &mut decided {
            self.weaken(entry);
        }
        decided
    }

    /// Injects the faults that concern an entry.
    fn weaken(&self, entry: &mut Entry) {
        if self.host.world().injects(FilesFault::FreeOldVersion) {
            let deletion = |operation: &TxnOperation| {
                let TxnOperation::Put(put) = operation else { return None };
                let old =
                    Object::decode(put.value.clone()).ok().filter(|_| put.key.starts_with(b"v"))?;
                let key =
                    [&b"d"[..], &old.version.replaced_ms?.to_be_bytes(), &old.blob.0].concat();
                Some(TxnOperation::Put(Put { key: key.into(), ..Put::default() }))
            };
            let deletions: Vec<_> = entry.txn.success.iter().filter_map(deletion).collect();
            entry.txn.success.extend(deletions);
        }
        if self.host.world().injects(FilesFault::CommitWithoutWriter) {
            entry.txn.compares.retain(|compare| !compare.range.start.starts_with(b"w"));
        }
        for compare in &mut entry.txn.compares {
            if let CompareTarget::LastChange(revision) = compare.target
                && self.host.world().injects(FilesFault::CompareModRevision)
            {
                compare.target = CompareTarget::Mod(revision);
            }
        }
    }
}

impl Host for Request {
    type Error = Error;

    const TIMING: Timing = SimHost::TIMING;

    fn elapsed(&self) -> Duration {
        self.host.elapsed()
    }

    async fn sleep(&self, duration: Duration) {
        self.host.sleep(duration).await;
    }

    async fn timeout<T>(&self, limit: Duration, work: impl Future<Output = T>) -> Option<T> {
        self.host.timeout(limit, work).await
    }
}

/// Counts the outcomes that must be looked up. Every client may write here.
struct Attempts {
    entries: Vec<Entry>,
    has_unknown_outcome: Cell<bool>,
}

impl Proposer for Request {
    type Permit = Attempts;

    async fn state(&self) -> Result<State, Error> {
        Ok(self.host.node.state())
    }

    fn state_for_outcomes(&self) -> Result<State, Error> {
        Ok(self.host.node.state())
    }

    async fn confirm(&self) -> Result<(), Error> {
        self.host.node.confirm(Group::Files).await
    }

    async fn now(&self) -> Result<Now, Error> {
        let world = self.host.world();
        Ok(Now {
            time_ms: world.time_ms(),
            write_id: world.draw(),
            confirmed_ms: None,
            indexes_sharing: true,
        })
    }

    async fn permit(&self, entries: &[Entry]) -> Result<Attempts, Error> {
        Ok(Attempts { entries: entries.to_vec(), has_unknown_outcome: Cell::new(false) })
    }

    async fn propose_once(
        &self,
        attempts: &Attempts,
        command: &Command,
    ) -> Result<Applied, ProposalFailure<Error>> {
        let proposed = self.host.node.propose(Group::Files, command.clone(), Some(self.id)).await;
        if matches!(proposed, Err(Error::Unknown)) {
            attempts.has_unknown_outcome.set(true);
        }
        let applied = proposed?;
        if attempts.has_unknown_outcome.get() && Entry::effects(&applied) == Ok(vec![false]) {
            self.host.world().count(|counters| counters.resolved += 1);
            // The procedure takes a history that it cannot read for an unknown outcome, which would hide a fault.
            for entry in &attempts.entries {
                entry.took_effect(&self.host.node.state()).expect("the history can be read");
            }
        }
        Ok(applied)
    }

    async fn resolve_intent(&self, _: TransactionId) -> Result<(), Error> {
        unreachable!("these runs have no commits over several groups")
    }

    fn refuse(&self, error: synod_files_rules::Error) -> Error {
        error.into()
    }
}

fn conditions(condition: &Condition) -> Conditions {
    match condition {
        Condition::None => Conditions::default(),
        Condition::Absent => Conditions::absent(),
        Condition::Matches(etag) => Conditions {
            if_match: Some(Etags::OneOf(vec![etag.to_string()])),
            ..Conditions::default()
        },
    }
}

fn completion(number: u16, body: &[u8], condition: &Condition) -> Completion {
    let etag = Etag { md5: md5(body), parts: 0 }.to_string();
    let parts = vec![CompletedPart { number, etag, checksums: Vec::new() }];
    Completion { parts, conditions: conditions(condition), ..Completion::default() }
}

pub(super) fn digests(body: &[u8]) -> Digests {
    let mut hasher = Hasher::new([]);
    hasher.update(body);
    hasher.finish()
}
