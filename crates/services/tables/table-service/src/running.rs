//! Tables as a service of a node.

use crate::calls::Service;
use crate::diagnosis::{self, Sample};
use crate::limits::{EXAMINED_TABLES_MAX, SAMPLED_ITEMS_MAX};
use futures::future::BoxFuture;
use synod_api::synod::tables::v1::tables_server::TablesServer;
use synod_frontend::http::Services;
use synod_frontend::{Frontend, MetricsText};
use synod_service::quota::QuotaUse;
use synod_service::{
    Examination, Finding, Reported, RunningService, ServiceBase, ServiceReport, limited,
};
use synod_table_rules::{Entry, Hashes, Query, Select, Selection, Survey, Table};
use synod_table_server::Tables;
use tonic::service::Routes;

/// Tables as a service of a node, and as a participant in commits.
#[derive(Clone, Debug)]
pub struct RunningTables(pub Tables);

/// Adds the gRPC service of tables. Without `tables`, it says that this port has none.
pub fn add_calls(routes: Routes, base: &ServiceBase, tables: Option<Tables>) -> Routes {
    routes.add_service(limited!(base, TablesServer, Service(base.clone(), tables)))
}

impl RunningTables {
    async fn tables_with_quota(&self) -> Vec<QuotaUse> {
        let mut entries = self.0.as_node().entries().unwrap_or_default();
        entries.retain(|entry| entry.quota_bytes.is_some());
        if entries.is_empty() {
            return Vec::new();
        }
        let survey = Survey::take(self.0.as_node(), None).await.unwrap_or_default();
        let streams =
            self.0.stream_sizes(&Vec::from_iter(entries.iter().map(|entry| &entry.table))).await;
        let quota_use = |Entry { table, quota_bytes, .. }: &Entry| {
            let quota_bytes = (*quota_bytes)?;
            let stream_bytes = streams.get(&table.id).map_or(0, |size| size.bytes);
            Some(diagnosis::quota_use(
                &table.name,
                survey.size(table).bytes,
                stream_bytes,
                quota_bytes,
            ))
        };
        entries.iter().filter_map(quota_use).collect()
    }

    /// Reads the first items of a table; `None` unless it has a time to live.
    async fn sample(&self, table: &Table) -> Option<Sample> {
        let attribute = table.time_to_live()?;
        let scan = Query {
            table: table.name.clone(),
            index: None,
            selection: Selection::Segment(Hashes::ALL),
            filter: None,
            select: Select::All,
            after: None,
            limit: SAMPLED_ITEMS_MAX,
            is_descending: false,
        };
        let page = self.0.as_node().query(&scan).await.unwrap_or_default();
        Some((table.name.clone(), attribute.to_owned(), page.items))
    }
}

impl RunningService for RunningTables {
    fn add_calls(&self, routes: Routes, base: &ServiceBase) -> Routes {
        add_calls(routes, base, Some(self.0.clone()))
    }

    /// DynamoDB's protocol has ports of its own.
    fn add_pages(&self, _: &Frontend, others: Services) -> Services {
        others
    }

    fn write_metrics(&self, text: &mut MetricsText) {
        self.0.write_metrics(text);
    }

    /// Its leaders raise their findings as problems of their members.
    fn report<'a>(&'a self, _: &'a mut ServiceReport) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    fn judge(&self, _: &[Reported]) -> Vec<Finding> {
        Vec::new()
    }

    fn diagnose<'a>(&'a self, asked: Examination<'a>) -> BoxFuture<'a, Vec<Finding>> {
        Box::pin(async move {
            let entries = self.0.list(asked.node).await.unwrap_or_default();
            let mut samples = Vec::new();
            for entry in entries {
                samples.extend(self.sample(&entry.table).await);
                if samples.len() == EXAMINED_TABLES_MAX {
                    break;
                }
            }
            diagnosis::find(&samples)
        })
    }

    fn quota_uses(&self) -> BoxFuture<'_, Vec<QuotaUse>> {
        Box::pin(self.tables_with_quota())
    }

    fn tasks(&self) -> Vec<BoxFuture<'static, ()>> {
        vec![Box::pin(self.0.clone().run_tasks())]
    }
}
