//! Sends a source as one object.
//!
//! # Invariants
//! - The member verifies each put and part against the checksum of the bytes that were read here, before it has any effect.
//! - What makes an object visible is sent again only if that cannot undo the write of another client.

use super::limits::CONCURRENT_PARTS_MAX;
use super::location::Location;
use super::new_crc64;
use super::progress::Progress;
use super::remote::{Client, Remote, without_effect};
use super::source::{Part, Source};
use futures::future::join_all;
use futures::stream::{self, StreamExt, TryStreamExt};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::ready;
use synod_api::synod::files::v1 as pb;
use synod_api::synod::files::v1::put_request::{End, Start, Step};
use synod_cli::problem::Problem;
use synod_client::Kind;
use synod_contract::files::{NameError, PARTS_MAX};
use tokio::sync::mpsc::{self, Sender};
use tokio_stream::wrappers::ReceiverStream;

/// The uploads of one command.
pub(super) struct Uploader<'a> {
    remote: Remote<'a>,
    progress: &'a Progress,
    /// The multipart uploads that are not completed, by id.
    unfinished: RefCell<BTreeMap<String, Location>>,
}

/// How far one attempt has come.
#[derive(Default)]
struct Sent {
    bytes: Cell<u64>,
    has_end: Cell<bool>,
}

impl<'a> Uploader<'a> {
    pub(super) fn new(remote: Remote<'a>, progress: &'a Progress) -> Self {
        Self { remote, progress, unfinished: RefCell::default() }
    }

    pub(super) async fn upload(
        &self,
        mut source: Source,
        to: &Location,
        content_type: String,
    ) -> Result<(), Problem> {
        let name = Some(to.name().map_err(|problem| problem.about(to))?);
        let first = source.next_part().await?;
        let sent = if source.is_at_end() {
            self.send(Start { name, content_type, ..Start::default() }, &first).await.map(drop)
        } else {
            let request = pb::CreateUploadRequest { name, content_type };
            self.send_in_parts(first, &mut source, to, request).await
        };
        sent.map_err(|problem| explain_absence(problem).about(to))?;
        self.progress.count(1, source.offset());
        Ok(())
    }

    /// Frees the parts of the uploads that have failed or were dropped.
    pub(super) async fn abort_unfinished(self) {
        let unfinished = self.unfinished.take();
        let aborts = unfinished.iter().map(|(upload, to)| self.remote.abort(to, upload));
        for problem in join_all(aborts).await.into_iter().filter_map(Result::err) {
            let text = "an unfinished upload is left, see `synod files uploads`";
            self.progress.bar.suspend(|| eprintln!("synod: {text}: {}", problem.reason()));
        }
    }

    async fn send_in_parts(
        &self,
        first: Part,
        source: &mut Source,
        to: &Location,
        request: pb::CreateUploadRequest,
    ) -> Result<(), Problem> {
        let name = request.name.clone();
        let create =
            |mut client: Client, request| async move { client.create_upload(request).await };
        let created = match self.remote.call(Kind::Once, request.clone(), create).await {
            // At worst, an upload without parts is left.
            Err(Problem::Unknown(_)) => self.remote.call(Kind::Once, request, create).await,
            created => created,
        };
        let upload = created.map_err(without_effect)?.upload;
        self.unfinished.borrow_mut().insert(upload.clone(), to.clone());
        let start = Start { name: name.clone(), upload: upload.clone(), ..Start::default() };
        let etags = self.send_parts(first, source, &start).await?;
        let size = source.offset();
        self.complete(pb::CompleteUploadRequest { name, upload: upload.clone(), etags, size })
            .await?;
        self.unfinished.borrow_mut().remove(&upload);
        Ok(())
    }

    /// Returns the ETags of the parts.
    async fn send_parts(
        &self,
        first: Part,
        source: &mut Source,
        start: &Start,
    ) -> Result<Vec<String>, Problem> {
        let others = stream::try_unfold(source, |source| async move {
            if source.is_at_end() {
                return Ok(None);
            }
            let part = source.next_part().await?;
            Ok((part.size() > 0).then_some((part, source)))
        });
        let send = |(part, number): (Result<Part, Problem>, u32)| async move {
            if number > PARTS_MAX.into() {
                let text = format!("the input has more than {PARTS_MAX} parts: raise --part-size");
                return Err(Problem::Usage(text));
            }
            self.send(Start { part: number, ..start.clone() }, &part?).await
        };
        let parts = stream::once(ready(Ok(first))).chain(others).zip(stream::iter(1..));
        parts.map(send).buffered(CONCURRENT_PARTS_MAX).try_collect().await
    }

    async fn complete(&self, request: pb::CompleteUploadRequest) -> Result<(), Problem> {
        let call =
            |mut client: Client, request| async move { client.complete_upload(request).await };
        match self.remote.call(Kind::Once, request.clone(), call).await {
            // Only a success tells: the upload is also gone if its object was replaced since.
            Err(unknown @ Problem::Unknown(_)) => {
                self.remote.call(Kind::Repeatable, request, call).await.map_err(|_| unknown)
            }
            completed => completed,
        }
        .map(drop)
    }

    /// Sends an object or a part, through one member after the other. Returns its ETag.
    async fn send(&self, start: Start, part: &Part) -> Result<String, Problem> {
        let (start, mut retries) = (Start { size: part.size(), ..start }, self.remote.retries());
        loop {
            let sent = Sent::default();
            let problem = match self.send_once(start.clone(), part, &sent).await {
                Ok(etag) => return Ok(etag),
                Err(problem) if sent.has_end.get() && start.upload.is_empty() => problem,
                Err(problem) => without_effect(problem),
            };
            self.progress.bar.dec(sent.bytes.get());
            retries.pause(problem).await?;
        }
    }

    async fn send_once(&self, start: Start, part: &Part, sent: &Sent) -> Result<String, Problem> {
        let member = self.remote.member().await?;
        let (mut client, (sender, steps)) = (member.client(), mpsc::channel(1));
        let steps = stream::once(ready(Step::Start(start))).chain(ReceiverStream::new(steps));
        let requests = steps.map(|step| pb::PutRequest { step: Some(step) });
        tokio::select! {
            response = member.wait(client.put(requests)) => Ok(response?.into_inner().etag),
            Err(problem) = self.feed(sender, part, sent) => Err(problem),
        }
    }

    /// Reads a part into a call. If the call ends early, its response says why.
    async fn feed(&self, call: Sender<Step>, part: &Part, sent: &Sent) -> Result<(), Problem> {
        let mut hasher = new_crc64();
        while sent.bytes.get() < part.size() {
            let data = part.read(sent.bytes.get()).await?;
            let length = data.len() as u64;
            hasher.update(&data);
            if call.send(Step::Data(data)).await.is_err() {
                return Ok(());
            }
            sent.bytes.set(sent.bytes.get() + length);
            self.progress.bar.inc(length);
        }
        sent.has_end.set(call.send(Step::End(End { crc64: hasher.finalize() })).await.is_ok());
        Ok(())
    }
}

/// For an upload, a missing bucket is a refusal, not a negative answer.
fn explain_absence(problem: Problem) -> Problem {
    match problem {
        Problem::Absent(text) if text == NameError::NoSuchBucket.to_string() => {
            Problem::Refused(format!("{text}: add --create-bucket"))
        }
        Problem::Absent(text) => Problem::Refused(text),
        problem => problem,
    }
}
