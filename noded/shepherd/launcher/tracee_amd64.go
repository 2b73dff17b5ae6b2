package launcher

import "golang.org/x/sys/unix"

type registers = unix.PtraceRegsAmd64

// syscallInstruction is the machine code for SYSCALL.
var syscallInstruction = []byte{0x0f, 0x05}

func getRegisters(pid int, r *registers) error { return unix.PtraceGetRegsAmd64(pid, r) }
func setRegisters(pid int, r *registers) error { return unix.PtraceSetRegsAmd64(pid, r) }
func programCounter(r *registers) uintptr      { return uintptr(r.Rip) }
func stackPointer(r *registers) uintptr        { return uintptr(r.Rsp) }
func syscallResult(r *registers) uint64        { return r.Rax }

// isNative reports whether the process runs 64-bit code; 32-bit programs use code segment 0x23.
func isNative(r *registers) bool { return r.Cs == 0x33 }

func setSyscall(r *registers, number uint64, args []uint64) {
	r.Rax = number
	r.Orig_rax = ^uint64(0) // -1: no interrupted system call to restart
	for i, reg := range []*uint64{&r.Rdi, &r.Rsi, &r.Rdx, &r.R10} {
		*reg = args[i]
	}
}
