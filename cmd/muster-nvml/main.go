//go:build cgo

// Command muster-nvml is the GPU monitor for NVIDIA GPUs. It queries NVIDIA's management library
// (NVML) and prints the JSON lines that package gpumon defines: first the inventory, then samples
// periodically and Xid errors as they occur.
//
// noded runs it. It is a separate program because NVML needs cgo, and can hang or crash when a GPU
// fails.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"muster/gres/gpumon"
)

const usage = `Usage:
  muster-nvml              print the GPUs' inventory, readings and Xid errors as JSON lines
  muster-nvml --once       print one line with the inventory and readings, and exit
  muster-nvml probe        initialize NVML and CUDA, print one line with the inventory or the error, and exit
  muster-nvml reset INDEX  reset a GPU with nvidia-smi, with persistence mode off and the systemd
                           units in $MUSTER_RESET_SERVICES stopped; restore both afterwards

Options:
  --hang-timeout TIME  how long a query may block before its GPU takes no new jobs (default 30s)

$MUSTER_SAMPLE_INTERVAL_MS is the time between samples, from 250 to 5000 (default 1000). noded
sets it from [health.checks] sample_interval.
`

func main() {
	once := flag.Bool("once", false, "")
	hangTimeout := flag.Duration("hang-timeout", 30*time.Second, "")
	flag.Usage = func() { fmt.Fprint(os.Stderr, usage) }
	flag.Parse()
	interval, err := gpumon.ParseInterval(os.Getenv(gpumon.IntervalVariable))
	switch {
	case err != nil:
	case *hangTimeout < interval:
		err = fmt.Errorf("--hang-timeout %v: want at least the interval, %v", *hangTimeout, interval)
	case flag.NArg() == 0:
		m := &monitor{lib: nvml.New(), proc: os.DirFS("/proc"), interval: interval, hangTimeout: *hangTimeout}
		err = m.run(os.Stdout, *once)
	case flag.NArg() == 1 && flag.Arg(0) == "probe":
		p := probe(nvml.New(), os.DirFS("/proc"))
		err = errors.Join(json.NewEncoder(os.Stdout).Encode(p), p.Err())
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
