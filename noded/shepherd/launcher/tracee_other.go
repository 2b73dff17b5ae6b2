//go:build !amd64 && !arm64

package launcher

// registers is a stub: system call injection is not implemented on this architecture. isNative is
// always false, so limits cannot be set without CAP_SYS_RESOURCE, which is reported on the job's
// stderr.
type registers struct{}

var syscallInstruction []byte

func getRegisters(int, *registers) error      { return nil }
func setRegisters(int, *registers) error      { return nil }
func programCounter(*registers) uintptr       { return 0 }
func stackPointer(*registers) uintptr         { return 0 }
func syscallResult(*registers) uint64         { return 0 }
func isNative(*registers) bool                { return false }
func setSyscall(*registers, uint64, []uint64) {}
