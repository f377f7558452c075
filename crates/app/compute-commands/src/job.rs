//! `synod job`, and how `synod mapreduce` and `synod sql` wait for their jobs.

#[cfg(feature = "compute")]
mod calls;
#[cfg(feature = "compute")]
mod report;
#[cfg(feature = "compute")]
mod submit;
#[cfg(feature = "compute")]
mod waiting;

#[cfg(feature = "compute")]
pub(crate) use {
    calls::unless_silent,
    report::of_result as report_result,
    submit::{detach, random_id, run},
    waiting::Waiting,
};

use clap::Subcommand;
use synod_cli::Global;
use synod_cli::connection::Cluster;
use synod_cli::output::Report;
use synod_cli::problem::Problem;

/// Error message of builds without the compute engine.
#[cfg(not(feature = "compute"))]
pub(crate) const NOT_BUILT: &str = "this binary has no compute engine: install the package \
    synod-compute, here and on the nodes, or build with `cargo build --release -p synod --features \
    compute`";

/// Examples for the help.
pub(crate) const HELP: &str = "\
Examples:
  id=$(synod sql --detach \"COPY (SELECT * FROM 's3://logs/visits.csv') TO 's3://logs/visits.parquet'\")
  synod job list -o table
  synod job wait $id

MapReduce and COPY jobs continue when their client is gone, and are listed for seven days after their
end. Queries are listed while they run. Users see their own jobs, and administrators all.";

/// The commands of `synod job`.
#[derive(Subcommand, Clone, Debug)]
pub enum Job {
    /// List jobs and running queries, newest first
    List {
        /// Only those that have not ended
        #[arg(long)]
        running: bool,
    },
    /// Show a job's state, and its progress, result or error
    Show {
        /// The job
        id: String,
    },
    /// Cancel a job or a query; exits with 1 if it has succeeded or failed before
    Cancel {
        /// The job
        id: String,
    },
    /// Wait for the end of a job, and print its result; Ctrl-C leaves the job running
    Wait {
        /// The job
        id: String,
    },
}

impl Job {
    #[cfg(feature = "compute")]
    pub(crate) async fn run(self, cluster: &Cluster, global: &Global) -> Result<Report, Problem> {
        use synod_compute::wire::job::State;
        let wait = async |id: &str| {
            calls::wait(cluster, id, &mut Waiting::new(), calls::Until::End, false).await
        };
        match self {
            Self::List { running } => {
                let mut jobs = calls::list(cluster).await?;
                jobs.retain(|job| !(running && job.has_ended()));
                Ok(report::of_list(&jobs))
            }
            Self::Show { id } => Ok(report::of_job(&calls::show(cluster, &id).await?)),
            Self::Cancel { id } => {
                let mut job = calls::cancel(cluster, &id).await?;
                if !job.has_ended() {
                    job = wait(&id).await?;
                }
                Ok(Report { negative: job.state() != State::Cancelled, ..report::of_end(&job) })
            }
            Self::Wait { id } => {
                let job = calls::succeeded(wait(&id).await?)?;
                Ok(Report { json: report::json(&job), ..report::of_result(&job, global.output) })
            }
        }
    }

    #[cfg(not(feature = "compute"))]
    pub(crate) async fn run(self, _: &Cluster, _: &Global) -> Result<Report, Problem> {
        Err(Problem::Usage(NOT_BUILT.into()))
    }
}
