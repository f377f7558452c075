//! Writes a stored file.

use bytes::Bytes;
use synod_files_server::{Attributes, FileStream, NewFile};

use super::{Storage, output, stored};
use crate::error::Error;

/// A file that is being written. It exists once it is committed; dropping the writer leaves nothing.
#[derive(Debug)]
pub struct FileWriter {
    url: String,
    stream: FileStream,
}

impl Storage {
    /// Begins a stored file, which replaces one with its name. Below [`Output::staging_url`](super::Output::staging_url) this
    /// fails once the output is published or discarded, so that a late task leaves nothing behind.
    ///
    /// # Errors
    /// The name is invalid, or the cluster cannot store the file.
    pub async fn create(&self, url: &str) -> Result<FileWriter, Error> {
        let begun = async {
            let path = stored::path_of(url)?;
            let within = output::run_directory_of(&path);
            let file =
                NewFile { path, overwrites: true, attributes: Attributes::default(), within };
            Ok::<_, Error>(self.files()?.create_file(&self.access, file).await?)
        };
        Ok(FileWriter { url: url.to_owned(), stream: begun.await.map_err(|it| it.about(url))? })
    }
}

impl FileWriter {
    /// Appends bytes, and waits while the stores are behind.
    ///
    /// # Errors
    /// The cluster cannot store them. The writer must then be dropped.
    pub async fn write(&mut self, bytes: Bytes) -> Result<(), Error> {
        self.stream.write(&bytes).await.map_err(|it| Error::from(it).about(&self.url))
    }

    /// Waits until the file is durable and visible.
    ///
    /// # Errors
    /// As [`Self::write`].
    pub async fn commit(self) -> Result<(), Error> {
        self.stream.commit().await.map(drop).map_err(|it| Error::from(it).about(&self.url))
    }
}
