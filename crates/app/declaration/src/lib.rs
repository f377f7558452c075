//! The file of `synod apply`: its TOML, and the secrets that it refers to. `docs/guides/apply.md` describes the keys.
//!
//! The command and the node both parse it. `synod-apply` checks what only the services know, such as valid names.
//!
//! # Invariants
//! - An error names the file and the line, and never quotes a secret.
//! - Only [`Declaration::read`] reads variables and files, so a client cannot make a node do that.
//!
//! # Tests
//! `tests.rs` has the syntax and its errors. `tests/apply/` at the root applies files to real nodes.

mod resources;
mod secret;
mod syntax;
#[cfg(test)]
mod tests;

pub use resources::{
    AccessKey, Allowed, Bucket, Feed, Index, KeyAttribute, KeyType, Name, Resources, Right, Rule,
    Table, Topic, TopicConfig, User,
};
pub use secret::Secret;
pub use toml::Spanned;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::path::Path;
use synod_cli::settings_file;

/// A parsed file with the values of its secrets.
pub struct Declaration {
    /// The name of the file, for messages.
    pub path: String,
    /// Its TOML.
    pub text: String,
    /// What it declares.
    pub resources: Resources,
    /// By [`Secret::reference`].
    secrets: BTreeMap<String, String>,
}

impl Declaration {
    /// Reads a file, and the variables and files that it refers to.
    ///
    /// # Errors
    /// One of them cannot be read, or the file is not valid.
    pub fn read(file: &Path) -> Result<Self, String> {
        let text = settings_file::read(file)?;
        let mut declaration = Self::parse(file.display().to_string(), text)?;
        let mut secrets = BTreeMap::new();
        for secret in declaration.resources.secrets() {
            let Some(reference) = secret.get_ref().reference() else { continue };
            let value = secret.get_ref().load(file);
            secrets.insert(reference, value.map_err(|why| declaration.error_at(secret, why))?);
        }
        declaration.secrets = secrets;
        Ok(declaration)
    }

    /// Parses a file that a client has read, with its [`Declaration::secrets`].
    ///
    /// # Errors
    /// The file is not valid, or a secret is missing.
    pub fn with_secrets(
        path: String,
        text: String,
        secrets: BTreeMap<String, String>,
    ) -> Result<Self, String> {
        let declaration = Self { secrets, ..Self::parse(path, text)? };
        for secret in declaration.resources.secrets() {
            if let Some(reference) = secret.get_ref().reference()
                && !declaration.secrets.contains_key(&reference)
            {
                return Err(declaration.error_at(secret, format!("the request lacks {reference}")));
            }
        }
        Ok(declaration)
    }

    fn parse(path: String, text: String) -> Result<Self, String> {
        let resources = syntax::parse(&path, &text)?;
        let declaration = Self { path, text, resources, secrets: BTreeMap::new() };
        declaration.check_names()?;
        Ok(declaration)
    }

    fn check_names(&self) -> Result<(), String> {
        let Resources { buckets, topics, feeds, tables, users, .. } = &self.resources;
        let feeds = feeds.iter().map(|feed| &feed.name);
        self.check_unique(topics.iter().map(|topic| &topic.name).chain(feeds))?;
        self.check_unique(users.iter().map(|user| &user.name))?;
        self.check_unique(buckets.iter().map(|bucket| &bucket.name))?;
        for bucket in buckets {
            self.check_unique(bucket.rules.iter().map(|rule| &rule.name))?;
        }
        for table in tables {
            self.check_unique(table.indexes.iter().map(|index| &index.name))?;
        }
        self.check_unique(tables.iter().map(|table| &table.name))
    }

    fn check_unique<'a>(&self, mut names: impl Iterator<Item = &'a Name>) -> Result<(), String> {
        let mut seen = BTreeSet::new();
        let Some(name) = names.find(|name| !seen.insert(name.get_ref().clone())) else {
            return Ok(());
        };
        Err(self.error_at(name, format!("{:?} is declared twice: join the two", name.get_ref())))
    }

    /// The values of the variables and files that it refers to, by [`Secret::reference`].
    #[must_use]
    pub fn secrets(&self) -> &BTreeMap<String, String> {
        &self.secrets
    }

    /// The value of one of its secrets.
    ///
    /// # Panics
    /// If the secret belongs to another file.
    #[must_use]
    pub fn reveal<'a>(&'a self, secret: &'a Spanned<Secret>) -> &'a str {
        match secret.get_ref() {
            Secret::Literal(value) => value,
            other => &self.secrets[&other.reference().expect("only a literal has none")],
        }
    }

    /// A message that names the file, and the line of `place`.
    pub fn error_at<T>(&self, place: &Spanned<T>, why: impl Display) -> String {
        let line = settings_file::line_at(&self.text, place.span().start);
        syntax::error_in_line(&self.path, line, why)
    }
}
