use super::*;
use crate::retention::Amount;
use crate::timing::Timing;
use clap::{Args, Command, FromArgMatches};
use futures::FutureExt;

fn own(flags: &[&str]) -> OwnSettings {
    let command = OwnSettings::augment_args(Command::new("start").no_binary_name(true));
    OwnSettings::from_arg_matches(&command.try_get_matches_from(flags).unwrap()).unwrap()
}

/// The values, and the names that are left out.
fn resolved(flags: &[&str], stored: &[&str]) -> (ClusterSettings, Vec<String>) {
    let (settings, left_out) = own(flags).resolve(&Settings::of_lines(stored), |_| Ok(())).unwrap();
    (settings, left_out.into_iter().map(|(name, _)| name).collect())
}

#[test]
fn a_flag_wins_over_a_setting_and_that_over_a_default() {
    let stored = ["max-txn-ops=9", "repair-after=1h", "of-a-later-release=1"];
    let (settings, left_out) = resolved(&["--repair-after=2h"], &stored);
    assert_eq!((settings.max_txn_ops, settings.repair_after.as_secs()), (9, 7200));
    assert_eq!((settings.bcrypt_cost, left_out.len()), (10, 0));
}

#[test]
fn a_setting_that_does_not_fit_a_flag_is_left_out() {
    let stored = ["max-txn-ops=9", "zookeeper-max-session-timeout=5000"];
    let (settings, left_out) = resolved(&["--zookeeper-min-session-timeout=6000"], &stored);
    assert_eq!((settings.max_txn_ops, settings.zookeeper_max_session_timeout.as_secs()), (9, 40));
    assert_eq!(left_out, ["zookeeper-max-session-timeout"]);
}

#[test]
fn a_limit_that_is_left_out_deletes_and_refuses_nothing() {
    let stored =
        ["auto-compaction-retention=720h", "quota-backend-bytes=?", "commit-id-lifetime=?"];
    let (settings, left_out) = resolved(&["--auto-compaction-mode=revision"], &stored);
    assert_eq!(left_out.len(), 3);
    assert_eq!(settings.auto_compaction_retention, Some(Amount::Number(0)));
    assert_eq!((settings.quota_backend_bytes, settings.commit_id_lifetime.0), (Some(0), None));
}

#[test]
fn stored_timers_in_the_wrong_unit_are_left_out() {
    let stored = ["heartbeat-interval=1", "election-timeout=5"];
    let (settings, left_out) = resolved(&[], &stored);
    assert_eq!((settings.timing(), left_out.len()), (Ok(Timing::default()), 2));
    assert_eq!(check_together(&Settings::of_lines(stored)), Ok(()), "they block no change");
    assert!(check_value("election-timeout", "5").is_err());
}

#[test]
fn values_are_checked_by_themselves_and_together() {
    let check = |lines: &[&str]| check(&Settings::of_lines(lines));
    assert_eq!(
        check(&["cert-hosts=a,b", "kafka-auto-create-topics=true", "probe-ports=false"]),
        Ok(())
    );
    assert_eq!(check(&["heartbeat-interval=500", "zookeeper-max-request-bytes=0x180000"]), Ok(()));
    assert!(check(&["heartbeat-interval=500", "election-timeout=1000"]).is_err());
    for line in [
        "heartbeat-interval=1",
        "max-txn-ops=many",
        "max-txn-ops=0",
        "kafka-transaction-max-timeout=0",
        "kafka-transaction-max-timeout=25d",
        "max-request-bytes=10",
        "auto-compaction-mode=daily",
        "cert-hosts=ü.internal",
        "service-name=https://a",
        "alert-webhook=",
        "files-upload-expiry-days=0",
        "without-client-certs=s3,zookeeper",
    ] {
        assert!(check(&[line]).is_err(), "{line}");
    }
}

#[test]
fn the_switch_of_a_port_waives_its_certificates_and_no_others() {
    let waived = |flags: &[&str]| resolved(flags, &[]).0.without_client_certs;
    assert_eq!(waived(&[]), [""; 0]);
    assert_eq!(waived(&["--kafka-without-client-certs"]), ["kafka"]);
    assert_eq!(
        waived(&["--without-client-certs=s3", "--postgres-without-client-certs"]),
        ["s3", "postgres"]
    );
}

#[test]
fn the_report_of_flags_has_no_secret() {
    let digest = format!("--zookeeper-super-digest=super:{}", "x".repeat(28));
    let report = own(&[&digest, "--cors=a", "--cors=b"]).report();
    let own = report.iter().filter(|flag| flag.is_own).map(|flag| flag.value.as_str());
    assert_eq!(Vec::from_iter(own), ["a,b", "(secret)"]);
}

#[test]
fn a_part_hears_only_of_changes_of_its_own_options() {
    let in_force = SettingsInForce::new(ClusterSettings::default());
    let (operations, cost) =
        (in_force.follow(|it| it.max_txn_ops), in_force.follow(|it| it.bcrypt_cost));
    let changes = (operations.changed(), cost.changed());
    in_force.replace(resolved(&[], &["max-txn-ops=9"]).0);
    assert_eq!((changes.0.now_or_never(), changes.1.now_or_never()), (Some(()), None));
    assert_eq!(operations.get(), 9);
}

fn row(declaration: &Declaration) -> String {
    let (help, derived) =
        declaration.help.split_once(" [default: ").unwrap_or((declaration.help, "none"));
    let default = match declaration.default_text() {
        "" => derived.trim_end_matches(']').to_owned(),
        text => format!("`{text}`"),
    };
    let notes = [
        (declaration.needs_restart(), " **Needs a restart.**"),
        (declaration.is_secret(), " It is a secret."),
        (!declaration.has_flag(), " It has no flag."),
    ];
    let notes: String =
        notes.iter().filter(|(applies, _)| *applies).map(|(_, note)| *note).collect();
    format!("| `{}` | {default} | {}.{notes} |\n", declaration.name, help.replace('*', "\\*"))
}

/// `SYNOD_WRITE_GOLDEN=1` rewrites the table.
#[test]
fn the_reference_has_every_setting() {
    const HEAD: &str = "| setting | default | meaning |\n|---|---|---|\n";
    let path = "../../../docs/reference/settings.md";
    let page = std::fs::read_to_string(path).unwrap();
    let (text, table) = page.split_once(HEAD).unwrap();
    let expected: String = DECLARED.iter().map(row).collect();
    assert!(DECLARED.is_sorted_by_key(|declaration| &declaration.name));
    if std::env::var_os("SYNOD_WRITE_GOLDEN").is_some() {
        return std::fs::write(path, [text, HEAD, &expected].concat()).unwrap();
    }
    assert_eq!(table, expected, "run this test with SYNOD_WRITE_GOLDEN=1");
}
