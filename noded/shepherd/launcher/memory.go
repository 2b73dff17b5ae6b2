package launcher

import (
	"encoding/binary"
	"fmt"

	"golang.org/x/sys/unix"

	"muster/internal/strerror"
	"muster/noded/shepherd"
)

// NUMA memory policies from linux/mempolicy.h.
const (
	mpolPreferred = 1
	mpolBind      = 2
)

// bindMemory sets the NUMA memory policy of a stopped child. Only the process itself can do that,
// so the system call is injected. On failure it returns a message for the job's stderr.
func bindMemory(m shepherd.MemoryPolicy, pid int) string {
	if m.Nodes == 0 {
		return ""
	}
	p, err := newTracee(pid)
	if err == nil {
		defer p.restore()
		mode := uint64(mpolBind)
		if m.Prefer {
			mode = mpolPreferred
		}
		_, err = unix.PtracePokeData(pid, p.scratchAddr, binary.NativeEndian.AppendUint64(nil, m.Nodes))
		if err == nil {
			err = p.call(unix.SYS_SET_MEMPOLICY, mode, uint64(p.scratchAddr), 65, 0) // maxnode is the number of bits plus one
		}
	}
	if err != nil {
		return fmt.Sprintf("slurmstepd: error: binding to the memory of NUMA nodes 0x%X: %s\n", m.Nodes, strerror.Text(err))
	}
	return ""
}
