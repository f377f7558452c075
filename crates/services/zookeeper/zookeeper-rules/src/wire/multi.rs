//! Several operations in one request.

use super::error::ErrorCode;
use super::field::{Field, Malformed, Text, records};
use super::operation::Operation;
use super::request::Request;
use super::response::{DataAndStat, PathAndStat, Stat};
use bytes::{Bytes, BytesMut};

records! {
    /// What stands before each operation, and at the end.
    Mark {
        operation: i32,
        is_end: bool,
        error: i32,
    }
}

const END: Mark = Mark { operation: -1, is_end: true, error: -1 };
/// The operation of a result that is an error.
const FAILED: i32 = -1;

/// The operations of a multi, in their order.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MultiRequest(pub Vec<Request>);

impl Field for MultiRequest {
    fn read(input: &mut Bytes) -> Result<Self, Malformed> {
        let mut operations = Vec::new();
        loop {
            let mark = Mark::read(input)?;
            if mark.is_end {
                return Ok(Self(operations));
            }
            let operation = Operation::of(mark.operation).filter(|it| may_be_part(*it));
            operations.push(Request::read(operation.ok_or(Malformed)?, input)?);
        }
    }

    fn write(&self, out: &mut BytesMut) {
        for request in &self.0 {
            Mark { operation: request.operation().number(), is_end: false, error: -1 }.write(out);
            request.write(out);
        }
        END.write(out);
    }
}

/// A multi within a multi could be nested without end.
fn may_be_part(operation: Operation) -> bool {
    use Operation::{
        Check, Create, CreateAndStat, CreateContainer, CreateTtl, Delete, GetChildren, GetData,
        SetData,
    };
    matches!(
        operation,
        Create
            | CreateAndStat
            | CreateContainer
            | CreateTtl
            | Delete
            | SetData
            | Check
            | GetData
            | GetChildren
    )
}

/// The result of one operation.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MultiResult {
    /// A znode was created.
    Create(Text),
    /// A znode was created, by an operation that returns its state.
    CreateAndStat(PathAndStat),
    /// A znode was deleted.
    Delete,
    /// Data was written.
    SetData(Stat),
    /// The version was right.
    Check,
    /// Data was read.
    GetData(DataAndStat),
    /// Children were listed.
    GetChildren(Vec<Text>),
    /// The operation failed, or another one did. 0 for an operation before that one.
    Failed(i32),
}

impl MultiResult {
    /// The length of what was read, in bytes.
    pub(crate) fn read_bytes(&self) -> usize {
        match self {
            Self::GetData(found) => found.data.as_ref().map_or(0, Bytes::len),
            Self::GetChildren(names) => names.iter().map(|name| name.0.len()).sum(),
            _ => 0,
        }
    }
}

/// The results of a multi.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MultiResponse(pub Vec<MultiResult>);

impl MultiResponse {
    /// The answer to a multi of `count` operations that had no effect, because one failed.
    #[must_use]
    pub fn failed(count: usize, failed: usize, error: ErrorCode) -> Self {
        let code = |at: usize| match at.cmp(&failed) {
            std::cmp::Ordering::Less => 0,
            std::cmp::Ordering::Equal => error.number(),
            std::cmp::Ordering::Greater => ErrorCode::RuntimeInconsistency.number(),
        };
        Self((0..count).map(|at| MultiResult::Failed(code(at))).collect())
    }
}

impl Field for MultiResponse {
    fn read(input: &mut Bytes) -> Result<Self, Malformed> {
        let mut results = Vec::new();
        loop {
            let mark = Mark::read(input)?;
            if mark.is_end {
                return Ok(Self(results));
            }
            results.push(match (mark.operation, Operation::of(mark.operation)) {
                (FAILED, _) => MultiResult::Failed(i32::read(input)?),
                (_, Some(Operation::Create)) => MultiResult::Create(Text::read(input)?),
                (_, Some(Operation::CreateAndStat)) => {
                    MultiResult::CreateAndStat(PathAndStat::read(input)?)
                }
                (_, Some(Operation::Delete)) => MultiResult::Delete,
                (_, Some(Operation::SetData)) => MultiResult::SetData(Stat::read(input)?),
                (_, Some(Operation::Check)) => MultiResult::Check,
                (_, Some(Operation::GetData)) => MultiResult::GetData(DataAndStat::read(input)?),
                (_, Some(Operation::GetChildren)) => MultiResult::GetChildren(Vec::read(input)?),
                _ => return Err(Malformed),
            });
        }
    }

    fn write(&self, out: &mut BytesMut) {
        for result in &self.0 {
            let (operation, error) = result.mark();
            Mark { operation, is_end: false, error }.write(out);
            match result {
                MultiResult::Create(path) => path.write(out),
                MultiResult::CreateAndStat(created) => created.write(out),
                MultiResult::Delete | MultiResult::Check => {}
                MultiResult::SetData(stat) => stat.write(out),
                MultiResult::GetData(read) => read.write(out),
                MultiResult::GetChildren(children) => children.write(out),
                MultiResult::Failed(code) => code.write(out),
            }
        }
        END.write(out);
    }
}

impl MultiResult {
    /// The operation and the error that stand before it.
    fn mark(&self) -> (i32, i32) {
        let operation = match self {
            Self::Create(_) => Operation::Create,
            Self::CreateAndStat(_) => Operation::CreateAndStat,
            Self::Delete => Operation::Delete,
            Self::SetData(_) => Operation::SetData,
            Self::Check => Operation::Check,
            Self::GetData(_) => Operation::GetData,
            Self::GetChildren(_) => Operation::GetChildren,
            Self::Failed(code) => return (FAILED, *code),
        };
        (operation.number(), 0)
    }
}
