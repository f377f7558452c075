//! The settings of a connection. One that would change results is either obeyed or refused.

use std::collections::BTreeMap;
use std::time::Duration;

use synod_compute::sql::postgres::POSTGRES_VERSION;
use synod_compute::time::Zone;
use synod_compute::wire::{PostgresSetting, SqlSession};

use self::Rule::{Free, Ignored, Only};
use crate::error::{Error, Result};
use crate::limits::SETTING_BYTES_MAX;

pub(crate) const ONLY_READ_COMMITTED: &str =
    "isolation levels above READ COMMITTED are not supported: each query reads the newest data";

pub(crate) const READ_ONLY_BY_DEFAULT: &str = "default_transaction_read_only";
pub(crate) const READ_ONLY_NOW: &str = "transaction_read_only";

enum Rule {
    Free,
    /// Any value is accepted, and the default stays.
    Ignored,
    /// The default stays, and a value is accepted if it has one of these words.
    Only(&'static [&'static str]),
}

/// Each setting with its default.
const SETTINGS: [(&str, &str, Rule); 31] = [
    ("application_name", "", Free),
    ("client_encoding", "UTF8", Only(&["utf8", "utf-8", "unicode", "sql_ascii"])),
    ("DateStyle", "ISO, MDY", Only(&["iso"])),
    (READ_ONLY_BY_DEFAULT, "off", Free),
    ("in_hot_standby", "off", Only(&[])),
    ("integer_datetimes", "on", Only(&[])),
    ("IntervalStyle", "postgres", Only(&["postgres"])),
    ("is_superuser", "off", Only(&[])),
    ("server_encoding", "UTF8", Only(&[])),
    ("server_version", POSTGRES_VERSION, Only(&[])),
    ("session_authorization", "", Only(&[])),
    ("standard_conforming_strings", "on", Only(&["on"])),
    ("TimeZone", "UTC", Free),
    ("backend_pid", "", Only(&[])),
    ("bytea_output", "hex", Only(&["hex"])),
    ("client_min_messages", "notice", Ignored),
    ("database", "", Only(&[])),
    ("default_transaction_isolation", "read committed", Only(&["committed", "uncommitted"])),
    ("extra_float_digits", "1", Ignored),
    ("idle_in_transaction_session_timeout", "0", Ignored),
    ("jit", "off", Ignored),
    ("lc_collate", "C", Only(&[])),
    ("lock_timeout", "0", Ignored),
    ("max_identifier_length", "63", Only(&[])),
    ("max_index_keys", "32", Only(&[])),
    ("search_path", "public", Ignored),
    ("server_version_num", "150000", Only(&[])),
    ("statement_timeout", "0", Free),
    ("transaction_isolation", "read committed", Only(&["committed", "uncommitted"])),
    (READ_ONLY_NOW, "off", Free),
    ("work_mem", "4MB", Ignored),
];

/// A client gets the values of the first so many settings at its login, and whenever they change.
const REPORTED: usize = 13;

#[derive(Clone, Default)]
pub(crate) struct Settings {
    changed: BTreeMap<&'static str, String>,
    /// The `SET` statements for the engine.
    pub(crate) of_engine: Vec<String>,
}

impl Settings {
    pub(crate) fn of_startup(
        mut parameters: BTreeMap<String, String>,
        process_id: i32,
    ) -> Result<Self> {
        let user = parameters.remove("user").unwrap_or_default();
        let database = parameters.remove("database").unwrap_or_else(|| user.clone());
        let changed = [
            ("session_authorization", user),
            ("database", database),
            ("backend_pid", process_id.to_string()),
        ]
        .into();
        let (mut settings, options) = (
            Self { changed, of_engine: Vec::new() },
            parameters.remove("options").unwrap_or_default(),
        );
        let options = options
            .split_whitespace()
            .filter_map(|it| it.trim_start_matches("-c").trim_start_matches("--").split_once('='));
        options
            .chain(parameters.iter().map(|(name, value)| (&**name, &**value)))
            .try_for_each(|(name, value)| settings.set(name, value))?;
        Ok(settings)
    }

    /// The name as PostgreSQL spells it, and the value.
    pub(crate) fn get(&self, name: &str) -> Result<(&'static str, &str)> {
        self.all().find(|it| it.0.eq_ignore_ascii_case(name)).ok_or_else(|| unknown(name))
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = (&'static str, &str)> {
        SETTINGS.iter().map(|(name, default, _)| {
            (*name, self.changed.get(name).map_or(*default, String::as_str))
        })
    }

    pub(crate) fn reported(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.all().take(REPORTED)
    }

    pub(crate) fn set(&mut self, name: &str, value: &str) -> Result<()> {
        let (name, default, rule) = SETTINGS
            .iter()
            .find(|it| it.0.eq_ignore_ascii_case(name))
            .ok_or_else(|| unknown(name))?;
        let value = match (*name, rule) {
            (_, Only(words))
                if !value.to_lowercase().split([' ', ',', '\'']).any(|it| words.contains(&it)) =>
            {
                return Err(Error::unsupported(format!(
                    "{name} = '{value:.60}' is not supported: it is always '{default}'"
                )));
            }
            (_, Only(_) | Ignored) => return Ok(()),
            (READ_ONLY_BY_DEFAULT, _) => {
                self.set(READ_ONLY_NOW, value)?;
                switch(name, value)?
            }
            (READ_ONLY_NOW, _) => switch(name, value)?,
            ("TimeZone", _) => Zone::named(value)?.name(),
            ("statement_timeout", _) if duration(value).is_none() => {
                return Err(Error::new(
                    "22023",
                    "statement_timeout is a number with the unit ms, s, min or h",
                ));
            }
            _ => value[..value.floor_char_boundary(SETTING_BYTES_MAX)].replace('\0', ""),
        };
        self.changed.insert(name, value);
        Ok(())
    }

    pub(crate) fn statement_timeout(&self) -> Option<Duration> {
        duration(self.changed.get("statement_timeout")?).filter(|it| !it.is_zero())
    }

    pub(crate) fn is_read_only(&self) -> bool {
        self.changed.get(READ_ONLY_NOW).is_some_and(|value| value == "on")
    }

    pub(crate) fn zone(&self) -> Result<Zone> {
        Ok(Zone::named(self.get("TimeZone")?.1)?)
    }

    /// What the leader needs of them.
    pub(crate) fn for_leader(&self) -> (SqlSession, Vec<PostgresSetting>) {
        let zone = self.changed.get("TimeZone").map(|it| format!("SET timezone = '{it}'"));
        let session = SqlSession {
            settings: self.of_engine.iter().cloned().chain(zone).collect(),
            ..SqlSession::default()
        };
        (
            session,
            self.all()
                .map(|(name, value)| PostgresSetting {
                    name: name.to_owned(),
                    value: value.to_owned(),
                })
                .collect(),
        )
    }
}

fn unknown(name: &str) -> Error {
    Error::new(
        "42704",
        format!(
            "unrecognized configuration parameter \"{name:.60}\": SHOW ALL lists those that exist"
        ),
    )
}

fn switch(name: &str, value: &str) -> Result<String> {
    match &*value.to_lowercase() {
        "on" | "true" | "yes" | "1" => Ok("on".to_owned()),
        "off" | "false" | "no" | "0" => Ok("off".to_owned()),
        _ => Err(Error::new("22023", format!("{name} is on or off"))),
    }
}

fn duration(text: &str) -> Option<Duration> {
    let (number, unit) =
        text.split_at(text.find(|it: char| !it.is_ascii_digit()).unwrap_or(text.len()));
    let (_, unit_ms) = [("", 1), ("ms", 1), ("s", 1000), ("min", 60_000), ("h", 3_600_000)]
        .into_iter()
        .find(|it| it.0 == unit.trim())?;
    Some(Duration::from_millis(number.parse::<u32>().ok()?.checked_mul(unit_ms)?.into()))
}
