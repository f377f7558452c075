//! Concatenates files. A file has one blob and one key, so the gateway copies the bytes of the sources into an append.

use crate::rights::audited;
use crate::shared::blocking;
use crate::{Error, Files, OpenObject};
use synod_access::Access;
use synod_files_rules::{Action, Concatenation, Name, Receipt, Refusal};

impl Files {
    /// Appends files of the same directory to a file, and deletes them, in one entry. A retry also succeeds if the first attempt's
    /// gateway no longer responds.
    pub async fn concat(
        &self,
        access: &Access,
        target: Name,
        sources: Vec<Name>,
    ) -> Result<(), Error> {
        let names: Vec<String> =
            [&target].into_iter().chain(&sources).map(Name::to_string).collect();
        let texts = [access.user().unwrap_or_default(), "concat", &names.join("\0")];
        let receipt = Receipt::new(&texts, self.shared.cluster.own.0);
        match self.concat_once(access, Concatenation { target, sources, receipt }).await {
            Err(Error::Refused(Refusal::NoSuchKey)) if self.was_unanswered(receipt).await? => {
                Ok(())
            }
            result => result,
        }
    }

    async fn concat_once(
        &self,
        access: &Access,
        concatenation: Concatenation,
    ) -> Result<(), Error> {
        let (sources, freed_bytes) = self.open_sources(access, &concatenation).await?;
        let objects = sources.iter().map(|source| source.object().clone()).collect();
        let stream = self.append(access, concatenation.target.clone()).await?;
        let mut stream = stream.taking_up(concatenation, objects, freed_bytes);
        for source in sources {
            let mut download = source.read(0..u64::MAX).await?;
            while let Some(bytes) = download.next().await? {
                stream.write(&bytes).await?;
            }
        }
        stream.commit().await.map(drop)
    }

    /// Refuses whatever can be refused before a byte is copied. Also returns the bytes that the deletion of the sources frees.
    async fn open_sources(
        &self,
        access: &Access,
        concatenation: &Concatenation,
    ) -> Result<(Vec<OpenObject>, u64), Error> {
        let rights = concatenation.rights();
        let state = self.request(access, &rights)?.confirmed_state().await?;
        let now = self.shared.cluster.now().await?;
        let (files, caller, concatenation) = (self.clone(), access.clone(), concatenation.clone());
        let opening = blocking(move || {
            let checked = state.concat_sources(&concatenation, now);
            let (objects, freed_bytes) = checked.map_err(|error| audited(&caller, error))?;
            let mut sources = Vec::new();
            for (name, object) in concatenation.sources.into_iter().zip(objects) {
                let rights = vec![Action::GET_OBJECT.on(&name)];
                let source = OpenObject::new(&files, (&caller, rights), name, object, &state)?;
                sources.push(source.unlock(None)?);
            }
            Ok::<_, Error>((sources, freed_bytes))
        });
        opening.await
    }
}
