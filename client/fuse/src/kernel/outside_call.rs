//! System calls that wait for the mount itself. A short-lived process makes each of them.
//!
//! Some of these waits ignore SIGKILL. A thread in one would keep the killed daemon from ending,
//! and its supervisor would never start the next daemon, which alone can end the wait.

#![allow(unsafe_code)]

use std::ffi::{CStr, c_int, c_void};
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::ptr;

use libc::{CLOSE_RANGE_UNSHARE, SYS_close_range, syscall};

/// The stack of the process, which makes three system calls.
const STACK_BYTES: usize = 32 << 10;

/// A system call whose result does not matter.
#[derive(Clone, Copy)]
pub(crate) enum OutsideCall<'a> {
    /// Writes a notification to the FUSE device.
    Write(BorrowedFd<'a>, &'a [u8]),
    /// Asks for an extended attribute.
    GetXattr { path: &'a CStr, name: &'a CStr },
}

impl OutsideCall<'_> {
    /// Makes the call and waits for it. Without room for a process, this thread makes the call.
    pub(crate) fn run(self) {
        let mut stack = Box::<[u128]>::new_uninit_slice(STACK_BYTES / size_of::<u128>());
        let top = stack.as_mut_ptr_range().end.cast();
        let flags = libc::CLONE_VM | libc::CLONE_VFORK | libc::CLONE_FILES;
        let (mut all, mut before) = (MaybeUninit::uninit(), MaybeUninit::uninit());
        // SAFETY: this is how posix_spawn(3) works. The kernel suspends this thread until the child
        // has exited, so the child alone uses `self`, the stack and this thread's `errno`. It takes
        // no lock, and runs no signal handler because all signals are blocked.
        unsafe {
            libc::sigfillset(all.as_mut_ptr());
            libc::pthread_sigmask(libc::SIG_SETMASK, all.as_ptr(), before.as_mut_ptr());
            let child = libc::clone(run_child, top, flags, (&raw const self).cast_mut().cast());
            if child > 0 {
                libc::waitpid(child, ptr::null_mut(), libc::__WCLONE);
            } else {
                self.call();
            }
            libc::pthread_sigmask(libc::SIG_SETMASK, before.as_ptr(), ptr::null_mut());
        }
    }

    fn call(self) {
        // SAFETY: the kernel only reads these slices, within their lengths.
        unsafe {
            match self {
                Self::Write(to, bytes) => {
                    libc::write(to.as_raw_fd(), bytes.as_ptr().cast(), bytes.len())
                }
                Self::GetXattr { path, name } => {
                    libc::getxattr(path.as_ptr(), name.as_ptr(), ptr::null_mut(), 0)
                }
            };
        }
    }
}

/// Gives up all descriptors that the call does not need, so that they close with the daemon. Before
/// Linux 5.9 it keeps them.
extern "C" fn run_child(call: *mut c_void) -> c_int {
    // SAFETY: `run` passes its own `self`, and is suspended. The first `close_range` unshares the
    // table, so the daemon keeps all its descriptors.
    unsafe {
        let call = *call.cast::<OutsideCall<'_>>();
        let kept = match call {
            OutsideCall::Write(to, _) => to.as_raw_fd(),
            OutsideCall::GetXattr { .. } => -1,
        };
        if syscall(SYS_close_range, kept + 1, u32::MAX, CLOSE_RANGE_UNSHARE) == 0 && kept > 0 {
            syscall(SYS_close_range, 0, kept - 1, 0);
        }
        call.call();
    }
    0
}
