//! How a setting is declared.

/// Where a setting can be written, and when it takes effect.
#[derive(Clone, Debug)]
pub(crate) struct Traits {
    pub(crate) flag: Flag,
    /// `None` if the setting is empty by default, or its default depends on something else.
    pub(crate) default: Option<String>,
    needs_restart: bool,
    is_secret: bool,
}

/// The flag by which one node overrides a setting. A text is the name of its value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Flag {
    None,
    Switch,
    Value(&'static str),
    List(&'static str),
}

impl Flag {
    /// A setting with this flag that takes effect at once.
    pub(super) fn traits(self) -> Traits {
        let default = (self == Self::Switch).then(|| false.to_string());
        Traits { flag: self, default, needs_restart: false, is_secret: false }
    }

    /// The same with a default.
    pub(super) fn or(self, default: impl std::fmt::Display) -> Traits {
        Traits { default: Some(default.to_string()), ..self.traits() }
    }
}

impl Traits {
    /// Only for what a socket or a thread is created with.
    pub(super) fn after_restart(self) -> Self {
        Self { needs_restart: true, ..self }
    }

    pub(super) fn secret(self) -> Self {
        Self { is_secret: true, ..self }
    }
}

/// One setting.
#[derive(Debug)]
pub(crate) struct Declaration {
    pub(crate) name: String,
    pub(crate) help: &'static str,
    pub(crate) traits: Traits,
}

impl Declaration {
    pub(crate) fn needs_restart(&self) -> bool {
        self.traits.needs_restart
    }

    pub(crate) fn is_secret(&self) -> bool {
        self.traits.is_secret
    }

    pub(crate) fn has_flag(&self) -> bool {
        self.traits.flag != Flag::None
    }

    /// Empty if it has none.
    pub(crate) fn default_text(&self) -> &str {
        self.traits.default.as_deref().unwrap_or_default()
    }
}

/// Defines `ClusterSettings` and `DECLARED`. Each setting is its help, and then `FIELD: TYPE = PARSER, TRAITS;`.
macro_rules! declare {
    ($($(#[doc = $help:literal])+ $field:ident: $type:ty = $parse:expr, $traits:expr;)+) => {
        /// The value of every setting. It has secrets, so it cannot be printed.
        #[derive(Clone)]
        pub(crate) struct ClusterSettings {
            $(pub(crate) $field: $type,)+
        }

        /// All settings, by name.
        pub(crate) static DECLARED: std::sync::LazyLock<Vec<Declaration>> = std::sync::LazyLock::new(|| {
            vec![$(Declaration {
                name: stringify!($field).replace('_', "-"),
                help: concat!($($help),+).trim_start(),
                traits: $traits,
            },)+]
        });

        impl ClusterSettings {
            /// Parses a value into its field. It ignores a name that this release does not know.
            pub(crate) fn assign(&mut self, name: &str, text: &str) -> Result<(), String> {
                match name.replace('-', "_").as_str() {
                    $(stringify!($field) => self.$field = $parse(text)?.into(),)+
                    _ => {}
                }
                Ok(())
            }
        }

        impl Default for ClusterSettings {
            fn default() -> Self {
                let mut settings = Self { $($field: Default::default(),)+ };
                for Declaration { name, traits, .. } in &*DECLARED {
                    if let Some(default) = &traits.default {
                        settings.assign(name, default).expect("a default is valid");
                    }
                }
                settings
            }
        }
    };
}

pub(super) use declare;
