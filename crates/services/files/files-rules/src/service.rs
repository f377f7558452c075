//! What the cluster must know of files.

use std::time::Duration;
use synod_catalog::{Creation, GroupNames, Loss, Pinning, Reserve, Service, Storage};

/// The declaration of files.
pub static FILES: Service = Service {
    name: "files",
    creation: Creation::WithCluster,
    // Jobs find their replaced inputs in it, whose pieces stay as long. Its other readers lag by seconds.
    history: Duration::from_secs(3600),
    storage: Storage::Chunks,
    reserve: Reserve::Own,
    pinning: Pinning::InPause,
    restore_advice: None,
    loss: Loss {
        description: "all files, because it has no replica of their metadata",
        flag: "drop-files",
    },
    group_names: GroupNames {
        short: "files",
        title: "metadata of files",
        in_sentence: "the metadata of files",
    },
};
