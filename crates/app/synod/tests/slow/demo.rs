//! `synod demo` succeeds, shows all chapters, and leaves no files behind.

use std::process::Command;
use synod_testkit::synod_binary;

#[test]
fn the_demonstration_shows_what_it_says_and_leaves_nothing_behind() {
    let temporary = tempfile::tempdir().unwrap();
    let output =
        Command::new(synod_binary()).arg("demo").env("TMPDIR", temporary.path()).output().unwrap();
    let told = String::from_utf8(output.stdout).unwrap();
    let complained = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{}: {complained}\n{told}", output.status);
    for chapter in ["1. ", "2. ", "3. ", "4. ", "5. ", "6. "] {
        assert!(told.contains(&format!("\n{chapter}")), "no chapter {chapter} in\n{told}");
    }
    assert_eq!(told.matches(": 0 updates were lost").count(), 2, "under both protocols:\n{told}");
    assert_eq!(told.matches("The late write was refused").count(), 2, "{told}");
    assert_eq!(told.matches("and 0 of them are lost").count(), 2, "{told}");
    assert!(
        told.contains("20 sales, each once") && told.contains("20 events of invoices, each once"),
        "{told}"
    );
    assert!(told.contains("20 sales committed, and 20 invoices"), "{told}");
    let left: Vec<_> = std::fs::read_dir(temporary.path()).unwrap().collect();
    assert!(left.is_empty(), "{left:?}");
}
