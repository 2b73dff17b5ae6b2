//go:build full

package main

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"
)

// usageMeter reports the memory, CPU time and disk space that the controllers use.
type usageMeter struct {
	start       time.Time
	controllers []meteredController
}

type meteredController struct {
	name     string
	dataDir  string
	process  procfs.Proc
	startCPU float64 // seconds
}

// newUsageMeter starts measuring the controllers of the development cluster in dir.
func newUsageMeter(dir string) (*usageMeter, error) {
	processes, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	m := &usageMeter{start: time.Now()}
	for _, process := range processes {
		args, _ := process.CmdLine() // fails if an unrelated process has exited
		nameAt := slices.Index(args, "--name") + 1
		if nameAt == 0 || args[1] != "ctld" || !strings.Contains(strings.Join(args, " "), dir) {
			continue
		}
		stat, err := process.Stat()
		if err != nil {
			return nil, err
		}
		m.controllers = append(m.controllers, meteredController{
			name:     args[nameAt],
			dataDir:  args[slices.Index(args, "--data")+1],
			process:  process,
			startCPU: stat.CPUTime(),
		})
	}
	return m, nil
}

// print prints each controller's CPU time since the meter was created, its peak memory since it
// started, and the size of its data directory.
func (m *usageMeter) print() error {
	for _, c := range m.controllers {
		stat, err := c.process.Stat()
		if err != nil {
			return err
		}
		status, err := c.process.NewStatus()
		if err != nil {
			return err
		}
		fmt.Printf("controller %s: %.1f s of CPU time in %.0f s, peak resident memory %d MB, data directory %d MB\n",
			c.name, stat.CPUTime()-c.startCPU, time.Since(m.start).Seconds(), status.VmHWM/1e6, directorySize(c.dataDir)/1e6)
	}
	return nil
}

// directorySize returns the total size of the files below dir, in bytes. It skips unreadable
// entries, because a running controller deletes files.
func directorySize(dir string) (size int64) {
	filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			size += info.Size()
		}
		return nil
	})
	return size
}
