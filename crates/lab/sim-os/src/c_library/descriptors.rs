//! The calls that take any kind of descriptor, and epoll.

use super::{buffer, bytes, files, sockets};
use crate::call::Call;
use crate::kernel::{FIRST_DESCRIPTOR, Object, Result, Wait};
use libc::{epoll_event, iovec};
use std::ffi::{c_int, c_long, c_uint, c_ulong, c_void};
use std::time::Duration;

pub(super) fn add(call: &mut Call, object: Object, is_nonblocking: bool) -> c_int {
    let owner = call.caller.process;
    call.descriptors.add(Some(owner), object, is_nonblocking)
}

pub(super) fn object(call: &mut Call, descriptor: c_int) -> Result<Object> {
    Ok(call.descriptors.get(descriptor)?.object)
}

fn write_to(call: &mut Call, descriptor: c_int, bytes: &[u8]) -> Result<isize> {
    // Stdout and stderr are the real ones, and writing there does not change the run.
    if descriptor < FIRST_DESCRIPTOR {
        return Ok(unsafe { libc::write(descriptor, bytes.as_ptr().cast(), bytes.len()) });
    }
    let written = match object(call, descriptor)? {
        Object::Socket(_) => sockets::send_all_that_fits(call, descriptor, bytes)?,
        Object::File(..) => files::write_at_position(call, descriptor, bytes)?,
        counter @ Object::Counter(_) => {
            call.announce(counter);
            call.maybe_preempt();
            bytes.len()
        }
        Object::Inert => bytes.len(),
        Object::Epoll(_) => return Err(libc::EINVAL),
    };
    Ok(written as isize)
}

fn read_from(call: &mut Call, descriptor: c_int, buffer: &mut [u8]) -> Result<isize> {
    let read = match object(call, descriptor)? {
        Object::Socket(_) => sockets::receive(call, descriptor, buffer, 0)?,
        Object::File(..) => files::read_at_position(call, descriptor, buffer)?,
        Object::Counter(_) | Object::Inert => return Err(libc::EAGAIN),
        Object::Epoll(_) => return Err(libc::EINVAL),
    };
    Ok(read as isize)
}

unsafe fn parts<'a>(vector: *const iovec, count: usize) -> &'a [iovec] {
    unsafe { std::slice::from_raw_parts(vector, count) }
}

unsafe fn gather(vector: *const iovec, count: usize) -> Vec<u8> {
    let parts = unsafe { parts(vector, count) }.iter();
    parts.map(|part| unsafe { bytes(part.iov_base, part.iov_len) }).collect::<Vec<_>>().concat()
}

intercept! {
    fn read(call, descriptor: c_int, pointer: *mut c_void, length: usize) -> isize {
        read_from(call, descriptor, unsafe { buffer(pointer, length) })
    }

    fn readv(call, descriptor: c_int, vector: *const iovec, count: c_int) -> isize {
        let first = unsafe { parts(vector, count as usize) }.iter().find(|part| part.iov_len > 0);
        let Some(first) = first else { return Ok(0) };
        read_from(call, descriptor, unsafe { buffer(first.iov_base, first.iov_len) })
    }

    fn write(call, descriptor: c_int, pointer: *const c_void, length: usize) -> isize {
        write_to(call, descriptor, unsafe { bytes(pointer, length) })
    }

    fn writev(call, descriptor: c_int, vector: *const iovec, count: c_int) -> isize {
        write_to(call, descriptor, &unsafe { gather(vector, count as usize) })
    }

    fn sendmsg(call, descriptor: c_int, message: *const libc::msghdr, flags: c_int) -> isize {
        write_to(call, descriptor, &unsafe { gather((*message).msg_iov, (*message).msg_iovlen) })
    }

    fn close(call, descriptor: c_int) -> c_int {
        call.close(descriptor).map(|()| 0)
    }

    fn fcntl(call, descriptor: c_int, command: c_int, argument: c_long) -> c_int {
        let entry = call.descriptors.get(descriptor)?;
        match command {
            libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => {
                let (object, is_nonblocking) = (entry.object, entry.is_nonblocking);
                Ok(add(call, object, is_nonblocking))
            }
            libc::F_GETFL if entry.is_nonblocking => Ok(libc::O_RDWR | libc::O_NONBLOCK),
            libc::F_GETFL => Ok(libc::O_RDWR),
            libc::F_SETFL => {
                entry.is_nonblocking = argument as c_int & libc::O_NONBLOCK != 0;
                Ok(0)
            }
            libc::F_GETFD | libc::F_SETFD => Ok(0),
            _ => Err(libc::EINVAL),
        }
    }

    fn ioctl(call, descriptor: c_int, request: c_ulong, argument: *mut c_int) -> c_int {
        let entry = call.descriptors.get(descriptor)?;
        match (request, entry.object) {
            (libc::FIONBIO, _) => entry.is_nonblocking = unsafe { *argument } != 0,
            (libc::FIONREAD, Object::Socket(socket)) => {
                unsafe { argument.write(call.network.unread_bytes(socket)? as c_int) };
            }
            _ => return Err(libc::ENOTTY),
        }
        Ok(0)
    }

    // tokio keeps one pair in a static for its signals, so the pair outlives its process.
    fn socketpair(
        call,
        domain: c_int,
        kind: c_int,
        protocol: c_int,
        pair: *mut [c_int; 2],
    ) -> c_int {
        unsafe { pair.write([(); 2].map(|()| call.descriptors.add(None, Object::Inert, true))) };
        Ok(0)
    }

    fn eventfd(call, value: c_uint, flags: c_int) -> c_int {
        let counter = call.polling.new_counter();
        Ok(add(call, counter, true))
    }

    fn epoll_create1(call, flags: c_int) -> c_int {
        let epoll = call.polling.new_epoll();
        Ok(add(call, epoll, false))
    }

    fn epoll_ctl(
        call,
        epoll: c_int,
        operation: c_int,
        descriptor: c_int,
        interest: *mut epoll_event,
    ) -> c_int {
        let (epoll, watched) = (object(call, epoll)?, object(call, descriptor)?);
        if operation == libc::EPOLL_CTL_DEL {
            call.polling.unwatch((epoll, descriptor), watched);
            return Ok(0);
        }
        call.polling.watch((epoll, descriptor), watched, unsafe { *interest });
        if matches!(watched, Object::Socket(_)) {
            call.announce(watched);
        }
        Ok(0)
    }

    fn epoll_wait(
        call,
        epoll: c_int,
        events: *mut epoll_event,
        events_max: c_int,
        timeout_ms: c_int,
    ) -> c_int {
        let epoll = object(call, epoll)?;
        let timeout = u64::try_from(timeout_ms).ok().map(Duration::from_millis);
        let deadline = timeout.map(|timeout| call.deadline(timeout));
        let mut has_timed_out = false;
        loop {
            let kernel = &mut **call;
            let found = kernel.polling.take_events(epoll, &kernel.network, events_max as usize)?;
            if !found.is_empty() || has_timed_out {
                unsafe { events.copy_from_nonoverlapping(found.as_ptr(), found.len()) };
                call.maybe_preempt();
                return Ok(found.len() as c_int);
            }
            has_timed_out = call.wait(Wait::Object(epoll), deadline).is_err();
        }
    }
}
