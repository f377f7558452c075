//! Receives one object, through as many members as it takes.

use super::location::Location;
use super::new_crc64;
use super::progress::Progress;
use super::remote::{Remote, without_effect};
use super::target::Target;
use crc_fast::Digest;
use synod_api::synod::files::v1 as pb;
use synod_cli::problem::Problem;

/// A download, and how far it has come.
pub(super) struct Download<'a> {
    target: Target,
    progress: &'a Progress,
    /// Whether it is the only one of its command.
    is_alone: bool,
    /// Known from the first response on.
    object: pb::Object,
    offset: u64,
    hasher: Digest,
}

impl<'a> Download<'a> {
    pub(super) fn new(target: Target, progress: &'a Progress, is_alone: bool) -> Self {
        let (object, hasher) = (pb::Object::default(), new_crc64());
        Self { target, progress, is_alone, object, offset: 0, hasher }
    }

    pub(super) async fn run(mut self, remote: Remote<'_>, from: &Location) -> Result<(), Problem> {
        let (name, mut retries) = (from.name()?, remote.retries());
        loop {
            let before = self.offset;
            match self.receive(remote, name.clone()).await {
                Ok(true) => return self.finish().await,
                Ok(false) => return Ok(()),
                Err(problem) => {
                    if self.offset > before {
                        retries = remote.retries();
                    }
                    retries.pause(without_effect(problem)).await?;
                }
            }
        }
    }

    /// Receives the rest. Returns false if the reader of the target wants no more.
    async fn receive(&mut self, remote: Remote<'_>, name: pb::Name) -> Result<bool, Problem> {
        let blob = self.object.blob.clone();
        let request = pb::GetRequest { name: Some(name), offset: self.offset, blob };
        let member = remote.member().await?;
        let mut responses = member.wait(member.client().get(request)).await?.into_inner();
        while let Some(response) = member.wait(responses.message()).await? {
            if let Some(object) = response.object {
                if self.is_alone {
                    self.progress.set_total(object.size);
                }
                self.object = object;
            }
            self.hasher.update(&response.data);
            self.offset += response.data.len() as u64;
            self.progress.bar.inc(response.data.len() as u64);
            if !self.target.write(response.data).await? {
                return Ok(false);
            }
        }
        if self.object.blob.is_empty() || self.offset < self.object.size {
            return Err(Problem::Unavailable("the download ended early".into()));
        }
        Ok(true)
    }

    async fn finish(self) -> Result<(), Problem> {
        if (self.offset, self.hasher.finalize()) != (self.object.size, self.object.crc64) {
            let text = "the received bytes do not have the object's checksum: download it again";
            return Err(Problem::Refused(text.into()));
        }
        self.target.finish().await?;
        self.progress.count(1, self.offset);
        Ok(())
    }
}
