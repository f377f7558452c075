//! Stores the body of a request as an object or as a part.

use super::Call;
use super::uploads::part_id;
use crate::error::Result;
use crate::payload::Payload;
use crate::response::Response;
use crate::{checksum, conditions, metadata};
use synod_files_server::{Body, Put, PutOptions, Written};

pub(super) async fn object(call: &Call, mut payload: Payload<'_>) -> Result<Response> {
    let head = &call.head;
    let options = PutOptions {
        headers: metadata::stored(head)?,
        conditions: conditions::of_target(head)?,
        checksum: payload.algorithm().or(checksum::chosen(head)?),
        original: None,
    };
    let body = describe(&payload)?;
    let put = call.files.begin_put(&call.access, call.name()?, options, body).await?;
    let object = receive(&mut payload, put).await?.commit().await?;
    Ok(Response::ok().with_etag(object.etag).with_checksum(&object))
}

pub(super) async fn part(call: &Call, mut payload: Payload<'_>) -> Result<Response> {
    let (id, body) = (part_id(&call.head)?, describe(&payload)?);
    let put = call.files.begin_part(&call.access, call.name()?, id, body).await?;
    let written = receive(&mut payload, put).await?;
    let algorithms = payload.algorithm().into_iter().chain(written.upload_algorithm());
    let piece = written.commit().await?;
    let checksums = algorithms.filter_map(|algorithm| piece.digests.checksum(algorithm));
    let headers = checksums.map(|it| (checksum::names(it.algorithm).header, checksum::encode(it)));
    Ok(Response::ok().with_etag(piece.etag()).with_headers(headers))
}

fn describe(payload: &Payload<'_>) -> Result<Body> {
    Ok(Body { size: payload.length()?, algorithms: payload.algorithms() })
}

/// Writes all data, and returns what commits it only if it is as the client declared.
async fn receive<T>(payload: &mut Payload<'_>, mut put: Put<T>) -> Result<Written<T>> {
    while let Some(data) = payload.next().await? {
        put.write(&data).await?;
    }
    let written = put.finish().await?;
    payload.verify(written.digests())?;
    Ok(written)
}
