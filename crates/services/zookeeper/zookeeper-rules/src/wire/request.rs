//! The requests of clients.

use super::field::{Buffer, Field, Malformed, Text, records};
use super::multi::MultiRequest;
use super::operation::Operation;
use bytes::{Bytes, BytesMut};

records! {
    /// The beginning of every request but the first.
    RequestHead {
        /// Chosen by the client, and repeated in the answer.
        xid: i32,
        /// The number of the operation.
        operation: i32,
    }

    /// Who may do what with a znode.
    Acl {
        /// The permissions, as bits.
        permissions: i32,
        /// How the client is recognized.
        scheme: Text,
        /// Which client.
        id: Text,
    }

    /// A znode.
    Path {
        /// Its path.
        path: Text,
    }

    /// A znode that the client wants to watch, or not.
    WatchedPath {
        /// Its path.
        path: Text,
        /// Whether the next change is reported.
        watch: bool,
    }

    /// A znode to create.
    Create {
        /// Its path; a sequence number may follow.
        path: Text,
        /// Its data.
        data: Buffer,
        /// Who may do what with it.
        acl: Vec<Acl>,
        /// What kind of znode it is.
        flags: i32,
    }

    /// A znode to create for some time.
    CreateTtl {
        /// The znode.
        create: Create,
        /// How long it lives after its last change, in milliseconds.
        ttl_ms: i64,
    }

    /// A znode and the version that it must have; -1 for any.
    PathVersion {
        /// Its path.
        path: Text,
        /// Its version.
        version: i32,
    }

    /// The new data of a znode.
    SetData {
        /// Its path.
        path: Text,
        /// The data.
        data: Buffer,
        /// The version that it must have; -1 for any.
        version: i32,
    }

    /// The new access control list of a znode.
    SetAcl {
        /// Its path.
        path: Text,
        /// The list.
        acl: Vec<Acl>,
        /// The version of the list that it must have; -1 for any.
        version: i32,
    }

    /// A watch to find or to remove.
    WatchKind {
        /// The path of the znode.
        path: Text,
        /// What the watch reports.
        kind: i32,
    }

    /// A watch that stays.
    AddWatch {
        /// The path of the znode.
        path: Text,
        /// 0 for the znode and its children, 1 for all below it, too.
        mode: i32,
    }

    /// Who the client says it is.
    Auth {
        /// Always 0.
        kind: i32,
        /// How it is recognized.
        scheme: Text,
        /// What proves it.
        data: Buffer,
    }

    /// The watches of a client that has a new connection.
    SetWatches {
        /// The newest transaction that it has seen.
        last_zxid: i64,
        /// Watches on data.
        data: Vec<Text>,
        /// Watches on znodes that did not exist.
        exists: Vec<Text>,
        /// Watches on children.
        children: Vec<Text>,
    }

    /// A change of the members, which operators make with other commands.
    Reconfig {
        /// Members to add.
        joining: Text,
        /// Members to remove.
        leaving: Text,
        /// All members.
        members: Text,
        /// The version of the configuration.
        version: i64,
    }
}

/// Declares which record follows each operation.
macro_rules! requests {
    ($($name:ident($body:ty),)*; $($empty:ident,)*; $($watches:ident($first:ty),)*) => {
        /// A request without its head.
        #[derive(Clone, PartialEq, Eq, Debug)]
        #[allow(missing_docs, reason = "the names are those of the operations, which have a description")]
        pub enum Request {
            $($name($body),)*
            $($empty,)*
            $($watches($first, Vec<Text>, Vec<Text>),)*
        }

        impl Request {
            /// Its operation.
            #[must_use]
            pub fn operation(&self) -> Operation {
                match self {
                    $(Self::$name(_) => Operation::$name,)*
                    $(Self::$empty => Operation::$empty,)*
                    $(Self::$watches(..) => Operation::$watches,)*
                }
            }

            /// Takes the fields of an operation from the front of the input.
            ///
            /// # Errors
            /// They cannot be decoded.
            pub fn read(operation: Operation, input: &mut Bytes) -> Result<Self, Malformed> {
                Ok(match operation {
                    $(Operation::$name => Self::$name(Field::read(input)?),)*
                    $(Operation::$empty => Self::$empty,)*
                    $(Operation::$watches => Self::$watches(
                        Field::read(input)?,
                        Field::read(input)?,
                        Field::read(input)?,
                    ),)*
                })
            }

            /// Appends the fields.
            pub fn write(&self, out: &mut BytesMut) {
                match self {
                    $(Self::$name(body) => body.write(out),)*
                    $(Self::$empty => {})*
                    $(Self::$watches(first, persistent, recursive) => {
                        first.write(out);
                        persistent.write(out);
                        recursive.write(out);
                    })*
                }
            }
        }
    };
}

requests! {
    Create(Create),
    CreateAndStat(Create),
    CreateContainer(Create),
    CreateTtl(CreateTtl),
    Delete(PathVersion),
    Exists(WatchedPath),
    GetData(WatchedPath),
    SetData(SetData),
    GetAcl(Path),
    SetAcl(SetAcl),
    GetChildren(WatchedPath),
    GetChildrenAndStat(WatchedPath),
    Check(PathVersion),
    Sync(Path),
    Multi(MultiRequest),
    MultiRead(MultiRequest),
    Reconfig(Reconfig),
    CheckWatches(WatchKind),
    RemoveWatches(WatchKind),
    Auth(Auth),
    Sasl(Buffer),
    SetWatches(SetWatches),
    GetEphemerals(Path),
    CountDescendants(Path),
    AddWatch(AddWatch),;
    Ping,
    WhoAmI,
    Close,;
    SetWatchesAndPersistent(SetWatches),
}
