//! Sockets, and the names of machines.

use super::descriptors::add;
use super::{buffer, bytes, text};
use crate::call::Call;
use crate::kernel::network::{SocketId, Timeouts};
use crate::kernel::{Object, Result, Wait};
use libc::{addrinfo, sockaddr, sockaddr_in, socklen_t};
use std::ffi::{CString, c_char, c_int, c_void};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

fn socket_of(call: &mut Call, descriptor: c_int) -> Result<SocketId> {
    match call.descriptors.get(descriptor)?.object {
        Object::Socket(socket) => Ok(socket),
        _ => Err(libc::ENOTSOCK),
    }
}

/// Repeats `attempt` while it would block, unless the socket is nonblocking.
fn when_ready<T>(
    call: &mut Call,
    descriptor: c_int,
    mut attempt: impl FnMut(&mut Call, SocketId) -> Result<T>,
) -> Result<T> {
    loop {
        let socket = socket_of(call, descriptor)?;
        let may_block = !call.descriptors.get(descriptor)?.is_nonblocking;
        match attempt(call, socket) {
            Err(libc::EAGAIN) if may_block => {
                call.wait(Wait::Object(Object::Socket(socket)), None)?
            }
            result => return result,
        }
    }
}

pub(super) fn send_all_that_fits(
    call: &mut Call,
    descriptor: c_int,
    bytes: &[u8],
) -> Result<usize> {
    call.maybe_preempt();
    let sent = when_ready(call, descriptor, |call, socket| {
        let now = call.now;
        call.network.send(socket, bytes, now)
    })?;
    call.record(&bytes[..sent]);
    call.machine().usage.sends += 1;
    Ok(sent)
}

pub(super) fn receive(
    call: &mut Call,
    descriptor: c_int,
    buffer: &mut [u8],
    flags: c_int,
) -> Result<usize> {
    when_ready(call, descriptor, |call, socket| match flags {
        0 => call.network.receive(socket, buffer),
        libc::MSG_PEEK => call.network.peek(socket, buffer),
        // No urgent byte has come.
        libc::MSG_OOB => Err(libc::EINVAL),
        _ => panic!("the flags {flags:#x} of `recv` are not simulated"),
    })
}

unsafe fn read_address(pointer: *const sockaddr) -> SocketAddrV4 {
    let raw = unsafe { pointer.cast::<sockaddr_in>().read_unaligned() };
    SocketAddrV4::new(u32::from_be(raw.sin_addr.s_addr).into(), u16::from_be(raw.sin_port))
}

unsafe fn write_address(address: SocketAddrV4, pointer: *mut sockaddr, length: *mut socklen_t) {
    if pointer.is_null() {
        return;
    }
    let raw = sockaddr_in {
        sin_family: libc::AF_INET as u16,
        sin_port: address.port().to_be(),
        sin_addr: libc::in_addr { s_addr: address.ip().to_bits().to_be() },
        sin_zero: [0; 8],
    };
    unsafe {
        pointer.cast::<sockaddr_in>().write_unaligned(raw);
        length.write(size_of::<sockaddr_in>() as socklen_t);
    }
}

/// Options that are not listed have no effect here.
unsafe fn set_option(timeouts: &mut Timeouts, option: (c_int, c_int), value: *const c_void) {
    let number = unsafe { value.cast::<c_int>().read_unaligned() };
    let seconds = Duration::from_secs(number as u64);
    match option {
        (libc::SOL_SOCKET, libc::SO_KEEPALIVE) => timeouts.has_keepalive = number != 0,
        (libc::IPPROTO_TCP, libc::TCP_KEEPIDLE) => timeouts.keepalive_idle = seconds,
        (libc::IPPROTO_TCP, libc::TCP_KEEPINTVL) => timeouts.keepalive_interval = seconds,
        (libc::IPPROTO_TCP, libc::TCP_KEEPCNT) => timeouts.keepalive_probes = number as u32,
        (libc::SOL_SOCKET, libc::SO_LINGER) => {
            let linger = unsafe { value.cast::<libc::linger>().read_unaligned() };
            timeouts.resets_at_close = linger.l_onoff != 0 && linger.l_linger == 0;
        }
        _ => {}
    }
}

intercept! {
    fn socket(call, domain: c_int, kind: c_int, protocol: c_int) -> c_int {
        if domain != libc::AF_INET
            || kind & !(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC) != libc::SOCK_STREAM
        {
            return Err(libc::EAFNOSUPPORT);
        }
        let machine = call.caller.machine;
        let socket = call.network.open(machine);
        Ok(add(call, Object::Socket(socket), kind & libc::SOCK_NONBLOCK != 0))
    }

    fn bind(call, descriptor: c_int, address: *const sockaddr, length: socklen_t) -> c_int {
        let socket = socket_of(call, descriptor)?;
        call.network.bind(socket, unsafe { read_address(address) }).map(|()| 0)
    }

    fn listen(call, descriptor: c_int, backlog: c_int) -> c_int {
        let socket = socket_of(call, descriptor)?;
        call.network.listen(socket);
        Ok(0)
    }

    fn accept4(
        call,
        descriptor: c_int,
        address: *mut sockaddr,
        length: *mut socklen_t,
        flags: c_int,
    ) -> c_int {
        let (socket, remote) =
            when_ready(call, descriptor, |call, listener| call.network.accept(listener))?;
        unsafe { write_address(remote, address, length) };
        Ok(add(call, Object::Socket(socket), flags & libc::SOCK_NONBLOCK != 0))
    }

    fn connect(call, descriptor: c_int, address: *const sockaddr, length: socklen_t) -> c_int {
        let (socket, now) = (socket_of(call, descriptor)?, call.now);
        call.network.connect(socket, unsafe { read_address(address) }, now);
        match when_ready(call, descriptor, |call, socket| call.network.connection_result(socket)) {
            Err(libc::EAGAIN) => Err(libc::EINPROGRESS),
            result => result.map(|()| 0),
        }
    }

    fn send(
        call,
        descriptor: c_int,
        pointer: *const c_void,
        length: usize,
        flags: c_int,
    ) -> isize {
        Ok(send_all_that_fits(call, descriptor, unsafe { bytes(pointer, length) })? as isize)
    }

    fn recv(
        call,
        descriptor: c_int,
        pointer: *mut c_void,
        length: usize,
        flags: c_int,
    ) -> isize {
        Ok(receive(call, descriptor, unsafe { buffer(pointer, length) }, flags)? as isize)
    }

    fn shutdown(call, descriptor: c_int, how: c_int) -> c_int {
        let (socket, now) = (socket_of(call, descriptor)?, call.now);
        call.network.shut_down(socket, how, now).map(|()| 0)
    }

    fn getsockname(
        call,
        descriptor: c_int,
        address: *mut sockaddr,
        length: *mut socklen_t,
    ) -> c_int {
        let socket = socket_of(call, descriptor)?;
        unsafe { write_address(call.network.local_address(socket), address, length) };
        Ok(0)
    }

    fn getpeername(
        call,
        descriptor: c_int,
        address: *mut sockaddr,
        length: *mut socklen_t,
    ) -> c_int {
        let socket = socket_of(call, descriptor)?;
        unsafe { write_address(call.network.remote_address(socket)?, address, length) };
        Ok(0)
    }

    fn setsockopt(
        call,
        descriptor: c_int,
        level: c_int,
        name: c_int,
        value: *const c_void,
        length: socklen_t,
    ) -> c_int {
        let socket = socket_of(call, descriptor)?;
        call.network.change_timeouts(socket, |timeouts| unsafe {
            set_option(timeouts, (level, name), value)
        });
        Ok(0)
    }

    fn getsockopt(
        call,
        descriptor: c_int,
        level: c_int,
        name: c_int,
        value: *mut c_void,
        length: *mut socklen_t,
    ) -> c_int {
        let socket = socket_of(call, descriptor)?;
        if (level, name) != (libc::SOL_SOCKET, libc::SO_ERROR) {
            return Err(libc::ENOPROTOOPT);
        }
        unsafe { value.cast::<c_int>().write_unaligned(call.network.take_error(socket)) };
        Ok(0)
    }

    // The real function only converts a number, so that the real `freeaddrinfo` can free its result.
    fn getaddrinfo(
        call,
        name: *const c_char,
        service: *const c_char,
        hints: *const addrinfo,
        found: *mut *mut addrinfo,
    ) -> c_int {
        let address = match &*String::from_utf8_lossy(unsafe { text(name) }) {
            "localhost" => Some(Ipv4Addr::LOCALHOST),
            name => call.address_of_name(name),
        };
        let Some(address) = address else { return Ok(libc::EAI_NONAME) };
        let number = CString::new(address.to_string()).expect("an address has no zero byte");
        Ok(unsafe { libc::getaddrinfo(number.as_ptr(), service, hints, found) })
    }
}
