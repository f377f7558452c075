//! The interactive shell of `synod sql`.

use super::session::Session;
use rustyline::error::ReadlineError;
use rustyline::{Config, DefaultEditor};
use std::env::{home_dir, var_os};
use std::path::PathBuf;
use synod_cli::output::print_best_effort;
use synod_cli::problem::Problem;
use synod_compute::sql::{complete_statements, writes};

/// The number of statements in the history. The file is read at every start.
const HISTORY_MAX: usize = 1000;

const GREETING: &str = "End statements with a semicolon. \\? shows help, and \\q quits.\n";

const HELP: &str = "\
\\d          list the tables and views
\\d NAME     describe a table, a view, or a file such as 's3://logs/visits.csv'
\\q, Ctrl-D  quit
Ctrl-C      cancel the query, or discard what was typed
Up, Ctrl-R  browse and search the history
SET, and tables and views that are TEMPORARY, last until you quit.
";

/// What the user has typed.
#[derive(PartialEq, Eq, Debug)]
enum Input {
    Statements(Vec<String>),
    Help,
    Quit,
}

/// Runs statements until the user quits.
pub(super) async fn run(mut session: Session<'_>) -> Result<(), Problem> {
    let mut terminal = Terminal::open().map_err(unusable)?;
    print_best_effort(GREETING);
    loop {
        // On another thread, so that this one keeps the connections alive.
        let reading = tokio::task::spawn_blocking(move || (terminal.read(), terminal));
        let input;
        (input, terminal) = reading.await.expect("reading never panics");
        match input.map_err(unusable)? {
            Input::Statements(statements) => run_all(&mut session, &statements).await,
            Input::Help => print_best_effort(HELP),
            Input::Quit => return Ok(()),
        }
    }
}

/// Stops at an error or Ctrl-C.
async fn run_all(session: &mut Session<'_>, statements: &[String]) {
    for text in statements {
        let outcome = tokio::select! {
            outcome = session.run(text, true) => outcome,
            // The job of a COPY takes the signal itself, and reports whether its output was written.
            _ = tokio::signal::ctrl_c(), if !writes(text) => return eprintln!("\nsynod: cancelled"),
        };
        if let Err(problem) = outcome {
            problem.print(session.output);
            return;
        }
    }
}

impl Input {
    /// `None` while more must be typed.
    fn of(text: &str) -> Option<Self> {
        let command = text.trim().trim_end_matches(';');
        let statements = match command.split_once(' ').unwrap_or((command, "")) {
            ("\\q" | "quit" | "exit", "") => return Some(Self::Quit),
            ("\\d", "") => vec!["SHOW TABLES".to_owned()],
            ("\\d", name) => vec![format!("DESCRIBE {name}")],
            (word, _) if word == "help" || word.starts_with('\\') => return Some(Self::Help),
            _ => complete_statements(text)?.into_iter().map(str::to_owned).collect(),
        };
        Some(Self::Statements(statements))
    }
}

struct Terminal {
    editor: DefaultEditor,
    /// `None` if the history cannot be saved.
    history: Option<PathBuf>,
}

impl Terminal {
    fn open() -> rustyline::Result<Self> {
        let config =
            Config::builder().max_history_size(HISTORY_MAX)?.history_ignore_space(true).build();
        let (mut editor, history) = (DefaultEditor::with_config(config)?, history_file());
        // There is none at first, and a shell works without.
        history.iter().for_each(|file| drop(editor.load_history(file)));
        Ok(Self { editor, history })
    }

    fn read(&mut self) -> rustyline::Result<Input> {
        let mut text = String::new();
        loop {
            match self.editor.readline(if text.is_empty() { "synod> " } else { "    -> " }) {
                Ok(line) => text += &(line + "\n"),
                Err(ReadlineError::Interrupted) => text.clear(),
                Err(ReadlineError::Eof) => return Ok(Input::Quit),
                Err(ReadlineError::Io(error))
                    if error.kind() == std::io::ErrorKind::InvalidData =>
                {
                    eprintln!("synod: the input is not UTF-8, and was discarded");
                    text.clear();
                }
                Err(error) => return Err(error),
            }
            if let Some(input) = Input::of(&text) {
                self.remember(text.trim_end());
                return Ok(input);
            }
        }
    }

    /// Appends to the file at once, so that several shells share it.
    fn remember(&mut self, text: &str) {
        let (Ok(true), Some(file)) = (self.editor.add_history_entry(text), &self.history) else {
            return;
        };
        let created = file.parent().map_or(Ok(()), std::fs::create_dir_all);
        if let Err(error) =
            created.map_err(ReadlineError::from).and_then(|()| self.editor.append_history(file))
        {
            eprintln!("synod: cannot save the history in {}: {error}", file.display());
            self.history = None;
        }
    }
}

/// In the directory that the XDG Base Directory Specification has for histories.
fn history_file() -> Option<PathBuf> {
    let state = var_os("XDG_STATE_HOME").map(PathBuf::from).filter(|it| it.is_absolute());
    Some(state.or_else(|| Some(home_dir()?.join(".local/state")))?.join("synod/sql_history"))
}

fn unusable(error: ReadlineError) -> Problem {
    Problem::Usage(format!(
        "cannot read from the terminal: {error}; give the statements as an argument, or with -f"
    ))
}
