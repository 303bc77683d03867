// SPDX-License-Identifier: GPL-2.0-only
/*
 * User-mode Linux 6.1 has a buffer of a fixed size for the extended registers of its processes. The
 * host takes these only as a whole, so on a processor with AMX the guest cannot start a process.
 * This ptrace(2) keeps the registers that the guest does not know. start-uml.sh preloads it.
 */
#include <elf.h>
#include <linux/ptrace.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

long ptrace(int request, pid_t pid, void *address, void *data)
{
	static char state[16 << 10]; /* this version has one processor, and small stacks */
	struct iovec whole = { state, sizeof(state) }, *part = data;
	long word;

	if (request >= PTRACE_PEEKTEXT && request <= PTRACE_PEEKUSR)
		return syscall(SYS_ptrace, (long)request, (long)pid, address, &word) ?: word;
	if (request == PTRACE_SETREGSET && (long)address == NT_X86_XSTATE &&
	    !syscall(SYS_ptrace, (long)PTRACE_GETREGSET, (long)pid, address, &whole) &&
	    part->iov_len < whole.iov_len) {
		memcpy(state, part->iov_base, part->iov_len);
		data = &whole;
	}
	return syscall(SYS_ptrace, (long)request, (long)pid, address, data);
}
