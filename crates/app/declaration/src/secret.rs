//! A value that the file has itself, or takes from a variable or another file.

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use std::path::Path;
use synod_cli::settings_file::BACKSLASH_ADVICE;
use toml::Value;

const FORMS: &str = "write a text in quotes, { env = \"VARIABLE\" } or { file = \"PATH\" }";

/// A password, or a part of an access key.
pub enum Secret {
    /// The value itself.
    Literal(String),
    /// The name of an environment variable.
    Variable(String),
    /// The path of a file. A relative one begins at the directory of the declaration.
    File(String),
}

impl Secret {
    /// Identifies the variable or the file.
    #[must_use]
    pub fn reference(&self) -> Option<String> {
        match self {
            Self::Literal(_) => None,
            Self::Variable(name) => Some(format!("env:{name}")),
            Self::File(path) => Some(format!("file:{path}")),
        }
    }

    pub(crate) fn load(&self, declaration: &Path) -> Result<String, String> {
        match self {
            Self::Literal(value) => Ok(value.clone()),
            // Compose passes a variable that it lacks as an empty one.
            Self::Variable(name) => std::env::var(name)
                .ok()
                .filter(|value| !value.is_empty())
                .ok_or_else(|| format!("the variable {name} is not set, or empty")),
            // "secrets\token" is valid TOML, with a tab in it.
            Self::File(path) if path.contains(char::is_control) => {
                Err(format!("the path has a control character; {BACKSLASH_ADVICE}"))
            }
            Self::File(path) => {
                let file = declaration.with_file_name(path);
                synod_text::read_secret(&file)
                    .map_err(|error| format!("cannot read {}: {error}", file.display()))
            }
        }
    }
}

/// By way of a [`Value`], because serde's own errors would quote a secret of the wrong type.
impl<'de> Deserialize<'de> for Secret {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        let table = match Value::deserialize(input)? {
            Value::String(value) => return Ok(Self::Literal(value)),
            Value::Table(table) if table.len() == 1 => table,
            _ => return Err(Error::custom(FORMS)),
        };
        let Some((key, Value::String(name))) = table.into_iter().next() else {
            return Err(Error::custom(FORMS));
        };
        match key.as_str() {
            "env" => Ok(Self::Variable(name)),
            "file" => Ok(Self::File(name)),
            unknown => Err(Error::unknown_field(unknown, &["env", "file"])),
        }
    }
}
