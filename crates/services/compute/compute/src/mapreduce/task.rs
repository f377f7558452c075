//! What all tasks have: the job, their programs, counters, and a way to pass rows on.

use std::sync::Arc;

use datafusion::arrow::record_batch::RecordBatch;
use datafusion::error::Result;
use datafusion::execution::TaskContext;
use datafusion::execution::runtime_env::RuntimeEnv;
use tokio::sync::mpsc::Sender;

use super::counters::Tally;
use super::environment::{self, attempt_name};
use super::job::{Command, Job};
use super::lines::{Text, terminated};
use super::pipe::Program;
use super::rows::{Report, Row};
use super::split::Split;
use super::workspace::Workspace;
use crate::config::EngineConfig;
use crate::error::Error;
use crate::storage::{InputFile, Storage};

/// What the leader tells all tasks of one run of a job.
#[derive(Clone, Debug)]
pub(super) struct Shared {
    pub(super) job: Arc<Job>,
    /// The URL or path below which attempts write, with a slash at its end. Each run has its own.
    pub(super) staging: String,
    /// For each file of the request, its version if it is stored.
    pub(super) versions: Vec<Option<InputFile>>,
    /// The sort keys at which the parts of a sorted output begin.
    pub(super) cuts: Arc<[Vec<u8>]>,
}

/// One attempt of a task.
pub(super) struct Task {
    pub(super) shared: Arc<Shared>,
    pub(super) engine: Arc<EngineConfig>,
    pub(super) storage: Storage,
    pub(super) runtime: Arc<RuntimeEnv>,
    pub(super) attempt: String,
    pub(super) tally: Tally,
    output: Sender<Result<RecordBatch>>,
}

impl Task {
    pub(super) fn new(
        shared: Arc<Shared>,
        context: &TaskContext,
        output: Sender<Result<RecordBatch>>,
    ) -> Result<Self> {
        let (storage, runtime) = (Storage::of(context)?, context.runtime_env());
        let (attempt, tally) = (attempt_name(context), Tally::default());
        let engine =
            EngineConfig::of(context).ok_or_else(|| Error::failed("no engine runs this"))?;
        Ok(Self { shared, engine, storage, runtime, attempt, tally, output })
    }

    pub(super) fn job(&self) -> &Job {
        &self.shared.job
    }

    pub(super) async fn send(&self, salt: u64, row: Row) -> Result<()> {
        let sent = self.output.send(row.encode(salt)).await;
        Ok(sent.map_err(|_| Error::failed("the task was cancelled"))?)
    }

    /// Sends the last row, with the counters.
    pub(super) async fn report(&self, salt: u64, report: Report) -> Result<()> {
        self.send(salt, Row::Report(Report { counters: self.tally.list(), ..report })).await
    }

    /// Prepares for the programs of a map task.
    pub(super) async fn map_programs(&self, split: &Split) -> Result<Programs<'_>> {
        let variables = environment::of_map(self.described(split.index), split);
        let input = format!("{} from byte {} to {}", split.file.url, split.start, split.end());
        let has_any = self.job().map.is_some() || self.job().combine.is_some();
        self.programs(has_any, variables, input).await
    }

    /// Prepares for the program of a reduce task.
    pub(super) async fn reduce_programs(&self, part: u32) -> Result<Programs<'_>> {
        let variables = environment::of_reduce(self.described(part));
        self.programs(self.job().reduce.is_some(), variables, format!("part {part}")).await
    }

    fn described(&self, number: u32) -> environment::Task<'_> {
        let request = &self.job().request;
        let (job, reduces) = (&request.id, request.reduces);
        environment::Task { job, number, attempt: &self.attempt, reduces }
    }

    async fn programs(
        &self,
        has_any: bool,
        mut variables: Vec<(String, String)>,
        input: String,
    ) -> Result<Programs<'_>> {
        variables.extend_from_slice(&self.job().environment);
        let workspace = if has_any && self.job().has_directories {
            Some(Workspace::create(self).await?)
        } else {
            None
        };
        Ok(Programs { task: self, workspace, variables, input })
    }
}

/// Starts the programs of a task. It must outlive them, because it owns their working directory.
pub(super) struct Programs<'a> {
    task: &'a Task,
    workspace: Option<Workspace>,
    variables: Vec<(String, String)>,
    /// Names the task's input in error messages.
    input: String,
}

impl Programs<'_> {
    /// Passes whole lines through a command, and counts its output.
    pub(super) fn run(
        &self,
        role: &str,
        command: &Command,
        lines: Text,
        output_counter: &'static str,
    ) -> Text {
        let tally = &self.task.tally;
        let output = match command {
            Some(command) => terminated(self.program(role, command).run(lines, tally.clone())),
            None => lines,
        };
        tally.count_lines(output_counter, output)
    }

    fn program(&self, role: &str, command: &[String]) -> Program {
        let (name, node, input) = (&command[0], &self.task.engine.name, &self.input);
        let workspace = self.workspace.as_ref();
        Program {
            file: workspace.and_then(|it| it.find_program(name)).unwrap_or_else(|| name.into()),
            arguments: command[1..].to_vec(),
            environment: self.variables.clone(),
            directory: workspace.map_or("/".as_ref(), Workspace::path).to_owned(),
            timeout: self.task.job().task_timeout(),
            title: format!("the {role} program {} on node {node}, given {input},", shown(command)),
        }
    }
}

/// Returns the beginning of a command, which names a script that an interpreter runs.
fn shown(command: &[String]) -> String {
    const CHARACTERS_MAX: usize = 60;
    let text = command.join(" ").replace(char::is_control, " ");
    match text.char_indices().nth(CHARACTERS_MAX.max(command[0].len())) {
        Some((end, _)) => format!("`{}...`", &text[..end]),
        None => format!("`{text}`"),
    }
}
