//! Files, and what is left of them after faults.

use crate::for_seeds;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::FileExt;
use std::thread::sleep;
use std::time::Duration;
use synod_sim_os::{DiskState, Machine, PowerLoss};

const SECOND: Duration = Duration::from_secs(1);

/// Runs `work` as a process of `machine`.
fn run<T: Send + 'static>(machine: Machine, work: impl FnOnce() -> T + Send + 'static) -> T {
    let process = machine.spawn(work);
    sleep(SECOND);
    process.take_result().unwrap()
}

fn sync(path: &str) {
    File::open(path).unwrap().sync_all().unwrap();
}

fn read(machine: Machine, path: &str) -> Option<String> {
    machine.visit(|| fs::read_to_string(path).ok())
}

#[test]
fn each_machine_has_its_own_files_and_none_has_the_real_ones() {
    for_seeds(|server| {
        fs::create_dir_all("/a/b").unwrap();
        fs::write("/a/b/file", "text").unwrap();
        fs::rename("/a/b", "/a/c").unwrap();
        let names = fs::read_dir("/a").unwrap().map(|entry| entry.unwrap().file_name());
        assert_eq!(Vec::from_iter(names), ["c"]);
        assert_eq!(fs::metadata("a/c/file").unwrap().len(), 4);
        assert_eq!(read(server, "/a/c/file"), None);
        assert_eq!(fs::remove_dir("/a").unwrap_err().kind(), ErrorKind::DirectoryNotEmpty);
        fs::remove_dir_all("/a").unwrap();
        assert_eq!(fs::read_dir("/").unwrap().count(), 0);
    });
}

#[test]
fn a_power_cut_keeps_what_was_synced_with_its_name() {
    for_seeds(|server| {
        let paths = ["/both", "/name", "/contents"];
        run(server, move || {
            paths[..2].iter().for_each(|path| fs::write(path, "text").unwrap());
            sync("/");
            fs::write("/contents", "text").unwrap();
            sync("/both");
            sync("/contents");
        });
        assert_eq!(read(server, "/name").unwrap(), "text", "the end of a process loses nothing");
        server.cut_power(PowerLoss::All);
        let left = paths.map(|path| read(server, path));
        assert_eq!(left, [Some("text".to_owned()), Some(String::new()), None]);
    });
}

#[test]
fn a_power_cut_keeps_any_sectors_and_never_half_a_rename() {
    for_seeds(|server| {
        let mut outcomes = BTreeSet::new();
        for _ in 0..200 {
            run(server, || {
                let _ = fs::remove_file("/new");
                fs::write("/old", [b'a'; 1024]).unwrap();
                sync("/old");
                sync("/");
                let file = File::options().write(true).open("/old").unwrap();
                file.write_all_at(&[b'b'; 1024], 0).unwrap();
                fs::rename("/old", "/new").unwrap();
            });
            server.cut_power(PowerLoss::Some);
            let (old, new) = (read(server, "/old"), read(server, "/new"));
            outcomes.insert((old.is_some(), old.xor(new).unwrap()));
        }
        assert_eq!(outcomes.len(), 8, "two names, and two states of two sectors");
    });
}

#[test]
fn no_later_sync_writes_what_a_failed_one_has_not() {
    for_seeds(|server| {
        run(server, move || {
            fs::write("/file", "text").unwrap();
            sync("/");
            server.set_disk(DiskState::FailingSyncs);
            File::open("/file").unwrap().sync_all().unwrap_err();
            server.set_disk(DiskState::default());
            sync("/file");
        });
        assert_eq!(read(server, "/file").unwrap(), "text");
        server.cut_power(PowerLoss::Some);
        assert_eq!(read(server, "/file").unwrap(), "\0\0\0\0");
    });
}

#[test]
fn a_full_disk_takes_what_fits_and_an_open_file_keeps_its_space() {
    for_seeds(|_| {
        Machine::current().fill_disk(Some(8192));
        assert_eq!(fs::write("/large", [1; 10_000]).unwrap_err().kind(), ErrorKind::StorageFull);
        let large = File::open("/large").unwrap();
        assert_eq!(large.metadata().unwrap().len(), 8192);
        fs::remove_file("/large").unwrap();
        fs::write("/small", "text").unwrap_err();
        drop(large);
        fs::write("/small", "text").unwrap();
    });
}

#[test]
fn a_hung_disk_blocks_its_writer_whose_lock_ends_with_its_process() {
    for_seeds(|server| {
        run(server, || fs::write("/lock", "").unwrap());
        let can_lock = || server.visit(|| File::open("/lock").unwrap().try_lock().is_ok());
        server.set_disk(DiskState::Hung);
        let process = server.spawn(|| {
            let lock = File::open("/lock").unwrap();
            lock.try_lock().unwrap();
            std::mem::forget(lock);
            fs::write("/file", "text").unwrap();
        });
        sleep(3600 * SECOND);
        assert_eq!((process.has_ended(), can_lock()), (false, false));
        server.set_disk(DiskState::default());
        sleep(SECOND);
        assert_eq!((process.has_ended(), can_lock()), (true, true));
    });
}

#[test]
#[should_panic = "SIGSYS"]
fn a_change_of_a_real_file_ends_the_process() {
    for_seeds(|_| {
        let nothing = std::path::Path::new("no such file");
        // It is not simulated.
        let _ =
            rustix::fs::chownat(rustix::fs::CWD, nothing, None, None, rustix::fs::AtFlags::empty());
    });
}
