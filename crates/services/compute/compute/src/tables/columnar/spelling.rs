//! Matches the columns of a table and a file that differ only in letter case. DataFusion would read NULLs for them.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{FieldRef, Fields, Schema, SchemaRef};
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode};
use datafusion::error::Result;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr_adapter::{
    DefaultPhysicalExprAdapterFactory, PhysicalExprAdapter, PhysicalExprAdapterFactory,
};

/// Spells the columns of `own` as `other` does. Columns that one side has in several spellings stay apart.
pub(super) fn spelled_as(own: &Fields, other: &Fields) -> Fields {
    let (of_own, of_other) = (spellings(own), spellings(other));
    let spelled = |field: &FieldRef| {
        let folded = field.name().to_lowercase();
        match (of_own[&folded], of_other.get(&folded)) {
            (Some(_), Some(&Some(name))) if name != field.name() => {
                Arc::new(field.as_ref().clone().with_name(name))
            }
            _ => field.clone(),
        }
    };
    own.iter().map(spelled).collect()
}

/// The spelling of each name in lower case; `None` if there are several.
fn spellings(fields: &Fields) -> HashMap<String, Option<&String>> {
    let mut all = HashMap::new();
    for field in fields {
        all.entry(field.name().to_lowercase())
            .and_modify(|it| *it = None)
            .or_insert(Some(field.name()));
    }
    all
}

#[derive(Debug)]
pub(super) struct AnyCase;

impl PhysicalExprAdapterFactory for AnyCase {
    fn create(&self, table: SchemaRef, file: SchemaRef) -> Result<Arc<dyn PhysicalExprAdapter>> {
        let spelled = Arc::new(Schema::new(spelled_as(table.fields(), file.fields())));
        Ok(Arc::new(Respelling {
            inner: DefaultPhysicalExprAdapterFactory.create(spelled.clone(), file.clone())?,
            file,
            table,
            spelled,
        }))
    }
}

#[derive(Debug)]
struct Respelling {
    table: SchemaRef,
    spelled: SchemaRef,
    file: SchemaRef,
    inner: Arc<dyn PhysicalExprAdapter>,
}

impl PhysicalExprAdapter for Respelling {
    fn rewrite(&self, expression: Arc<dyn PhysicalExpr>) -> Result<Arc<dyn PhysicalExpr>> {
        let spelled = expression.transform_up(|node| {
            let found =
                node.downcast_ref::<Column>().and_then(|it| self.table.fields().find(it.name()));
            Ok(match found.filter(|(at, field)| field.name() != self.spelled.field(*at).name()) {
                Some((at, _)) => {
                    Transformed::yes(Arc::new(Column::new(self.spelled.field(at).name(), at)) as _)
                }
                None => Transformed::no(node),
            })
        });
        super::calendar::checked(self.inner.rewrite(spelled.data()?)?, &self.file)
    }
}
