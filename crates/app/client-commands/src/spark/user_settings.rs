//! The settings that spark-submit would have without Synod.

use super::arguments::Arguments;
use super::properties;
use std::collections::BTreeMap;
use std::path::Path;
use synod_cli::problem::Problem;

/// Replaces spark-defaults.conf. Spark reads only the last one.
const MAIN_FILE: &str = "--properties-file";

/// Adds a file with a lower priority than [`MAIN_FILE`]. Older releases of Spark lack it.
const EXTRA_FILE: &str = "--extra-properties-file";

/// Options that stand for a setting, and win over it.
const OPTIONS: [(&str, &str); 5] = [
    ("--driver-class-path", "spark.driver.extraClassPath"),
    ("--master", "spark.master"),
    ("--remote", "spark.remote"),
    ("--deploy-mode", "spark.submit.deployMode"),
    ("--files", "spark.files"),
];

/// Variables that Spark reads if a setting is absent.
const VARIABLES: [(&str, &str); 3] = [
    ("MASTER", "spark.master"),
    ("SPARK_REMOTE", "spark.remote"),
    ("DEPLOY_MODE", "spark.submit.deployMode"),
];

/// The user's settings, and how to add others without hiding them.
pub(super) struct UserSettings {
    values: BTreeMap<String, String>,
    /// The option that gives Spark the file with Synod's settings.
    pub(super) file_option: &'static str,
    /// The contents of the file that this option displaces, which Synod's file must repeat.
    pub(super) displaced: Vec<u8>,
}

impl UserSettings {
    /// Reads the sources in the order of rising priority. `defaults` is spark-defaults.conf, which need not exist.
    pub(super) fn read(arguments: &Arguments<'_>, defaults: &Path) -> Result<Self, Problem> {
        let main = arguments.value(MAIN_FILE).map(Path::new);
        let uses_defaults = main.is_none() || arguments.value("--load-spark-defaults").is_some();
        let defaults = Some(defaults).filter(|file| uses_defaults && file.is_file());
        let extras = arguments.values(EXTRA_FILE).map(Path::new);
        let files = defaults.into_iter().chain(extras).chain(main);
        let mut contents = files.map(read).collect::<Result<Vec<_>, _>>()?;

        let variables = VARIABLES.iter().filter_map(|(variable, name)| {
            Some(((*name).to_owned(), std::env::var(variable).ok()?))
        });
        let options = OPTIONS.iter().filter_map(|(option, name)| {
            Some(((*name).to_owned(), arguments.value(option)?.to_string_lossy().into_owned()))
        });
        let saved = contents.iter().flat_map(|it| properties::parse(&String::from_utf8_lossy(it)));
        let values = variables.chain(saved).chain(arguments.settings()).chain(options).collect();

        // As the main file, a copy of the defaults would win over the user's extra files.
        let (file_option, displaced) = match arguments.value(EXTRA_FILE) {
            Some(_) => (EXTRA_FILE, Vec::new()),
            None => (MAIN_FILE, contents.pop().unwrap_or_default()),
        };
        Ok(Self { values, file_option, displaced })
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.values.get(name).map(String::as_str)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }
}

/// Returns the bytes as they are, because Spark gets a copy.
fn read(file: &Path) -> Result<Vec<u8>, Problem> {
    std::fs::read(file).map_err(|error| {
        Problem::Usage(format!("cannot read Spark's settings from {}: {error}", file.display()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::ffi::OsString;

    /// Each of three files sets `all` and its own name.
    fn settings(line: &str) -> UserSettings {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        for name in ["defaults", "extra", "main"] {
            std::fs::write(path(name), format!("all {name}\n{name} set")).unwrap();
        }
        let word = |it: &str| it.strip_prefix('@').map_or(it.into(), |name| path(name).into());
        let words: Vec<OsString> = line.split(' ').map(word).collect();
        UserSettings::read(&Arguments::parse(&words), &path("defaults")).unwrap()
    }

    #[test]
    fn the_file_that_spark_would_have_read_is_repeated() {
        assert_eq!(settings("job.py").displaced, b"all defaults\ndefaults set");
        let own = settings("--properties-file @main job.py");
        assert_eq!(own.displaced, b"all main\nmain set");
        assert!(!own.has("defaults"));
        let both = settings("--load-spark-defaults --properties-file @main job.py");
        assert_eq!((both.get("all"), both.has("defaults")), (Some("main"), true));
        assert_eq!(both.displaced, own.displaced);
    }

    #[test]
    fn beside_extra_files_none_is_displaced() {
        let extra = settings("--extra-properties-file @extra job.py");
        assert_eq!((extra.get("all"), extra.file_option), (Some("extra"), EXTRA_FILE));
        assert!(extra.displaced.is_empty());
    }

    #[test]
    fn options_win_over_conf_and_conf_over_files() {
        let given = settings("--files a --conf spark.files=b --conf all=conf job.py");
        assert_eq!((given.get("spark.files"), given.get("all")), (Some("a"), Some("conf")));
    }
}
