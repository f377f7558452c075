//! The flags by which a node overrides settings, and how they combine with those that the cluster stores.

use super::declaration::{Declaration, Flag};
use super::values::WAIVABLE_PORTS;
use super::{ClusterSettings, DECLARED, QUOTA, RETENTION, Settings, WAIVER, find};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};
use std::sync::LazyLock;
use synod_admin_server::FlagValue;

const HEADING: &str = "Settings of the cluster, which these flags override on one node";

/// For each port, the switch that adds it to [`WAIVER`].
static WAIVER_SWITCHES: LazyLock<[String; 5]> =
    LazyLock::new(|| WAIVABLE_PORTS.map(|port| format!("{port}-{WAIVER}")));

/// The defaults of these settings delete or refuse data. If the stored value is left out, they are 0, which sets no limit.
const LIMITS: [&str; 3] = [RETENTION, QUOTA, "commit-id-lifetime"];

/// The stored settings that a node runs without, each with the reason.
pub(crate) type LeftOut = Vec<(String, String)>;

/// What a node's command line and configuration file say of the settings.
#[derive(Clone, Debug, Default)]
pub(crate) struct OwnSettings {
    /// They win over the stored ones.
    pub(crate) given: Settings,
    /// The defaults of a command such as `synod etcd`, where they differ from those of every node.
    pub(crate) of_command: Settings,
}

impl OwnSettings {
    /// The values in force. `fits` says why this node cannot use the one stored setting that it is shown.
    ///
    /// # Errors
    /// The node's own flags do not fit each other.
    pub(crate) fn resolve(
        &self,
        stored: &Settings,
        fits: impl Fn(&ClusterSettings) -> Result<(), String>,
    ) -> Result<(ClusterSettings, LeftOut), String> {
        let mut left_out = LeftOut::new();
        let mut usable = Settings::default();
        for (name, value) in stored.0.iter().filter(|(name, _)| self.follows(name)) {
            let mut alone = ClusterSettings::default();
            let checked = alone.assign(name, value).and_then(|()| alone.check_for_cluster());
            match checked.and_then(|()| fits(&alone)) {
                Ok(()) => _ = usable.0.insert(name.clone(), value.clone()),
                Err(reason) => left_out.push((name.clone(), reason)),
            }
        }
        if self.with(&usable).is_err() {
            usable = self.fitting(usable, &mut left_out);
        }
        for (name, _) in left_out.iter().filter(|(name, _)| LIMITS.contains(&name.as_str())) {
            usable.0.insert(name.clone(), "0".to_owned());
        }
        Ok((self.with(&usable)?, left_out))
    }

    /// Whether the node takes this setting from the cluster.
    pub(crate) fn follows(&self, name: &str) -> bool {
        find(name).is_some() && self.given.get(name).is_none()
    }

    /// Takes one setting after the other, as far as each fits those before.
    fn fitting(&self, wanted: Settings, left_out: &mut LeftOut) -> Settings {
        let mut taken = Settings::default();
        for (name, value) in wanted.0 {
            taken.0.insert(name.clone(), value);
            if let Err(reason) = self.with(&taken) {
                taken.0.remove(&name);
                left_out.push((name, reason));
            }
        }
        taken
    }

    fn with(&self, stored: &Settings) -> Result<ClusterSettings, String> {
        let mut settings = ClusterSettings::default();
        for (name, value) in self.of_command.0.iter().chain(&stored.0).chain(&self.given.0) {
            settings.assign(name, value)?;
        }
        settings.check()?;
        Ok(settings)
    }

    /// What other members and `synod config list` learn of the flags. It has no secrets.
    pub(crate) fn report(&self) -> Vec<FlagValue> {
        let describe = |declaration: &Declaration| {
            let (name, given) = (&declaration.name, self.given.get(&declaration.name));
            let value = match given {
                Some(_) if declaration.is_secret() => FlagValue::SECRET,
                _ => given.or(self.of_command.get(name)).unwrap_or(declaration.default_text()),
            };
            FlagValue { name: name.clone(), value: value.to_owned(), is_own: given.is_some() }
        };
        with_flags().map(describe).collect()
    }
}

fn with_flags() -> impl Iterator<Item = &'static Declaration> {
    DECLARED.iter().filter(|declaration| declaration.has_flag())
}

fn flag_of(declaration: &'static Declaration) -> Arg {
    let name = declaration.name.as_str();
    let flag = Arg::new(name).long(name).help(declaration.help).help_heading(HEADING);
    let flag = match declaration.traits.flag {
        Flag::None | Flag::Switch => return flag.action(ArgAction::SetTrue),
        Flag::Value(value) => flag.value_name(value).allow_negative_numbers(true),
        Flag::List(value) => flag.value_name(value).value_delimiter(',').action(ArgAction::Append),
    };
    let checked =
        move |text: &str| ClusterSettings::default().assign(name, text).map(|()| text.to_owned());
    let flag = flag.value_parser(checked);
    match &declaration.traits.default {
        Some(default) => flag.default_value(default.as_str()),
        None => flag,
    }
}

impl Args for OwnSettings {
    fn augment_args(command: Command) -> Command {
        let switch = |name: &'static String| {
            Arg::new(name.as_str()).long(name.as_str()).action(ArgAction::SetTrue).hide(true)
        };
        command.args(with_flags().map(flag_of)).args(WAIVER_SWITCHES.iter().map(switch))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for OwnSettings {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut own = Self::default();
        for declaration in with_flags() {
            let name = &declaration.name;
            let Some(items) = matches.get_raw(name) else { continue };
            let value = Vec::from_iter(items.map(|item| item.to_string_lossy())).join(",");
            if matches.value_source(name) != Some(ValueSource::DefaultValue) {
                own.given.0.insert(name.clone(), value);
            } else if value != declaration.default_text() {
                own.of_command.0.insert(name.clone(), value);
            }
        }
        for (port, switch) in WAIVABLE_PORTS.iter().zip(&*WAIVER_SWITCHES) {
            if matches.get_flag(switch) {
                let ports = own.given.get(WAIVER).into_iter().chain([*port]);
                let ports = Vec::from_iter(ports).join(",");
                own.given.0.insert(WAIVER.to_owned(), ports);
            }
        }
        Ok(own)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
