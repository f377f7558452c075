//! Groups that are created while the cluster runs. `synod-catalog` decides; the node carries it out.

mod create;
mod follow;
mod locate;
mod plan;

pub use create::CreateGroupError;
pub(crate) use follow::follow_groups;
pub(crate) use locate::MemberLocator;
pub use synod_catalog::Replicas;
