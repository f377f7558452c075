//! Groups that are created while the cluster runs. `synod-catalog` decides; the node carries it out.

mod copies;
mod create;
mod follow;
mod locate;
mod plan;
mod route;
mod streams;

pub use create::CreateGroupError;
pub(crate) use follow::follow_groups;
pub(crate) use locate::MemberLocator;
pub(crate) use route::{Leaders, Routes};
pub(crate) use streams::CompleteStreams;
pub use synod_catalog::Replicas;
