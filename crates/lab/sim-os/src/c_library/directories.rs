//! Names in directories.

use super::files::{begin_change, file_of, name_at, open_at};
use super::text;
use crate::call::Call;
use crate::kernel::Result;
use libc::{AT_FDCWD, dirent64};
use std::ffi::{CString, c_char, c_int, c_uint};

/// What a `DIR` is here: the entries as of its opening.
struct Listing {
    descriptor: c_int,
    entries: Vec<dirent64>,
    next: usize,
}

fn list(call: &mut Call, descriptor: c_int) -> Result<*mut Listing> {
    let (files, id) = file_of(call, descriptor)?;
    let directory = files.file(id).inode;
    let mut entries = Vec::new();
    for (name, inode) in files.tree.entries(directory)? {
        let mut entry: dirent64 = unsafe { std::mem::zeroed() };
        entry.d_ino = inode.0;
        entry.d_type =
            if files.tree.inode(*inode).is_directory() { libc::DT_DIR } else { libc::DT_REG };
        assert!(name.len() < entry.d_name.len(), "a name has at most 255 bytes");
        entry.d_name.iter_mut().zip(name).for_each(|(slot, byte)| *slot = *byte as c_char);
        entries.push(entry);
    }
    // Real directories are not sorted either.
    entries.sort_by_key(|entry| synod_random::mix(entry.d_ino));
    Ok(Box::into_raw(Box::new(Listing { descriptor, entries, next: 0 })))
}

unsafe fn remove(
    call: &mut Call,
    directory: c_int,
    path: *const c_char,
    as_directory: bool,
) -> Result<c_int> {
    begin_change(call)?;
    let name = unsafe { name_at(call, directory, path) }?;
    call.machine().files.tree.remove(&name, as_directory).map(|()| 0)
}

unsafe fn check_exists(call: &mut Call, path: *const c_char) -> Result<()> {
    let name = unsafe { name_at(call, AT_FDCWD, path) }?;
    call.machine().files.tree.find(&name).map(drop)
}

intercept! {
    fn opendir(call, path: *const c_char) -> *mut Listing {
        let descriptor = unsafe { open_at(call, AT_FDCWD, path, libc::O_DIRECTORY, 0) }?;
        list(call, descriptor)
    }

    fn fdopendir(call, descriptor: c_int) -> *mut Listing {
        list(call, descriptor)
    }

    fn readdir64(call, listing: *mut Listing) -> *mut dirent64 {
        let listing = unsafe { &mut *listing };
        let Some(entry) = listing.entries.get_mut(listing.next) else {
            return Ok(std::ptr::null_mut());
        };
        listing.next += 1;
        Ok(entry)
    }

    fn dirfd(call, listing: *mut Listing) -> c_int {
        Ok(unsafe { (*listing).descriptor })
    }

    fn closedir(call, listing: *mut Listing) -> c_int {
        call.close(unsafe { Box::from_raw(listing) }.descriptor).map(|()| 0)
    }

    fn mkdir(call, path: *const c_char, mode: c_uint) -> c_int {
        begin_change(call)?;
        let name = unsafe { name_at(call, AT_FDCWD, path) }?;
        call.machine().files.create_directory(&name, mode & 0o777).map(|()| 0)
    }

    fn rmdir(call, path: *const c_char) -> c_int {
        unsafe { remove(call, AT_FDCWD, path, true) }
    }

    fn unlink(call, path: *const c_char) -> c_int {
        unsafe { remove(call, AT_FDCWD, path, false) }
    }

    fn unlinkat(call, directory: c_int, path: *const c_char, flags: c_int) -> c_int {
        unsafe { remove(call, directory, path, flags & libc::AT_REMOVEDIR != 0) }
    }

    fn rename(call, from: *const c_char, to: *const c_char) -> c_int {
        begin_change(call)?;
        let from = unsafe { name_at(call, AT_FDCWD, from) }?;
        let to = unsafe { name_at(call, AT_FDCWD, to) }?;
        call.machine().files.tree.rename(&from, &to).map(|()| 0)
    }

    fn renameat2(
        call,
        from_directory: c_int,
        from: *const c_char,
        to_directory: c_int,
        to: *const c_char,
        flags: c_uint,
    ) -> c_int {
        assert_eq!(flags, libc::RENAME_NOREPLACE, "no other rename is simulated");
        begin_change(call)?;
        let from = unsafe { name_at(call, from_directory, from) }?;
        let to = unsafe { name_at(call, to_directory, to) }?;
        let tree = &mut call.machine().files.tree;
        tree.check_free(&to)?;
        tree.rename(&from, &to).map(|()| 0)
    }

    fn linkat(
        call,
        from_directory: c_int,
        from: *const c_char,
        to_directory: c_int,
        to: *const c_char,
        flags: c_int,
    ) -> c_int {
        begin_change(call)?;
        let from = unsafe { name_at(call, from_directory, from) }?;
        let to = unsafe { name_at(call, to_directory, to) }?;
        call.machine().files.tree.link(&from, &to).map(|()| 0)
    }

    fn chmod(call, path: *const c_char, mode: c_uint) -> c_int {
        let name = unsafe { name_at(call, AT_FDCWD, path) }?;
        let tree = &mut call.machine().files.tree;
        tree.inode_mut(tree.find(&name)?).permissions = mode & 0o777;
        Ok(0)
    }

    fn access(call, path: *const c_char, mode: c_int) -> c_int {
        unsafe { check_exists(call, path) }.map(|()| 0)
    }

    fn readlink(call, path: *const c_char, target: *mut c_char, length: usize) -> isize {
        unsafe { check_exists(call, path) }.and(Err(libc::EINVAL))
    }

    fn realpath(call, path: *const c_char, resolved: *mut c_char) -> *mut c_char {
        assert!(resolved.is_null(), "`std` lets the function allocate");
        unsafe { check_exists(call, path) }?;
        let parts = unsafe { text(path) }.split(|byte| *byte == b'/');
        let parts: Vec<_> = parts.filter(|part| !matches!(*part, b"" | b".")).collect();
        let absolute =
            CString::new([b"/", &*parts.join(&b'/')].concat()).expect("it was a C string");
        Ok(unsafe { libc::strdup(absolute.as_ptr()) })
    }

    fn getcwd(call, path: *mut c_char, length: usize) -> *mut c_char {
        assert!(length >= 2, "`std` brings a buffer");
        Ok(unsafe { libc::strcpy(path, c"/".as_ptr()) })
    }
}
