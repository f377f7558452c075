//! Carries out a request to this node's store, whichever node it comes from.

use super::{Request, Response};
use crate::Error;
use crate::disks::{self, own_disks};
use crate::limits::READ_BYTES_MAX;
use crate::local_node::LocalNode;
use crate::repair::survey_segments;
use crate::shared::Shared;
use crate::status::own_status;
use std::sync::Arc;
use synod_chunk_store::{BLOCK_BYTES, ChunkName, ReadError};
use synod_files_rules::procedures::{accept_chunk, confirm_copies};
use tracing::debug;

pub(super) async fn answer(shared: &Arc<Shared>, request: Request) -> Response {
    try_answer(shared, request).await.unwrap_or_else(|error| {
        debug!("the store cannot respond: {error}");
        Response::Failed
    })
}

async fn try_answer(shared: &Arc<Shared>, request: Request) -> Result<Response, Error> {
    Ok(match request {
        Request::Put(chunk) => match accept_chunk(&LocalNode::new(shared), chunk).await {
            Ok(()) => Response::Done,
            Err(condition) => Response::Refused(condition),
        },
        Request::Read { name, first, count } => read(shared, name, first, count).await?,
        Request::Confirm(held) => {
            Response::Confirmed(confirm_copies(&LocalNode::new(shared), held).await?)
        }
        Request::Suspect(name) => {
            shared.backlog.suspect(name);
            Response::Done
        }
        Request::Status => Response::Status(own_status(shared)),
        Request::Check { verifies } => {
            // An error is reported as a problem of the member, and the walk finds the chunks that it concerns.
            let _ = survey_segments(shared).await;
            shared.backlog.walk(verifies).await;
            Response::Status(own_status(shared))
        }
        Request::Lost => Response::Lost(shared.backlog.lost_blobs()),
        Request::Disks => Response::Disks(own_disks(shared)),
        Request::ChangeDisk(change) => match disks::change(shared, &change).await {
            Ok(()) => Response::Disks(own_disks(shared)),
            Err(error) => Response::DiskRefused(error.to_string()),
        },
    })
}

async fn read(shared: &Shared, name: ChunkName, first: u32, count: u32) -> Result<Response, Error> {
    match shared.store.read(name, first, count.min((READ_BYTES_MAX / BLOCK_BYTES) as u32)).await? {
        Ok(blocks) => Ok(Response::Blocks(blocks)),
        Err(ReadError::Missing) => Ok(Response::NoCopy),
        Err(ReadError::Damaged(_)) => {
            shared.backlog.suspect(name);
            Ok(Response::NoCopy)
        }
        Err(error) => Err(Error::Internal(error.to_string())),
    }
}
