package procs

import (
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// IsStopped reports whether a signal has stopped the process.
func IsStopped(pid int) bool { return strings.HasPrefix(statusField(pid, "State"), "T") }

// Name returns the name of the process (proc_pid_comm(5)), or "" if it has exited.
func Name(pid int) string { return statusField(pid, "Name") }

// Catches reports whether the process has a handler for sig.
func Catches(pid int, sig unix.Signal) bool { return maskHas(pid, "SigCgt", sig) }

// Ignores reports whether sig has no effect on the process.
func Ignores(pid int, sig unix.Signal) bool {
	return maskHas(pid, "SigIgn", sig) && !maskHas(pid, "SigBlk", sig)
}

func maskHas(pid int, field string, sig unix.Signal) bool {
	mask, err := strconv.ParseUint(statusField(pid, field), 16, 64)
	return err == nil && mask&(1<<(sig-1)) != 0
}

// statusField returns a field of /proc/PID/status (proc_pid_status(5)), or "" if the process has
// exited.
func statusField(pid int, name string) string {
	status, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/status")
	if err != nil {
		return ""
	}
	_, rest, _ := strings.Cut("\n"+string(status), "\n"+name+":\t")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}
