// Package daemons finds the daemon processes of a running cluster and reads their CPU and memory
// usage. The benchmark and load tools use it to report the cost per job.
package daemons

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Daemon is a daemon process. Name identifies the kind of daemon, so several processes may share
// it.
type Daemon struct {
	Name string
	PID  int
}

// Parse parses a comma-separated list of name:pid pairs, such as "slurmctld:123,slurmd:124".
func Parse(list string) ([]Daemon, error) {
	var out []Daemon
	for item := range strings.SplitSeq(list, ",") {
		if item == "" {
			continue
		}
		name, number, _ := strings.Cut(item, ":")
		pid, err := strconv.Atoi(number)
		if err != nil {
			return nil, fmt.Errorf("daemon %q: want name:pid", item)
		}
		out = append(out, Daemon{name, pid})
	}
	return out, nil
}

// Find returns the running daemons of Muster or Slurm whose executable is in binDir.
func Find(binDir string) []Daemon {
	var list []Daemon
	dirs, _ := filepath.Glob("/proc/[0-9]*") // the pattern is well-formed
	for _, dir := range dirs {
		exe, err := os.Readlink(dir + "/exe")
		if err != nil || filepath.Dir(exe) != binDir {
			continue
		}
		line, err := os.ReadFile(dir + "/cmdline")
		args := strings.Split(string(line), "\x00")
		if err != nil || len(args) < 2 {
			continue
		}
		pid, _ := strconv.Atoi(filepath.Base(dir))
		switch name := filepath.Base(exe); {
		case name == "muster-shepherd":
			list = append(list, Daemon{"shepherd", pid})
		case name == "musterd" && slices.Contains(args, "--login"):
			list = append(list, Daemon{"login agent", pid})
		case name == "musterd":
			list = append(list, Daemon{args[1], pid})
		case name == "slurmctld":
			list = append(list, Daemon{"ctld", pid})
		case name == "slurmd" || name == "slurmstepd":
			list = append(list, Daemon{name, pid})
		}
	}
	return list
}

// CPUTime returns the user plus system CPU time of the process, or 0 if it has exited. Unlike the
// times in /proc, it is not rounded to clock ticks.
func (d Daemon) CPUTime() time.Duration {
	const schedulerClock = 2 // CPUCLOCK_SCHED; the ID is that of clock_getcpuclockid(3)
	var t unix.Timespec
	if unix.ClockGettime(int32(^d.PID<<3|schedulerClock), &t) != nil {
		return 0
	}
	return time.Duration(t.Nano())
}

// ChildrenCPUTime returns the CPU time of the children that the process has waited for, or 0 if it has exited.
func (d Daemon) ChildrenCPUTime() time.Duration {
	const tick = 10 * time.Millisecond
	text, err := os.ReadFile("/proc/" + strconv.Itoa(d.PID) + "/stat")
	if err != nil {
		return 0
	}
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:])) // they begin with field 3 of proc_pid_stat(5)
	user, _ := strconv.Atoi(fields[16-3])
	system, _ := strconv.Atoi(fields[17-3])
	return time.Duration(user+system) * tick
}

// ResidentMB returns the resident set size of the process in MiB, or 0 if it has exited.
func (d Daemon) ResidentMB() int {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(d.PID) + "/statm")
	if err != nil {
		return 0
	}
	pages, _ := strconv.Atoi(strings.Fields(string(text))[1]) // proc(5): field 2 is the resident page count
	return pages * os.Getpagesize() >> 20
}

// ResetPeak makes PeakMB forget the past.
func (d Daemon) ResetPeak() error {
	const resetPeakRSS = "5" // proc_pid_clear_refs(5)
	return os.WriteFile("/proc/"+strconv.Itoa(d.PID)+"/clear_refs", []byte(resetPeakRSS), 0)
}

// PeakMB returns the largest resident set size of the process in MiB, since its start or ResetPeak.
func (d Daemon) PeakMB() (float64, error) {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(d.PID) + "/status")
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(text), "VmHWM:")
	var kB float64
	if _, err := fmt.Sscan(rest, &kB); err != nil {
		return 0, fmt.Errorf("read the peak memory of process %d: %w", d.PID, err)
	}
	return kB / 1024, nil
}
