//! Groups that are created while the cluster runs. `synod-catalog` decides; the node carries it out.

mod copies;
mod create;
mod data_groups;
mod follow;
mod known_slots;
mod locate;
mod plan;
mod route;

pub use create::CreateGroupError;
pub(crate) use data_groups::CompleteServices;
pub(crate) use follow::follow_groups;
pub(crate) use known_slots::KnownSlots;
pub(crate) use locate::MemberLocator;
pub(crate) use route::{Leaders, Routes};
pub use synod_catalog::Replicas;
