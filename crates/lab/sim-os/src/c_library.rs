//! The functions of the C library that a node calls, in versions that act on the simulated kernel.
//!
//! The linker prefers a program's own functions to those of a shared library, so `std`, tokio and all other crates call these.
//!
//! # Safety
//! Each function has the contract of its manual page. Callers vouch for their pointers, and the `unsafe` blocks rely on that alone.

#![allow(clippy::undocumented_unsafe_blocks, reason = "the module's documentation covers all")]

/// Defines functions of the C library. A simulated thread runs the body, whose error goes to `errno`. Other threads call the real function.
///
/// A variadic function is defined with all the arguments that it may have. Linux passes integers in the same way for both.
macro_rules! intercept {
    ($(fn $name:ident($call:ident $(, $argument:ident: $type:ty)* $(,)?) -> $result:ty $body:block)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($argument: $type),*) -> $result {
            #[allow(unused_variables, reason = "the real function needs all arguments")]
            unsafe fn simulated(
                $call: &mut $crate::call::Call,
                $($argument: $type),*
            ) -> $crate::kernel::Result<$result> $body

            let run = |call: &mut _| unsafe { simulated(call, $($argument),*) };
            $crate::c_library::if_simulated(run).unwrap_or_else(|| unsafe {
                real!($name, unsafe extern "C" fn($($type),*) -> $result)($($argument),*)
            })
        }
    )*};
}

/// The function of the real C library with this name and type.
macro_rules! real {
    ($name:ident, $type:ty) => {{
        static FOUND: std::sync::atomic::AtomicUsize = std::sync::atomic::AtomicUsize::new(0);
        let name = concat!(stringify!($name), "\0");
        std::mem::transmute::<usize, $type>($crate::c_library::find_real(name, &FOUND))
    }};
}

mod allocations;
mod confinement;
mod descriptors;
mod directories;
mod files;
mod sockets;
mod system;
mod threads;

pub use allocations::CountingAllocator;
pub(crate) use confinement::confine;
pub use threads::bind_to_core;

use crate::call::Call;
use crate::kernel::Result;
use std::ffi::{CStr, c_char, c_int, c_long, c_void};
use std::sync::atomic::{AtomicUsize, Ordering};

/// What a function returns when it sets `errno`.
trait Returned {
    const FAILURE: Self;
}

impl Returned for c_int {
    const FAILURE: Self = -1;
}

impl Returned for c_long {
    const FAILURE: Self = -1;
}

impl Returned for isize {
    const FAILURE: Self = -1;
}

impl<T> Returned for *mut T {
    const FAILURE: Self = std::ptr::null_mut();
}

/// Runs a call if this thread is simulated.
fn if_simulated<T: Returned>(run: impl FnOnce(&mut Call) -> Result<T>) -> Option<T> {
    let mut call = Call::try_begin()?;
    // Real calls during this one may change it, but some callers rely on it after a success.
    let errno = unsafe { libc::__errno_location() };
    let before = unsafe { *errno };
    let result = run(&mut call);
    drop(call);
    unsafe { *errno = result.as_ref().err().copied().unwrap_or(before) };
    Some(result.unwrap_or(T::FAILURE))
}

/// `name` ends with a zero byte. `found` saves the search next time; a lock would call this again.
fn find_real(name: &str, found: &AtomicUsize) -> usize {
    if found.load(Ordering::Relaxed) == 0 {
        let function = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr().cast()) };
        assert!(!function.is_null(), "the C library lacks {name}");
        found.store(function as usize, Ordering::Relaxed);
    }
    found.load(Ordering::Relaxed)
}

unsafe fn text<'a>(pointer: *const c_char) -> &'a [u8] {
    unsafe { CStr::from_ptr(pointer) }.to_bytes()
}

unsafe fn bytes<'a>(pointer: *const c_void, length: usize) -> &'a [u8] {
    if length == 0 { &[] } else { unsafe { std::slice::from_raw_parts(pointer.cast(), length) } }
}

/// The bytes may be uninitialized, so they are only written.
unsafe fn buffer<'a>(pointer: *mut c_void, length: usize) -> &'a mut [u8] {
    if length == 0 {
        return &mut [];
    }
    unsafe { std::slice::from_raw_parts_mut(pointer.cast(), length) }
}
