//! Serialization of physical operators: Synod's own, and all that Ballista knows.
//!
//! The scheduler sends plans to executors as DataFusion messages. This codec encodes the operators
//! that DataFusion does not know. The bytes of Synod's own operators begin with [`MAGIC`]; all
//! others belong to Ballista's codec.

use std::sync::Arc;

use ballista_core::serde::BallistaPhysicalExtensionCodec;
use datafusion::error::Result;
use datafusion::execution::TaskContext;
use datafusion::logical_expr::{AggregateUDF, ScalarUDF, WindowUDF};
use datafusion::physical_plan::ExecutionPlan;
use datafusion_proto::physical_plan::{PhysicalExtensionCodec, PhysicalProtoConverterExtension};

use crate::sql::SingleTaskExec;
use crate::tables::TextScanExec;
use crate::{mapreduce, sql};

/// The prefix of the bytes of Synod's own operators. No Ballista message can begin with it: its
/// first byte would be a protobuf field of wire type 7, which does not exist.
pub const MAGIC: &[u8; 4] = b"\xffsyn";

/// The byte after [`MAGIC`], which says whose operator it is.
const MAPREDUCE: u8 = b'm';
const SINGLE_TASK: u8 = b'1';
const SQL: u8 = b's';
const TABLES: u8 = b't';

/// Encodes and decodes operators for the scheduler and all executors.
#[derive(Debug, Default)]
pub struct SynodCodec {
    inner: BallistaPhysicalExtensionCodec,
}

impl PhysicalExtensionCodec for SynodCodec {
    fn try_decode(
        &self,
        bytes: &[u8],
        inputs: &[Arc<dyn ExecutionPlan>],
        context: &TaskContext,
        converter: &dyn PhysicalProtoConverterExtension,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        match bytes.strip_prefix(MAGIC) {
            Some([MAPREDUCE, own @ ..]) => mapreduce::codec::decode(own),
            Some([SINGLE_TASK, own @ ..]) => SingleTaskExec::decode(own, context, self),
            Some([SQL, own @ ..]) => sql::operator::decode(own, inputs),
            Some([TABLES, own @ ..]) => TextScanExec::decode(own, inputs),
            _ => self.inner.try_decode(bytes, inputs, context, converter),
        }
    }

    fn try_encode(
        &self,
        node: Arc<dyn ExecutionPlan>,
        bytes: &mut Vec<u8>,
        converter: &dyn PhysicalProtoConverterExtension,
    ) -> Result<()> {
        let own = mapreduce::codec::encode(&node).map(|own| (MAPREDUCE, own));
        let own = own.or_else(|| sql::operator::encode(&node).map(|own| (SQL, own)));
        let own = own.or_else(|| Some((TABLES, node.downcast_ref::<TextScanExec>()?.encode())));
        let own =
            own.or_else(|| Some((SINGLE_TASK, node.downcast_ref::<SingleTaskExec>()?.encode())));
        let Some((owner, own)) = own else {
            return self.inner.try_encode(node, bytes, converter);
        };
        bytes.extend_from_slice(MAGIC);
        bytes.push(owner);
        bytes.extend_from_slice(&own?);
        Ok(())
    }

    fn try_decode_udf(&self, name: &str, bytes: &[u8]) -> Result<Arc<ScalarUDF>> {
        self.inner.try_decode_udf(name, bytes)
    }

    fn try_encode_udf(&self, node: &ScalarUDF, bytes: &mut Vec<u8>) -> Result<()> {
        self.inner.try_encode_udf(node, bytes)
    }

    fn try_decode_udaf(&self, name: &str, bytes: &[u8]) -> Result<Arc<AggregateUDF>> {
        self.inner.try_decode_udaf(name, bytes)
    }

    fn try_encode_udaf(&self, node: &AggregateUDF, bytes: &mut Vec<u8>) -> Result<()> {
        self.inner.try_encode_udaf(node, bytes)
    }

    fn try_decode_udwf(&self, name: &str, bytes: &[u8]) -> Result<Arc<WindowUDF>> {
        self.inner.try_decode_udwf(name, bytes)
    }

    fn try_encode_udwf(&self, node: &WindowUDF, bytes: &mut Vec<u8>) -> Result<()> {
        self.inner.try_encode_udwf(node, bytes)
    }
}
