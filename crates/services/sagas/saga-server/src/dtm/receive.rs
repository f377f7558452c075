//! Reads the body of a request, within the memory that a member has for all of them.
//!
//! Only bytes that have arrived count, never a declared length. So the limits are the same with `Content-Length`, with
//! chunks and with HTTP/2.

use crate::Error;
use crate::limits::{BODY_TIMEOUT, REQUEST_BYTES_MAX, REQUEST_BYTES_MIN};
use http_body_util::{BodyExt, Limited};
use synod_saga_rules::Invalid;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;
use tonic::body::Body;

/// Returns the body, and its share of `memory`, which has a permit for each byte.
pub(super) async fn receive(
    body: Body,
    memory: &Semaphore,
) -> Result<(Vec<u8>, SemaphorePermit<'_>), Error> {
    timeout(BODY_TIMEOUT, read(body, memory)).await.map_err(|_| incomplete())?
}

async fn read(body: Body, memory: &Semaphore) -> Result<(Vec<u8>, SemaphorePermit<'_>), Error> {
    let reserve = |bytes: usize| memory.try_acquire_many(bytes as u32).map_err(|_| Error::Busy);
    let (mut bytes, mut share) = (Vec::new(), reserve(REQUEST_BYTES_MIN)?);
    let mut body = Limited::new(body, REQUEST_BYTES_MAX);
    while let Some(frame) = body.frame().await {
        let data = frame.map_err(|_| incomplete())?.into_data().unwrap_or_default();
        let counted = (bytes.len() + data.len()).next_multiple_of(REQUEST_BYTES_MIN);
        share.merge(reserve(counted.saturating_sub(share.num_permits()))?);
        bytes.extend_from_slice(&data);
    }
    bytes.shrink_to_fit();
    Ok((bytes, share))
}

fn incomplete() -> Error {
    let seconds = BODY_TIMEOUT.as_secs();
    Invalid(format!(
        "the body must have at most {REQUEST_BYTES_MAX} bytes, and arrive within {seconds} s"
    ))
    .into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use http_body::Frame;
    use http_body_util::{Full, StreamBody};

    fn with_length(bytes: usize) -> Body {
        Body::new(Full::new(Bytes::from(vec![b' '; bytes])))
    }

    fn in_chunks(bytes: usize) -> Body {
        let frame = |chunk| Ok::<_, tonic::Status>(Frame::data(Bytes::copy_from_slice(chunk)));
        let data = vec![b' '; bytes];
        let frames: Vec<_> = data.chunks(1000).map(frame).collect();
        Body::new(StreamBody::new(tonic::codegen::tokio_stream::iter(frames)))
    }

    #[tokio::test]
    async fn limits_do_not_depend_on_the_framing() {
        for body in [with_length, in_chunks] {
            let memory = Semaphore::new(3 * REQUEST_BYTES_MIN);
            let small = receive(body(10), &memory).await.unwrap();
            let larger = receive(body(REQUEST_BYTES_MIN + 1), &memory).await.unwrap();
            assert_eq!((small.0.len(), larger.0.len()), (10, REQUEST_BYTES_MIN + 1));
            assert!(matches!(receive(body(10), &memory).await, Err(Error::Busy)));
            drop(small);
            let too_much = receive(body(REQUEST_BYTES_MIN + 1), &memory).await;
            assert!(matches!(too_much, Err(Error::Busy)));
            assert_eq!(memory.available_permits(), REQUEST_BYTES_MIN);

            let memory = Semaphore::new(2 * REQUEST_BYTES_MAX);
            assert!(receive(body(REQUEST_BYTES_MAX), &memory).await.is_ok());
            assert!(receive(body(REQUEST_BYTES_MAX + 1), &memory).await.is_err());
        }
    }
}
