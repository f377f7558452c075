//! Stores and removes the large files of a job for `synod mapreduce`.

use super::location::Location;
use super::progress::Progress;
use super::put::create_bucket;
use super::remote::Remote;
use super::rm::delete_all;
use super::source::Source;
use super::upload::Uploader;
use std::fs::File;
use synod_cli::connection::Cluster;
use synod_cli::problem::Problem;
use synod_contract::files::PART_BYTES_MIN;

/// Stores a file, which errors call `label`, and creates its bucket if necessary.
pub async fn upload(
    cluster: &Cluster,
    file: File,
    label: String,
    url: &str,
) -> Result<(), Problem> {
    let (remote, to) = (Remote(cluster), Location::parse(url).map_err(Problem::Usage)?);
    let (source, progress) = (Source::of(file, label, PART_BYTES_MIN)?, Progress::of_bytes());
    source.size().into_iter().for_each(|size| progress.set_total(size));
    create_bucket(remote, &to).await?;
    let uploader = Uploader::new(remote, &progress);
    let uploaded = uploader.upload(source, &to, String::new()).await;
    uploader.abort_unfinished().await;
    uploaded
}

/// Deletes everything below a URL that ends with a slash.
pub async fn remove(cluster: &Cluster, url: &str) -> Result<(), Problem> {
    let directory = Location::parse(url).map_err(Problem::Usage)?;
    delete_all(Remote(cluster), &directory, &Progress::hidden()).await
}
