//! The wire API between clients and servers: messages, clients and servers of etcd's v3 API and of
//! Synod's own, generated from the definitions in `proto/`.
//!
//! To add a definition, create a file in `proto/` and, for a new package, a module here. Then run
//! `cargo run -p synod-codegen`, which writes `src/generated/`.
//!
//! # Invariants
//! - Fields of type `bytes` are [`bytes::Bytes`], so a value is not copied between the socket and
//!   the log.
//! - The crate has no behaviour, so that clients do not depend on server code.

pub mod outcome;

/// The descriptors of all definitions in `proto/`, as an encoded `FileDescriptorSet`.
pub const DESCRIPTORS: &[u8] = include_bytes!("generated/descriptors.bin");

/// The metadata key of the consensus protocol's name in responses to `Status`. etcd's message has
/// no field for it, and etcd's clients ignore the key.
pub const CONSENSUS_KEY: &str = "synod-consensus";

/// The metadata key with which `Authenticate` also succeeds without a majority, for calls that say how the cluster is doing.
pub const DIAGNOSIS_KEY: &str = "synod-diagnosis";

/// The metadata key with which `MemberRemove` removes a member even if it may have the last copy of some data. Its value is `true`.
pub const FORCE_KEY: &str = "synod-force";

/// etcd's users, roles and rights.
#[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
pub mod authpb {
    include!("generated/authpb.rs");
}

/// etcd's key-value pairs and events.
#[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
pub mod mvccpb {
    include!("generated/mvccpb.rs");
}

/// etcd's services with their requests and responses.
#[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
pub mod etcdserverpb {
    include!("generated/etcdserverpb.rs");
}

/// etcd's lock service.
#[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
pub mod v3lockpb {
    include!("generated/v3lockpb.rs");
}

/// etcd's election service.
#[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
pub mod v3electionpb {
    include!("generated/v3electionpb.rs");
}

/// Synod's own packages.
pub mod synod {
    /// Access keys, and rights to files.
    pub mod access {
        /// Version 1.
        #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
        pub mod v1 {
            include!("generated/synod.access.v1.rs");
        }
    }

    /// Resources that a file declares.
    pub mod apply {
        /// Version 1.
        #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
        pub mod v1 {
            include!("generated/synod.apply.v1.rs");
        }
    }

    /// Backups of a cluster.
    pub mod backup {
        /// Version 1.
        #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
        pub mod v1 {
            include!("generated/synod.backup.v1.rs");
        }
    }

    /// Small messages for listeners on all members.
    pub mod broadcast {
        /// Version 1.
        #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
        pub mod v1 {
            include!("generated/synod.broadcast.v1.rs");
        }
    }

    /// The cluster time.
    pub mod clock {
        /// Version 1.
        #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
        pub mod v1 {
            include!("generated/synod.clock.v1.rs");
        }
    }

    /// The version of a cluster.
    pub mod cluster {
        /// Version 1.
        #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
        pub mod v1 {
            include!("generated/synod.cluster.v1.rs");
        }
    }

    /// How a cluster is doing.
    pub mod monitoring {
        /// Version 1.
        #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
        pub mod v1 {
            include!("generated/synod.monitoring.v1.rs");
        }
    }

    /// Files through the client port.
    pub mod files {
        /// Version 1.
        #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
        pub mod v1 {
            include!("generated/synod.files.v1.rs");
        }
    }

    /// Key spaces that teams have for themselves.
    pub mod keyspace {
        /// Version 1.
        #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
        pub mod v1 {
            include!("generated/synod.keyspace.v1.rs");
        }
    }

    /// The lock service.
    pub mod lock {
        /// Version 1.
        #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
        pub mod v1 {
            include!("generated/synod.lock.v1.rs");
        }
    }

    /// Transactions over the databases of services.
    pub mod sagas {
        /// Version 1.
        #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
        pub mod v1 {
            include!("generated/synod.sagas.v1.rs");
        }
    }

    /// The shards of tables.
    pub mod tables {
        /// Version 1.
        #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
        pub mod v1 {
            include!("generated/synod.tables.v1.rs");
        }
    }

    /// The built-in CAs, and the admission of new machines.
    pub mod setup {
        /// Version 1.
        #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
        pub mod v1 {
            include!("generated/synod.setup.v1.rs");
        }
    }

    /// Topics and consumer groups, for operators.
    pub mod streams {
        /// Version 1.
        #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
        pub mod v1 {
            include!("generated/synod.streams.v1.rs");
        }
    }

    /// Commits and reads over several key spaces, znodes and files.
    pub mod transactions {
        /// Version 1.
        #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
        pub mod v1 {
            include!("generated/synod.transactions.v1.rs");
        }
    }

    /// The tree of ZooKeeper's clients.
    pub mod tree {
        /// Version 1.
        #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
        pub mod v1 {
            include!("generated/synod.tree.v1.rs");
        }
    }
}

/// gRPC's own packages.
pub mod grpc {
    /// The health service.
    pub mod health {
        /// Version 1.
        #[allow(missing_docs, unreachable_pub, unused_qualifications, clippy::all)]
        pub mod v1 {
            include!("generated/grpc.health.v1.rs");
        }
    }
}
