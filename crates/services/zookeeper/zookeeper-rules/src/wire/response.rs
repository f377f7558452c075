//! The answers of servers.

use super::field::{Buffer, Text, records};
use super::request::Acl;

records! {
    /// The beginning of every frame from a server but the first.
    ResponseHead {
        /// That of the request.
        xid: i32,
        /// The newest transaction that the answer shows.
        zxid: i64,
        /// 0, or the number of an error; then nothing follows.
        error: i32,
    }

    /// The state of a znode.
    Stat {
        /// The transaction that created it.
        created_zxid: i64,
        /// The transaction that wrote its data last.
        modified_zxid: i64,
        /// When it was created, in milliseconds since 1970.
        created_ms: i64,
        /// When its data was written last, in milliseconds since 1970.
        modified_ms: i64,
        /// How often its data was written.
        version: i32,
        /// How often children were created or deleted.
        children_version: i32,
        /// How often its access control list was written.
        acl_version: i32,
        /// The session that it ends with; 0 for none.
        ephemeral_owner: i64,
        /// The length of its data.
        data_length: i32,
        /// How many children it has.
        children: i32,
        /// The transaction that created or deleted a child last.
        children_zxid: i64,
    }

    /// A znode that was created.
    PathAndStat {
        /// Its path, with its sequence number.
        path: Text,
        /// Its state.
        stat: Stat,
    }

    /// A znode that was read.
    DataAndStat {
        /// Its data.
        data: Buffer,
        /// Its state.
        stat: Stat,
    }

    /// Who may do what with a znode.
    AclAndStat {
        /// The access control list.
        acl: Vec<Acl>,
        /// The state of the znode.
        stat: Stat,
    }

    /// Who a client is.
    ClientName {
        /// How it is recognized.
        scheme: Text,
        /// Its name.
        user: Text,
    }

    /// The children of a znode.
    ChildrenAndStat {
        /// Their names, without a path.
        children: Vec<Text>,
        /// The state of the znode.
        stat: Stat,
    }
}
