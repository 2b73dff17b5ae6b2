package launcher

import "golang.org/x/sys/unix"

type registers = unix.PtraceRegsArm64

// ntPrstatus selects the general-purpose register set (elf(5)).
const ntPrstatus = 1

// syscallInstruction is the machine code for SVC #0.
var syscallInstruction = []byte{0x01, 0x00, 0x00, 0xd4}

func getRegisters(pid int, r *registers) error { return unix.PtraceGetRegSetArm64(pid, ntPrstatus, r) }
func setRegisters(pid int, r *registers) error { return unix.PtraceSetRegSetArm64(pid, ntPrstatus, r) }
func programCounter(r *registers) uintptr      { return uintptr(r.Pc) }
func stackPointer(r *registers) uintptr        { return uintptr(r.Sp) }
func syscallResult(r *registers) uint64        { return r.Regs[0] }

// isNative reports whether the process runs 64-bit code; 32-bit programs have bit 4 of PSTATE set.
func isNative(r *registers) bool { return r.Pstate&0x10 == 0 }

func setSyscall(r *registers, number uint64, args []uint64) {
	r.Regs[8] = number
	copy(r.Regs[:], args)
}
