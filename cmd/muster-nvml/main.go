//go:build cgo

// Command muster-nvml queries NVIDIA's management library (NVML) and prints JSON lines
// (gres/topo.NVMLMessage): first the host's GPUs, then their Xid errors as they occur.
//
// noded runs it. It is a separate program because NVML needs cgo. Without it, GPUs and their links
// must be declared in the configuration.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"muster/gres/topo"
)

func main() {
	once := flag.Bool("once", false, "print the GPUs and exit")
	flag.Parse()
	if err := run(nvml.New(), os.Stdout, *once); err != nil {
		fmt.Fprintln(os.Stderr, "muster-nvml:", err)
		os.Exit(1)
	}
}

// run prints the GPUs and then, unless once is set, their errors until a write fails because the
// reader is gone.
func run(lib nvml.Interface, out io.Writer, once bool) error {
	if r := lib.Init(); r != nvml.SUCCESS {
		return fmt.Errorf("initialize NVML (libnvidia-ml.so.1, part of the NVIDIA driver): %v", r)
	}
	defer lib.Shutdown()
	devices, gpus, err := listGPUs(lib, os.DirFS("/proc"))
	if err != nil {
		return err
	}
	enc := json.NewEncoder(out)
	if err := enc.Encode(topo.NVMLMessage{GPUs: gpus}); err != nil || once {
		return err
	}
	return watchErrors(lib, devices, func(e *topo.XIDError) error { return enc.Encode(topo.NVMLMessage{Error: e}) })
}

// watchErrors passes Xid errors to report until report or NVML fails.
func watchErrors(lib nvml.Interface, devices []nvml.Device, report func(*topo.XIDError) error) error {
	set, r := lib.EventSetCreate()
	if r != nvml.SUCCESS {
		return fmt.Errorf("create GPU event set: %v", r)
	}
	defer set.Free()
	for i, d := range devices {
		if r := d.RegisterEvents(nvml.EventTypeXidCriticalError, set); r != nvml.SUCCESS && r != nvml.ERROR_NOT_SUPPORTED {
			return fmt.Errorf("register for Xid errors of GPU %d: %v", i, r)
		}
	}
	const waitTimeoutMS = 5000 // the wait is simply repeated on timeout
	for {
		e, r := set.Wait(waitTimeoutMS)
		switch {
		case r == nvml.ERROR_TIMEOUT:
			continue
		case r != nvml.SUCCESS:
			return fmt.Errorf("wait for GPU errors: %v", r)
		case e.EventType != nvml.EventTypeXidCriticalError:
			continue
		}
		xid := &topo.XIDError{XID: e.EventData}
		if uuid, r := e.Device.GetUUID(); r == nvml.SUCCESS {
			xid.UUID = uuid
		}
		if err := report(xid); err != nil {
			return err
		}
	}
}
