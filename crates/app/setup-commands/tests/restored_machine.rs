//! The CAs and settings of a machine that a restore sets up.

#![cfg(test)]

use clap::Parser;
use std::fs;
use synod_cli::Global;
use synod_setup::{CLUSTER_KEY, ClusterRecord, Moment, NameConstraints, Pki, Port};
use synod_setup_commands::MachineFlags;
use synod_setup_commands::restore::{RestoredMachine, SavedSetup};

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    global: Global,
    #[command(flatten)]
    machine: MachineFlags,
}

/// Returns the records before and after a restore on a machine that clients reach at `host`, and what is printed.
async fn restore_at(host: &str) -> (ClusterRecord, ClusterRecord, String) {
    let directory = tempfile::tempdir().unwrap();
    let Line { global, mut machine } =
        Line::parse_from(["restore", "--no-start", "--address=127.0.0.1"]);
    machine.config_dir = Some(directory.path().into());
    let closed = ["zookeeper", "s3", "webhdfs", "kafka", "dynamodb", "postgres", "metrics"];
    machine.set.extend(closed.map(|it| format!("listen-{it}-urls=")));
    machine
        .set
        .extend(["client", "peer"].map(|it| format!("listen-{it}-urls=https://127.0.0.1:0")));
    machine.set.push(format!("advertise-client-urls=https://{host}:2379"));
    let (names, settings) = (NameConstraints::of(&[]).unwrap(), vec!["max-txn-ops=7".to_owned()]);
    let old = ClusterRecord::generate(names, settings, Moment::now().seconds).unwrap();
    let saved = SavedSetup::of_records(&[(CLUSTER_KEY, serde_json::to_vec(&old).unwrap())]);

    let resolved = machine.resolve(None, None).unwrap();
    let restored = RestoredMachine::new(&resolved, saved.unwrap().unwrap()).unwrap();
    let summary = restored.finish(&global).await.unwrap();

    let new = Pki::of(resolved.data_directory()).mirror().unwrap().unwrap();
    let read = |name| fs::read_to_string(directory.path().join(name)).unwrap();
    assert!(read("synod.toml").contains("max-txn-ops = \"7\""));
    assert_eq!(read("public/ca.pem"), new.signing(Port::Clients).certificate);
    assert!(!new.trusted(Port::Peers).contains(&old.signing(Port::Peers).certificate));
    assert!(machine.resolve(None, None).is_err(), "the machine has a configuration now");
    (old, new, String::from_utf8(summary.report().plain).unwrap())
}

#[tokio::test]
async fn clients_keep_their_ca_in_another_private_network() {
    let (old, new, printed) = restore_at("192.168.7.7").await;
    assert_eq!(old.trusted(Port::Clients), new.trusted(Port::Clients));
    assert!(!printed.contains("new CA file"));
}

#[tokio::test]
async fn a_host_outside_of_the_constraints_gets_a_new_ca() {
    let (_, new, printed) = restore_at("db.example.org").await;
    let names = &new.signing(Port::Clients).names;
    assert!(
        names.permits("db.example.org")
            && names.permits("10.0.0.1")
            && !names.permits("example.org")
    );
    assert!(printed.contains("new CA file"));
}
