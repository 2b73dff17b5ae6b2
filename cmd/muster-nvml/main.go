//go:build cgo

// Command muster-nvml is the GPU monitor for NVIDIA GPUs. It queries NVIDIA's management library
// (NVML) and prints the JSON lines that package gpumon defines: first the inventory, then samples
// every second and Xid errors as they occur.
//
// noded runs it. It is a separate program because NVML needs cgo, and can hang or crash when a GPU
// fails.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

const usage = `Usage:
  muster-nvml              print the GPUs' inventory, readings and Xid errors as JSON lines
  muster-nvml --once       print one line with the inventory and readings, and exit
  muster-nvml reset INDEX  reset a GPU with nvidia-smi, with persistence mode off and the systemd
                           units in $MUSTER_RESET_SERVICES stopped; restore both afterwards
`

func main() {
	once := flag.Bool("once", false, "")
	flag.Usage = func() { fmt.Fprint(os.Stderr, usage) }
	flag.Parse()
	var err error
	switch {
	case flag.NArg() == 0:
		m := &monitor{lib: nvml.New(), proc: os.DirFS("/proc"), interval: time.Second, hangTimeout: 30 * time.Second}
		err = m.run(os.Stdout, *once)
	case flag.NArg() == 2 && flag.Arg(0) == "reset":
		err = runReset(flag.Arg(1))
	default:
		err = errors.New("unexpected arguments; see muster-nvml --help")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "muster-nvml:", err)
		os.Exit(1)
	}
}
