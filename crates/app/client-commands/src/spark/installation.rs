//! Finds Spark and Java.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};
use synod_cli::problem::Problem;

/// The program, in Spark's directory.
const SUBMIT: &str = "bin/spark-submit";

/// Prints the directory of the package without importing it, which takes a second.
const FIND_PACKAGE: &str = "\
import importlib.util, os
print(os.path.dirname(importlib.util.find_spec('pyspark').origin))";

/// A Spark with a Java to run it.
pub(super) struct Installation {
    pub(super) home: PathBuf,
}

impl Installation {
    pub(super) fn find() -> Result<Self, Problem> {
        let home = variable("SPARK_HOME").map_or_else(python_package, checked_home)?;
        let installation = Self { home };
        // Spark runs this script before it looks for Java.
        let script = synod_text::read_lossy(installation.configuration("spark-env.sh"));
        if !script.is_ok_and(|script| script.contains("JAVA_HOME=")) {
            check_java()?;
        }
        Ok(installation)
    }

    pub(super) fn submit_program(&self) -> PathBuf {
        self.home.join(SUBMIT)
    }

    /// Whether Spark SQL has a class. A jar lists the names of its entries without compression.
    pub(super) fn has_sql_class(&self, class: &str) -> bool {
        let entry = class.replace('.', "/") + ".class";
        let has_entry =
            |jar: Vec<u8>| jar.windows(entry.len()).rev().any(|it| it == entry.as_bytes());
        let jars = fs::read_dir(self.home.join("jars")).into_iter().flatten().flatten();
        let mut of_sql = jars.filter(|jar| jar.file_name().as_bytes().starts_with(b"spark-sql_"));
        of_sql.any(|jar| fs::read(jar.path()).is_ok_and(has_entry))
    }

    /// A file in Spark's directory of configuration.
    pub(super) fn configuration(&self, name: &str) -> PathBuf {
        variable("SPARK_CONF_DIR").map_or_else(|| self.home.join("conf"), PathBuf::from).join(name)
    }
}

/// Spark's scripts take an empty variable for an absent one.
fn variable(name: &str) -> Option<OsString> {
    env::var_os(name).filter(|value| !value.is_empty())
}

fn checked_home(home: OsString) -> Result<PathBuf, Problem> {
    let program = Path::new(&home).join(SUBMIT);
    if program.is_file() {
        return Ok(home.into());
    }
    Err(Problem::Usage(format!(
        "found no Spark: SPARK_HOME is set, but {} does not exist. Correct SPARK_HOME, or unset it and run \
         `pip install pyspark`",
        program.display()
    )))
}

fn python_package() -> Result<PathBuf, Problem> {
    let python = variable("PYSPARK_PYTHON").unwrap_or_else(|| "python3".into());
    let output = Command::new(&python).args(["-c", FIND_PACKAGE]).stdin(Stdio::null()).output();
    let fault = match output {
        Ok(output) if output.status.success() => {
            let home = Path::new(OsStr::from_bytes(output.stdout.trim_ascii_end()));
            if home.join(SUBMIT).is_file() {
                return Ok(home.to_owned());
            }
            format!("has a package pyspark without {SUBMIT}, in {}", home.display())
        }
        Ok(_) => "has no package pyspark".to_owned(),
        Err(error) => format!("cannot be run: {error}"),
    };
    Err(Problem::Usage(format!(
        "found no Spark: SPARK_HOME is not set, and `{}` {fault}. Run `pip install pyspark`, or set SPARK_HOME",
        python.display()
    )))
}

fn check_java() -> Result<(), Problem> {
    let fault = match variable("JAVA_HOME").map(|home| Path::new(&home).join("bin/java")) {
        Some(java) if java.is_file() => return Ok(()),
        Some(java) => format!("JAVA_HOME is set, but {} does not exist", java.display()),
        None if is_in_path("java") => return Ok(()),
        None => "JAVA_HOME is not set, and PATH has no `java`".to_owned(),
    };
    Err(Problem::Usage(format!(
        "found no Java, which Spark needs: {fault}. Install Java 17 (Debian: `apt install \
         default-jre-headless`), or set JAVA_HOME"
    )))
}

fn is_in_path(program: &str) -> bool {
    let path = variable("PATH").unwrap_or_default();
    env::split_paths(&path).any(|directory| directory.join(program).is_file())
}
