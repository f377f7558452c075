//! Messages that have two members of a `oneof`, which no encoder makes. Protocol Buffers require
//! that they are merged, as Synod does; etcd takes the last one.

use super::super::method::Method;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

/// The fields of `WatchRequest` and of `RequestOp` that are members, and that of a nested transaction.
const WATCH_MEMBERS: &[u32] = &[1, 2, 3];
const OPERATION_MEMBERS: &[u32] = &[1, 2, 3, 4];
const NESTED: u32 = 4;

/// The fields of `TxnRequest` that are operations.
const OPERATIONS: &[u32] = &[2, 3];

pub fn is(method: Method, message: &[u8]) -> bool {
    match method {
        Method::Watch => has_twice(&fields(message), WATCH_MEMBERS),
        Method::Txn => is_txn(message),
        _ => false,
    }
}

fn is_txn(message: &[u8]) -> bool {
    let mut fields = fields(message).into_iter();
    fields.any(|(number, value)| OPERATIONS.contains(&number) && is_operation(value))
}

fn is_operation(message: &[u8]) -> bool {
    let fields = fields(message);
    let nested = fields.iter().any(|(number, value)| *number == NESTED && is_txn(value));
    nested || has_twice(&fields, OPERATION_MEMBERS)
}

fn has_twice(fields: &[(u32, &[u8])], members: &[u32]) -> bool {
    let count = |member| fields.iter().filter(|(number, _)| number == member).count();
    members.iter().any(|member| count(member) > 1)
}

/// The numbers of a message's fields, with the bytes of those that have a length; up to what is none.
fn fields(message: &[u8]) -> Vec<(u32, &[u8])> {
    let (mut rest, mut fields) = (message, Vec::new());
    while let Ok((number, wire_type)) = decode_key(&mut rest) {
        let value = match wire_type {
            WireType::LengthDelimited => sized(&mut rest),
            _ => skip_field(wire_type, number, &mut rest, DecodeContext::default())
                .ok()
                .map(|()| &[][..]),
        };
        let Some(value) = value else { break };
        fields.push((number, value));
    }
    fields
}

fn sized<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(decode_varint(rest).ok()?).ok()?;
    let (value, after) = rest.split_at_checked(length)?;
    *rest = after;
    Some(value)
}
