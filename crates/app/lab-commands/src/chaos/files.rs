//! The files that outlast a run: the page and the evidence.

use super::flags::{ChaosFlags, usage};
use crate::dev::Failed;
use crate::result_file::{check_file, check_parent};
use crate::scratch::ScratchCluster;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::Path;
use synod_chaos::Topology;
use synod_chaos::report::{Report, html, json};
use synod_cli::exit::Exit;

/// Refuses paths that cannot be written, before a run is wasted. Creates nothing.
pub(super) fn check(flags: &ChaosFlags) -> Result<(), Failed> {
    let refuse = |flag, path: &Path, error| usage(format!("{flag} {}: {error}", path.display()));
    if let Some(page) = &flags.html {
        check_file(page).map_err(|error| refuse("--html", page, error))?;
    }
    if let Some(directory) = &flags.evidence {
        check_directory(directory).map_err(|error| refuse("--evidence", directory, error))?;
    }
    Ok(())
}

fn check_directory(directory: &Path) -> io::Result<()> {
    match fs::read_dir(directory).map(|mut entries| entries.next()) {
        Ok(None) => Ok(()),
        Ok(Some(_)) => Err(io::Error::other("it is not empty")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => check_parent(directory),
        Err(error) => Err(error),
    }
}

pub(super) fn save(
    flags: &ChaosFlags,
    report: &Report,
    cluster: &ScratchCluster,
) -> Result<(), Failed> {
    let failed = |path: &Path, error| {
        Failed::new(Exit::Other, format!("cannot write {}: {error}", path.display()))
    };
    if let Some(directory) = &flags.evidence {
        save_evidence(directory, report, cluster).map_err(|error| failed(directory, error))?;
    }
    if let Some(page) = &flags.html {
        fs::write(page, html(report)).map_err(|error| failed(page, error))?;
    }
    Ok(())
}

fn save_evidence(directory: &Path, report: &Report, cluster: &ScratchCluster) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    fs::write(directory.join("report.json"), format!("{:#}\n", json(report)))?;
    for node in 0..report.topology.nodes {
        let name = format!("{}.log", Topology::node_name(node));
        fs::copy(cluster.log_path(node), directory.join(name))?;
    }
    let mut history = BufWriter::new(File::create(directory.join("history.json"))?);
    serde_json::to_writer(&mut history, &report.history)?;
    history.flush()
}
