//! The numbers of the operations.

/// Declares the operations that clients may send.
macro_rules! operations {
    ($($(#[$about:meta])* $name:ident = $number:literal,)*) => {
        /// What a request asks for.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        #[repr(i32)]
        pub enum Operation {
            $($(#[$about])* $name = $number,)*
        }

        impl Operation {
            /// Every operation.
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            /// The operation with this number.
            #[must_use]
            pub fn of(number: i32) -> Option<Self> {
                match number {
                    $($number => Some(Self::$name),)*
                    _ => None,
                }
            }
        }
    };
}

operations! {
    /// Create a znode.
    Create = 1,
    /// Delete a znode.
    Delete = 2,
    /// Read the state of a znode that may not exist.
    Exists = 3,
    /// Read the data of a znode.
    GetData = 4,
    /// Write the data of a znode.
    SetData = 5,
    /// Read who may do what with a znode.
    GetAcl = 6,
    /// Write who may do what with a znode.
    SetAcl = 7,
    /// List the children of a znode.
    GetChildren = 8,
    /// Wait until the server knows what any other one had acknowledged.
    Sync = 9,
    /// Keep the session alive.
    Ping = 11,
    /// List the children of a znode, and read its state.
    GetChildrenAndStat = 12,
    /// Check the version of a znode, in a multi.
    Check = 13,
    /// Do several operations, or none.
    Multi = 14,
    /// Create a znode, and read its state.
    CreateAndStat = 15,
    /// Change the members of the ensemble.
    Reconfig = 16,
    /// Find out whether there is a watch.
    CheckWatches = 17,
    /// Remove a watch.
    RemoveWatches = 18,
    /// Create a znode that is deleted with its last child.
    CreateContainer = 19,
    /// Create a znode that is deleted some time after its last change.
    CreateTtl = 21,
    /// Do several reads.
    MultiRead = 22,
    /// Say who the client is.
    Auth = 100,
    /// Set watches again on a new connection.
    SetWatches = 101,
    /// Say who the client is, by SASL.
    Sasl = 102,
    /// List the ephemeral znodes of the session.
    GetEphemerals = 103,
    /// Count the descendants of a znode.
    CountDescendants = 104,
    /// Set watches again on a new connection, persistent ones too.
    SetWatchesAndPersistent = 105,
    /// Add a persistent watch.
    AddWatch = 106,
    /// Ask who the client is.
    WhoAmI = 107,
    /// End the session.
    Close = -11,
}

impl Operation {
    /// The number on the wire.
    #[must_use]
    pub fn number(self) -> i32 {
        self as i32
    }
}
