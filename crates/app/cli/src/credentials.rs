//! Who sends a command: a name, and a password that is read from a file or from the terminal.

use crate::problem::Problem;
use clap::Args;
use rustix::termios::{LocalModes, OptionalActions, tcgetattr, tcsetattr};
use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

/// The user of a client command.
#[derive(Args, Clone, Debug, Default)]
pub struct UserFlags {
    /// User to log in as. The password is asked for, unless it comes from a file or follows the name, as in
    /// NAME:PASSWORD; others on the machine can then read it.
    #[arg(long, global = true, env = "SYNOD_USER", hide_env_values = true, value_name = "NAME")]
    user: Option<String>,

    /// File with the password of --user
    #[arg(long, global = true, env = "SYNOD_PASSWORD_FILE", value_name = "FILE")]
    password_file: Option<PathBuf>,

    /// What was typed, so that it is asked for once.
    #[arg(skip)]
    typed: Arc<OnceLock<String>>,
}

/// The entropy of a generated password: beyond guessing, also for someone who has its hash.
const GENERATED_PASSWORD_BYTES: usize = 16;

impl UserFlags {
    /// Takes the user of a profile, unless another one is given. A password that this account may not read is asked for.
    pub(crate) fn default_to(&mut self, user: String, password_file: Option<PathBuf>) {
        let is_same = *self.user.get_or_insert_with(|| user.clone()) == user;
        if is_same && self.password_file.is_none() {
            self.password_file = password_file.filter(|file| File::open(file).is_ok());
        }
    }

    /// Returns the name and the password; `None` if no user is given.
    pub fn load(&self) -> Result<Option<(String, String)>, Problem> {
        let Some(user) = &self.user else { return Ok(None) };
        if let Some((name, password)) = user.split_once(':') {
            return Ok(Some((name.to_owned(), password.to_owned())));
        }
        if let Some(file) = &self.password_file {
            return Ok(Some((user.clone(), read_password(file).map_err(Problem::Usage)?)));
        }
        if let Some(typed) = self.typed.get() {
            return Ok(Some((user.clone(), typed.clone())));
        }
        let password = ask(&format!("Password of {user}: "))?;
        Ok(Some((user.clone(), self.typed.get_or_init(|| password).clone())))
    }
}

/// Reads a password from a file, without the end of its line.
pub fn read_password(file: &Path) -> Result<String, String> {
    let failed = |error| format!("cannot read the password from {}: {error}", file.display());
    synod_text::read_secret(file).map_err(failed)
}

/// Draws a password that needs no quoting in a shell, a URL or a configuration file.
pub fn generate_password() -> Result<String, Problem> {
    let mut bytes = [0; GENERATED_PASSWORD_BYTES];
    getrandom::fill(&mut bytes)
        .map_err(|error| Problem::Refused(format!("the system has no random numbers: {error}")))?;
    Ok(hex::encode(bytes))
}

/// Asks for a new password, twice.
pub fn ask_for_new(user: &str) -> Result<String, Problem> {
    let password = ask(&format!("New password of {user}: "))?;
    if ask("The same again: ")? == password {
        Ok(password)
    } else {
        Err(Problem::Usage("the two passwords differ; nothing was changed".into()))
    }
}

/// Asks on the terminal, which does not show what is typed.
pub fn ask(question: &str) -> Result<String, Problem> {
    read_hidden(question).map_err(|error| {
        Problem::Usage(format!(
            "cannot ask for a password: {error}; without a terminal, put it into a file and give its name, as with --password-file"
        ))
    })
}

fn read_hidden(question: &str) -> io::Result<String> {
    let mut terminal = File::options().read(true).write(true).open("/dev/tty")?;
    terminal.write_all(question.as_bytes())?;
    let shown = tcgetattr(&terminal)?;
    let mut hidden = shown.clone();
    hidden.local_modes.remove(LocalModes::ECHO);
    tcsetattr(&terminal, OptionalActions::Flush, &hidden)?;
    let mut line = String::new();
    let read = BufReader::new(&terminal).read_line(&mut line);
    tcsetattr(&terminal, OptionalActions::Flush, &shown)?;
    terminal.write_all(b"\n")?;
    read?;
    Ok(line.trim_end_matches(['\r', '\n']).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_may_have_any_character_but_the_end_of_its_line() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("password");
        for (content, password) in [("a b:c \n", "a b:c "), ("x\r\n", "x"), ("", ""), ("é", "é")]
        {
            std::fs::write(&file, content).unwrap();
            assert_eq!(read_password(&file), Ok(password.to_owned()));
        }
        for content in synod_text::saved_forms("a b\n") {
            std::fs::write(&file, content).unwrap();
            assert_eq!(read_password(&file), Ok("a b".to_owned()));
        }
        let missing = read_password(&directory.path().join("missing"));
        assert!(missing.is_err());
    }

    #[test]
    fn a_password_may_follow_the_name() {
        // The file may be that of another user, in the environment.
        let password_file = Some("/nonexistent".into());
        let flags =
            UserFlags { user: Some("ann:a:b".into()), password_file, ..UserFlags::default() };
        assert_eq!(flags.load(), Ok(Some(("ann".into(), "a:b".into()))));
        assert_eq!(UserFlags::default().load(), Ok(None));
    }
}
