//! Open files, and the disk below them.
//!
//! Reads take no time and draw no number. How many of them reach the file system depends on caches, whose hashes may depend on addresses.

use super::descriptors::{add, object};
use super::{buffer, bytes, text};
use crate::call::Call;
use crate::kernel::files::{FileSystem, Name, OpenFileId, PAGE_BYTES, ROOT, Status};
use crate::kernel::{DiskState, MachineId, Object, Result, Wait};
use std::ffi::{c_char, c_int, c_uint, c_void};
use std::time::Duration;

/// The unit of `stx_blocks`.
const BLOCK_BYTES: u64 = 512;

pub(super) fn file_of(call: &mut Call, descriptor: c_int) -> Result<(&mut FileSystem, OpenFileId)> {
    match object(call, descriptor)? {
        Object::File(machine, file) => Ok((&mut call.machines[machine.0].files, file)),
        _ => Err(libc::ESPIPE),
    }
}

/// Resolves a path from an open directory, or from the working directory.
pub(super) unsafe fn name_at(
    call: &mut Call,
    directory: c_int,
    path: *const c_char,
) -> Result<Name> {
    let mut start = ROOT;
    if directory != libc::AT_FDCWD {
        let (files, directory) = file_of(call, directory)?;
        start = files.file(directory).inode;
    }
    call.machine().files.tree.resolve(start, unsafe { text(path) })
}

/// Waits while the disk hangs. Returns its state after that.
fn await_disk(call: &mut Call) -> Result<DiskState> {
    let machine: MachineId = call.caller.machine;
    while !call.caller.is_visitor {
        match call.machine().files.disk {
            DiskState::Hung => call.wait(Wait::Disk(machine), None)?,
            state => return Ok(state),
        }
    }
    Ok(DiskState::Working(Duration::ZERO))
}

/// Comes before every change of the file system.
pub(super) fn begin_change(call: &mut Call) -> Result<()> {
    if !call.caller.is_visitor {
        call.maybe_preempt();
    }
    if await_disk(call)? == DiskState::Failing { Err(libc::EIO) } else { Ok(()) }
}

fn write_at(call: &mut Call, descriptor: c_int, at: Option<u64>, bytes: &[u8]) -> Result<usize> {
    begin_change(call)?;
    call.record(bytes);
    let wall_time = call.wall_time();
    let (files, id) = file_of(call, descriptor)?;
    if let Some(at) = at {
        return files.write_at(id, at, bytes, wall_time);
    }
    if files.file(id).flags & libc::O_APPEND != 0 {
        files.file(id).position = status_of(files, id).length;
    }
    let position = files.file(id).position;
    let written = files.write_at(id, position, bytes, wall_time)?;
    files.file(id).position += written as u64;
    Ok(written)
}

pub(super) fn write_at_position(call: &mut Call, descriptor: c_int, bytes: &[u8]) -> Result<usize> {
    write_at(call, descriptor, None, bytes)
}

pub(super) fn read_at_position(
    call: &mut Call,
    descriptor: c_int,
    buffer: &mut [u8],
) -> Result<usize> {
    let (files, id) = file_of(call, descriptor)?;
    let position = files.file(id).position;
    let read = files.read_at(id, position, buffer)?;
    files.file(id).position += read as u64;
    Ok(read)
}

fn sync(call: &mut Call, descriptor: c_int) -> Result<c_int> {
    call.machine().usage.syncs += 1;
    if let DiskState::Working(latency) = await_disk(call)?
        && !latency.is_zero()
    {
        let extra = Duration::from_nanos(call.random.below(latency.as_nanos() as u64));
        call.sleep(latency + extra);
        await_disk(call)?;
    }
    let (files, id) = file_of(call, descriptor)?;
    files.sync(id).map(|()| 0)
}

pub(super) unsafe fn open_at(
    call: &mut Call,
    directory: c_int,
    path: *const c_char,
    flags: c_int,
    mode: c_uint,
) -> Result<c_int> {
    if flags & (libc::O_CREAT | libc::O_TRUNC) != 0 {
        begin_change(call)?;
    }
    let name = unsafe { name_at(call, directory, path) }?;
    let file = call.machine().files.open_file(&name, flags, mode & 0o777)?;
    Ok(add(call, Object::File(call.caller.machine, file), false))
}

fn status_of(files: &mut FileSystem, id: OpenFileId) -> Status {
    let inode = files.file(id).inode;
    files.tree.status(inode)
}

/// An empty path stands for `descriptor` itself.
unsafe fn status_at(call: &mut Call, descriptor: c_int, path: *const c_char) -> Result<Status> {
    if descriptor != libc::AT_FDCWD && unsafe { text(path) }.is_empty() {
        let (files, id) = file_of(call, descriptor)?;
        return Ok(status_of(files, id));
    }
    let name = unsafe { name_at(call, descriptor, path) }?;
    let tree = &call.machine().files.tree;
    Ok(tree.status(tree.find(&name)?))
}

unsafe fn write_space(files: &FileSystem, pointer: *mut libc::statvfs64) -> c_int {
    let mut raw: libc::statvfs64 = unsafe { std::mem::zeroed() };
    raw.f_bsize = PAGE_BYTES;
    raw.f_frsize = PAGE_BYTES;
    raw.f_blocks = files.capacity_bytes / PAGE_BYTES;
    raw.f_bfree = files.free_bytes() / PAGE_BYTES;
    raw.f_bavail = raw.f_bfree;
    unsafe { pointer.write(raw) };
    0
}

intercept! {
    fn open(call, path: *const c_char, flags: c_int, mode: c_uint) -> c_int {
        unsafe { open_at(call, libc::AT_FDCWD, path, flags, mode) }
    }

    fn open64(call, path: *const c_char, flags: c_int, mode: c_uint) -> c_int {
        unsafe { open_at(call, libc::AT_FDCWD, path, flags, mode) }
    }

    fn openat64(
        call,
        directory: c_int,
        path: *const c_char,
        flags: c_int,
        mode: c_uint,
    ) -> c_int {
        unsafe { open_at(call, directory, path, flags, mode) }
    }

    fn pread64(call, descriptor: c_int, pointer: *mut c_void, length: usize, at: i64) -> isize {
        let (files, id) = file_of(call, descriptor)?;
        Ok(files.read_at(id, at as u64, unsafe { buffer(pointer, length) })? as isize)
    }

    fn pwrite64(
        call,
        descriptor: c_int,
        pointer: *const c_void,
        length: usize,
        at: i64,
    ) -> isize {
        Ok(write_at(call, descriptor, Some(at as u64), unsafe { bytes(pointer, length) })? as isize)
    }

    fn lseek64(call, descriptor: c_int, offset: i64, whence: c_int) -> i64 {
        let (files, id) = file_of(call, descriptor)?;
        let base = match whence {
            libc::SEEK_SET => 0,
            libc::SEEK_CUR => files.file(id).position,
            libc::SEEK_END => status_of(files, id).length,
            _ => return Err(libc::EINVAL),
        };
        files.file(id).position = base.checked_add_signed(offset).ok_or(libc::EINVAL)?;
        Ok(files.file(id).position as i64)
    }

    fn fsync(call, descriptor: c_int) -> c_int {
        sync(call, descriptor)
    }

    fn fdatasync(call, descriptor: c_int) -> c_int {
        sync(call, descriptor)
    }

    fn ftruncate64(call, descriptor: c_int, length: i64) -> c_int {
        begin_change(call)?;
        let wall_time = call.wall_time();
        let (files, id) = file_of(call, descriptor)?;
        files.set_length(id, length as u64, wall_time).map(|()| 0)
    }

    fn fallocate64(call, descriptor: c_int, mode: c_int, at: i64, length: i64) -> c_int {
        if mode != libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE {
            return Err(libc::EOPNOTSUPP);
        }
        begin_change(call)?;
        let wall_time = call.wall_time();
        let (files, id) = file_of(call, descriptor)?;
        files.punch(id, at as u64..(at + length) as u64, wall_time).map(|()| 0)
    }

    fn posix_fadvise64(call, descriptor: c_int, at: i64, length: i64, advice: c_int) -> c_int {
        Ok(0)
    }

    fn flock(call, descriptor: c_int, operation: c_int) -> c_int {
        assert!(operation & (libc::LOCK_NB | libc::LOCK_UN) != 0, "no lock is waited for");
        let (files, id) = file_of(call, descriptor)?;
        files.set_lock(id, operation & libc::LOCK_UN == 0).map(|()| 0)
    }

    fn fchmod(call, descriptor: c_int, mode: c_uint) -> c_int {
        let (files, id) = file_of(call, descriptor)?;
        let inode = files.file(id).inode;
        files.tree.inode_mut(inode).permissions = mode & 0o777;
        Ok(0)
    }

    fn statx(
        call,
        directory: c_int,
        path: *const c_char,
        flags: c_int,
        mask: c_uint,
        extended: *mut libc::statx,
    ) -> c_int {
        // So `std` finds out whether the function exists.
        if path.is_null() {
            return Err(libc::EFAULT);
        }
        let status = unsafe { status_at(call, directory, path) }?;
        let mut raw: libc::statx = unsafe { std::mem::zeroed() };
        raw.stx_mask = libc::STATX_BASIC_STATS;
        raw.stx_ino = status.inode.0;
        raw.stx_mode = status.mode as u16;
        raw.stx_nlink = status.links as u32;
        raw.stx_size = status.length;
        raw.stx_blksize = PAGE_BYTES as u32;
        raw.stx_blocks = status.used_bytes / BLOCK_BYTES;
        raw.stx_mtime.tv_sec = status.modified.as_secs() as i64;
        raw.stx_mtime.tv_nsec = status.modified.subsec_nanos();
        unsafe { extended.write(raw) };
        Ok(0)
    }

    fn statvfs64(call, path: *const c_char, space: *mut libc::statvfs64) -> c_int {
        let name = unsafe { name_at(call, libc::AT_FDCWD, path) }?;
        let files = &call.machine().files;
        files.tree.find(&name)?;
        Ok(unsafe { write_space(files, space) })
    }

    fn fstatvfs64(call, descriptor: c_int, space: *mut libc::statvfs64) -> c_int {
        let (files, _) = file_of(call, descriptor)?;
        Ok(unsafe { write_space(files, space) })
    }
}
