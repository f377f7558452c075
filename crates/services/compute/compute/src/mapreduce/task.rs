//! What all tasks have: the job, their programs, counters, and the services of their node.

use std::sync::Arc;

use datafusion::error::Result;
use datafusion::execution::TaskContext;
use datafusion::execution::runtime_env::RuntimeEnv;

use super::counters::Tally;
use super::environment::{self, attempt_name};
use super::job::{Command, Job};
use super::lines::{Text, terminated};
use super::pipe::Program;
use super::shuffle::Shuffle;
use super::split::Split;
use super::work::Shared;
use super::workspace::Workspace;
use crate::config::EngineConfig;
use crate::error::Error;
use crate::executor::resources::Resources;
use crate::storage::Storage;

/// One attempt of a task.
pub(super) struct Task {
    pub(super) shared: Arc<Shared>,
    pub(super) engine: Arc<EngineConfig>,
    pub(super) storage: Storage,
    pub(super) shuffle: Arc<Shuffle>,
    pub(super) runtime: Arc<RuntimeEnv>,
    pub(super) attempt: String,
    pub(super) tally: Tally,
    resources: Arc<Resources>,
}

impl Task {
    pub(super) fn new(shared: Arc<Shared>, context: &TaskContext) -> Result<Self> {
        let no_engine = || Error::failed("no engine runs this");
        let config = context.session_config();
        Ok(Self {
            shared,
            engine: EngineConfig::of(context).ok_or_else(no_engine)?,
            storage: Storage::of(context)?,
            shuffle: config.get_extension().ok_or_else(no_engine)?,
            runtime: context.runtime_env(),
            attempt: attempt_name(context),
            tally: Tally::default(),
            resources: config.get_extension().ok_or_else(no_engine)?,
        })
    }

    pub(super) fn job(&self) -> &Job {
        &self.shared.job
    }

    /// Completes if the job must end because its map outputs need too much of this node's disk.
    pub(super) async fn disk_limit_exceeded(&self) -> Error {
        self.resources.exceeded_by(&self.shared.places.job_id).await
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
