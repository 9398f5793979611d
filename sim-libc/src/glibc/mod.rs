//! The functions that take the place of glibc's. Each has the contract of its manual page.

#![allow(unsafe_code, reason = "these are C functions, which take raw pointers")]

mod probe;

use std::ffi::{CStr, CString, c_char, c_int, c_long, c_uint, c_void};
use std::io::ErrorKind;
use std::net::IpAddr;
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
use std::{mem, ptr, slice};

use libc::{addrinfo, clockid_t, timespec};

pub(crate) use self::probe::check;
use crate::{CURRENT, System};

/// Returns the answer of this thread's system, if it has one. Whatever that calls meanwhile is real.
fn ask<T>(question: impl FnOnce(&dyn System) -> Option<T>) -> Option<T> {
    let system = CURRENT.take()?;
    let answer = question(&**system);
    CURRENT.set(Some(system));
    answer
}

/// Evaluates to glibc's function of this name, which must have this type.
macro_rules! original {
    ($name:literal as $type:ty) => {{
        // A lock would wait through `syscall`, and so through this macro.
        static ADDRESS: AtomicPtr<c_void> = AtomicPtr::new(ptr::null_mut());
        if ADDRESS.load(Relaxed).is_null() {
            // SAFETY: The name is a C string.
            let found = unsafe { libc::dlsym(libc::RTLD_NEXT, $name.as_ptr()) };
            assert!(!found.is_null(), "glibc lacks {:?}", $name);
            ADDRESS.store(found, Relaxed);
        }
        // SAFETY: It is the address of a function, and each use of this macro states the type from glibc's header.
        unsafe { mem::transmute::<*mut c_void, $type>(ADDRESS.load(Relaxed)) }
    }};
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    let simulated = ask(|system| match clock {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => system.wall_time(),
        libc::CLOCK_MONOTONIC
        | libc::CLOCK_MONOTONIC_COARSE
        | libc::CLOCK_MONOTONIC_RAW
        | libc::CLOCK_BOOTTIME => system.monotonic_time(),
        _ => None,
    });
    let Some(simulated) = simulated else {
        let real =
            original!(c"clock_gettime" as unsafe extern "C" fn(clockid_t, *mut timespec) -> c_int);
        // SAFETY: These are the caller's arguments.
        return unsafe { real(clock, time) };
    };
    // SAFETY: The caller passes a pointer that is valid for writes.
    unsafe {
        (*time).tv_sec = simulated.as_secs() as i64;
        (*time).tv_nsec = simulated.subsec_nanos().into();
    }
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, len: usize, flags: c_uint) -> isize {
    let (buffer, len) = (buffer.expose_provenance() as c_long, len as c_long);
    // SAFETY: The system call has the same contract as this function.
    unsafe { syscall(libc::SYS_getrandom, buffer, len, flags.into(), 0, 0, 0) as isize }
}

/// Older versions of the crate `getrandom` make their call through this. Like glibc, it passes on six arguments
/// however many the caller has set, and the kernel ignores the rest.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    first: c_long,
    second: c_long,
    third: c_long,
    fourth: c_long,
    fifth: c_long,
    sixth: c_long,
) -> c_long {
    // A call for no bytes only tests whether the kernel has the call, and its pointer may be null.
    if number == libc::SYS_getrandom && first != 0 && second > 0 {
        let buffer = ptr::with_exposed_provenance_mut::<u8>(first as usize);
        let len = second as usize;
        let filled = ask(|system| {
            // SAFETY: The caller lends this many bytes for writing, and they are initialised first.
            let bytes = unsafe {
                buffer.write_bytes(0, len);
                slice::from_raw_parts_mut(buffer, len)
            };
            system.fill(bytes).then_some(second)
        });
        if let Some(filled) = filled {
            return filled;
        }
    }
    let real = original!(c"syscall" as unsafe extern "C" fn(c_long, ...) -> c_long);
    // SAFETY: These are the caller's arguments.
    unsafe { real(number, first, second, third, fourth, fifth, sixth) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getaddrinfo(
    name: *const c_char,
    service: *const c_char,
    hints: *const addrinfo,
    result: *mut *mut addrinfo,
) -> c_int {
    type GetAddrInfo = unsafe extern "C" fn(
        *const c_char,
        *const c_char,
        *const addrinfo,
        *mut *mut addrinfo,
    ) -> c_int;
    let real = original!(c"getaddrinfo" as GetAddrInfo);
    let simulated = ask(|system| {
        // SAFETY: A name that is not null is a C string.
        let name = (!name.is_null()).then(|| unsafe { CStr::from_ptr(name) })?;
        let name = name.to_string_lossy();
        let is_address = name.parse::<IpAddr>().is_ok();
        if is_address {
            None
        } else {
            system.resolve(&name)
        }
    });
    let ip = match simulated {
        // SAFETY: These are the caller's arguments.
        None => return unsafe { real(name, service, hints, result) },
        Some(Err(error)) if error.kind() == ErrorKind::TimedOut => return libc::EAI_AGAIN,
        Some(Err(_)) => return libc::EAI_NONAME,
        Some(Ok(ip)) => CString::new(ip.to_string()).expect("an address has no NUL"),
    };
    // glibc builds the result from the address, so that its own `freeaddrinfo` can release it.
    // SAFETY: Hints that are not null are valid, and all zeros stand for no hints.
    let mut numeric = unsafe { hints.as_ref().copied().unwrap_or(mem::zeroed()) };
    // With `AI_ADDRCONFIG`, the result would depend on the interfaces of the real machine.
    numeric.ai_flags = (numeric.ai_flags & !libc::AI_ADDRCONFIG) | libc::AI_NUMERICHOST;
    // SAFETY: The address and the hints outlive the call, and the other arguments are the caller's.
    unsafe { real(ip.as_ptr(), service, &raw const numeric, result) }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn socket(domain: c_int, kind: c_int, protocol: c_int) -> c_int {
    if ask(|system| Some(system.allows_socket())) == Some(false) {
        // SAFETY: It points to this thread's `errno`.
        unsafe { *libc::__errno_location() = libc::EACCES };
        return -1;
    }
    let real = original!(c"socket" as unsafe extern "C" fn(c_int, c_int, c_int) -> c_int);
    // SAFETY: It takes no pointer.
    unsafe { real(domain, kind, protocol) }
}

/// Returns `true` if a search at run time finds our `getrandom`. That is how newer versions of the crate of that
/// name call it, and a linker need not export it.
fn exports_getrandom() -> bool {
    // SAFETY: The name is a C string.
    let found = unsafe { libc::dlsym(libc::RTLD_DEFAULT, c"getrandom".as_ptr()) };
    found == getrandom as *mut c_void
}
