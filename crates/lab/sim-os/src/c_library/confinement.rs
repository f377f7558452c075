//! Keeps simulated threads from changing real files and from opening real sockets, also through a function that is not simulated yet.

use libc::{sock_filter, sock_fprog};
use std::ffi::c_long;

/// The system calls that end the process with `SIGSYS`. All architectures have these.
const FORBIDDEN: [c_long; 12] = [
    libc::SYS_connect,
    libc::SYS_bind,
    libc::SYS_execve,
    libc::SYS_mkdirat,
    libc::SYS_unlinkat,
    libc::SYS_renameat2,
    libc::SYS_linkat,
    libc::SYS_symlinkat,
    libc::SYS_fchmodat,
    libc::SYS_fchownat,
    libc::SYS_utimensat,
    libc::SYS_truncate,
];

fn instruction(code: u32, operand: u32, skipped_unless_equal: u8) -> sock_filter {
    sock_filter { code: code as u16, jt: 0, jf: skipped_unless_equal, k: operand }
}

/// Installs a seccomp filter for this thread and those that it starts. A system without seccomp goes without.
pub(crate) fn confine() {
    // The number of the call is the first field of `seccomp_data`.
    let mut program = vec![instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0)];
    for number in FORBIDDEN {
        program.push(instruction(libc::BPF_JMP | libc::BPF_JEQ, number as u32, 1));
        program.push(instruction(libc::BPF_RET, libc::SECCOMP_RET_KILL_PROCESS, 0));
    }
    program.push(instruction(libc::BPF_RET, libc::SECCOMP_RET_ALLOW, 0));
    let program = sock_fprog { len: program.len() as u16, filter: program.as_mut_ptr() };
    unsafe {
        libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
        libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &program);
    }
}
