//! The frames of the protocol, as clients and servers write them.
//!
//! A frame is its length and that many bytes. The first from a client is a [`ConnectRequest`]; every other one
//! begins with a [`RequestHead`] and has the fields of the operation behind it. Servers answer in the same order.

mod connect;
mod error;
mod event;
mod field;
mod frame;
mod multi;
mod operation;
mod request;
mod response;

pub use connect::{ConnectRequest, ConnectResponse};
pub use error::ErrorCode;
pub use event::{Event, EventKind};
pub use field::{Buffer, Field, Malformed, Text, read_all};
pub use frame::{frame, response};
pub use multi::{MultiRequest, MultiResponse, MultiResult};
pub use operation::Operation;
pub use request::{
    Acl, AddWatch, Auth, Create, CreateTtl, Path, PathVersion, Reconfig, Request, RequestHead,
    SetAcl, SetData, SetWatches, WatchKind, WatchedPath,
};
pub use response::{
    AclAndStat, ChildrenAndStat, ClientName, DataAndStat, PathAndStat, ResponseHead, Stat,
};

/// The longest frame that a server accepts from a client by default, as with ZooKeeper's `jute.maxbuffer`.
pub const FRAME_BYTES_MAX: usize = 0xf_ffff;

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::{Bytes, BytesMut};
    use proptest::prelude::*;

    fn bytes(hex: &str) -> Bytes {
        let digits: String = hex.split_whitespace().collect();
        let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap();
        (0..digits.len()).step_by(2).map(byte).collect()
    }

    /// The frame of `create -s /a b`, as ZooKeeper's shell sends it.
    #[test]
    fn a_request_is_its_head_and_its_fields() {
        let frame = bytes(
            "00000001 0000000f 00000002 2f61 00000001 62
             00000001 0000001f 00000005 776f726c64 00000006 616e796f6e65 00000002",
        );
        let mut rest = frame.clone();
        let head = RequestHead::read(&mut rest).unwrap();
        let operation = Operation::of(head.operation).unwrap();
        let acl = vec![Acl { permissions: 31, scheme: "world".into(), id: "anyone".into() }];
        let data = Some(Bytes::from_static(b"b"));
        let expected = Request::CreateAndStat(Create { path: "/a".into(), data, acl, flags: 2 });
        assert_eq!((head.xid, Request::read(operation, &mut rest)), (1, Ok(expected.clone())));
        let mut written = BytesMut::new();
        head.write(&mut written);
        expected.write(&mut written);
        assert_eq!(written.freeze(), frame);
    }

    #[test]
    fn a_multi_has_marks_between_its_operations() {
        let frame = bytes(
            "00000002 00 ffffffff 00000002 2f61 ffffffff
             0000000d 00 ffffffff 00000002 2f62 00000007
             ffffffff 01 ffffffff",
        );
        let part = |path: &str, version| PathVersion { path: path.into(), version };
        let operations = vec![Request::Delete(part("/a", -1)), Request::Check(part("/b", 7))];
        let expected = Request::Multi(MultiRequest(operations));
        assert_eq!(Request::read(Operation::Multi, &mut frame.clone()), Ok(expected));
        // A multi within a multi.
        let nested = bytes("0000000e 00 ffffffff ffffffff 01 ffffffff ffffffff 01 ffffffff");
        assert_eq!(Request::read(Operation::Multi, &mut nested.clone()), Err(Malformed));
        let failed = MultiResponse::failed(3, 1, ErrorCode::NoNode);
        let codes = [0, -101, -2].map(MultiResult::Failed);
        assert_eq!(failed.0, codes);
    }

    #[test]
    fn a_stat_has_68_bytes() {
        let mut out = BytesMut::new();
        Stat::default().write(&mut out);
        assert_eq!(out.len(), 68);
    }

    proptest! {
        #[test]
        fn arbitrary_requests_never_panic(input: Vec<u8>, at: prop::sample::Index) {
            let operation = *at.get(Operation::ALL);
            let mut rest = Bytes::from(input);
            if let Ok(request) = Request::read(operation, &mut rest) {
                let mut written = BytesMut::new();
                request.write(&mut written);
                let again = Request::read(operation, &mut written.freeze());
                prop_assert_eq!(again, Ok(request));
            }
        }
    }
}
