// Command muster-shepherd is the parent of every job process of a node. The
// node daemon starts it and finds it again after a restart.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"

	"muster/internal/heapfloor"
	"muster/internal/timerslack"
	"muster/noded/pmi"
	"muster/noded/shepherd"
)

// heapFloor is the memory that the shepherd may use before it collects garbage.
const heapFloor = 16 << 20

// The first thread launches nothing: a process goes by it, and a launching thread visits the
// control groups of jobs.
func init() { runtime.LockOSThread() }

func main() {
	if len(os.Args) > 1 && os.Args[1] == shepherd.BecomeWord {
		os.Exit(shepherd.Become(os.Args[2:]))
	}
	if len(os.Args) > 1 && os.Args[1] == shepherd.SuperviseWord {
		os.Exit(shepherd.Supervisor(os.Args[2:]))
	}
	if len(os.Args) > 1 && os.Args[1] == shepherd.AsUserWord {
		os.Exit(shepherd.AsUser(os.Args[2:]))
	}
	if len(os.Args) > 1 && os.Args[1] == pmi.HostWord {
		if err := pmi.Host(); err != nil {
			fmt.Fprintln(os.Stderr, "muster-shepherd: the processes of an MPI program are not served any more:", err)
			os.Exit(1)
		}
		return
	}
	if err := timerslack.Exec(timerslack.Daemon); err != nil {
		fmt.Fprintln(os.Stderr, "muster-shepherd: goes on with the kernel's timers:", err)
	}
	heapfloor.Set(heapFloor, heapFloor)
	err := shepherd.Main(os.Args[1:])
	if errors.Is(err, flag.ErrHelp) {
		return
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "muster-shepherd:", err)
		os.Exit(1)
	}
}
