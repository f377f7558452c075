//! Which groups a cluster has, and what each store has to do about them.
//!
//! Group 0 has a record about each group that was created while the cluster ran. Every store compares these records with
//! its own log, and does what they ask of it. Whatever crashes, the comparison shows what is left to do.
//!
//! Start with [`GroupRecords`], which decides on changes, and [`GroupRecord::duty`], which decides for one store.
//! [`next_step`] brings a group to the members that it should have. [`Survey::verdicts`] says which members
//! are complete, may stop, and may be destroyed. A [`Service`] declares a kind of data with groups of its own.
//!
//! # Invariants
//! - A group is founded once: its id is never used again, and a founder that has confirmed its first record never writes
//!   it again.
//! - A group takes requests only after all its founders have confirmed it. If one does not answer, the group is deleted, and
//!   no request is lost.
//! - A store leaves a group only after the group has removed it, and keeps what it has promised there. It may return, but
//!   then begins without a vote.
//!
//! # Boundaries
//! The crate does no I/O: `synod-node` does what it decides, and so does the simulator. No planned step leaves a group with
//! fewer working replicas than it should have.
//!
//! # Tests
//! Each module has its own. `tests/suite/stores.rs` simulates stores that create, confirm and leave groups while they crash and see old
//! states of group 0, and `tests/suite/slots.rs` members with chunks that come and go.

mod absences;
mod backups;
mod chunk_stores;
mod copies;
mod data_groups;
mod file_restore;
mod health;
mod inherited;
mod key_spaces;
mod place;
mod places;
mod plan;
mod reach;
mod record;
mod records;
mod replica_log;
mod resize;
mod safety;
mod service;
mod service_groups;
mod settings;
mod sizes;
mod skipped;
mod slots;
mod steps;

pub use absences::Absences;
pub use backups::{BACKUP_RECORDS_MAX, BackupRecord, BackupRecords};
pub use chunk_stores::{
    HandOver, Leaving, StoreNote, ask_to_leave, asked_to_leave, forget_store, has_store_notes,
    have_fetched, leaving_key, stay, store_keys,
};
pub use copies::Copies;
pub use data_groups::{DATA_GROUPS_MAX, StreamGroups};
pub use file_restore::{is_restore_pending, set_restore_pending};
pub use health::{ReplicaState, is_available};
pub use inherited::Inherited;
pub use key_spaces::{KEY_SPACE_NAME_BYTES_MAX, KeySpaceRecord, KeySpaceRefusal, KeySpaces};
pub use place::REPLICAS;
pub use places::{CAPACITY_MAX, PlaceSettings, Places, ZONE_BYTES_MAX, set_away, set_draining};
pub use plan::{MOVES_MAX, NoPlan, Placement, Plan, RunningPlan};
pub use reach::Reach;
pub use record::{Duty, GroupRecord, GroupState, Holding};
pub use records::{GROUPS_MAX, GroupRecords, NewGroup, NoNewGroup, PutIfUnchanged, Replicas};
pub use replica_log::{LeftGroup, first_record, new_log};
pub use safety::{
    ChunkLayout, CopyCounts, Gap, GroupFacts, MemberFacts, ReplicaFacts, Replicated, Risk,
    StoreFacts, Survey, Verdict,
};
pub use service::{
    Creation, DataGroups, Fit, GroupLabel, GroupNames, Loss, Pinning, Reserve, Service, Storage,
};
pub use service_groups::{LabelledGroup, ServiceGroups, unknown_service};
pub use settings::{SECRET_SETTINGS_PREFIX, Settings};
pub use sizes::{group_size, group_sizes, note_size};
pub use skipped::Skipped;
pub use slots::{SLOTS, SLOTS_MOVING_MAX, Slot, SlotTable};
pub use steps::{
    Step, WantedMember, keeps_copies, keeps_quorum, learners_vote, next_demotion, next_step,
};
