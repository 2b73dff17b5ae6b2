package procs

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// IsStopped reports whether a signal has stopped the process.
func IsStopped(pid int) bool { return readStatus(pid).isStopped() }

// Name returns the name of the process (proc_pid_comm(5)), or "" if it has exited.
func Name(pid int) string { return readStatus(pid).field("Name") }

// Catches reports whether the process has a handler for sig.
func Catches(pid int, sig unix.Signal) bool { return readStatus(pid).signals("SigCgt").Has(sig) }

// SignalSet is a set of signals, with signal n in bit n-1.
type SignalSet uint64

// Has reports whether sig is in the set.
func (s SignalSet) Has(sig unix.Signal) bool { return s&(1<<(sig-1)) != 0 }

// Wait is what the main thread of a process sleeps for.
type Wait uint8

// The kinds of Wait.
const (
	WaitOther   Wait = iota // also if it is running, or the kernel does not tell
	WaitChild               // wait(2)
	WaitPoll                // poll(2) or select(2)
	WaitSignal              // sigwait(3)
	WaitReader              // write(2) to a full pipe
	WaitHandler             // sigsuspend(2), as in the wait command of dash
)

// Details describes how a process would take a signal.
type Details struct {
	PID, Parent int
	UID         uint32 // the real one
	Name        string // proc_pid_comm(5), which for a script is the script's name
	Executable  string // without its directory; "" if it cannot be read
	IsFork      bool   // it has not called execve(2)
	IsStopped   bool
	Caught      SignalSet
	Ignored     SignalSet
	Blocked     SignalSet // by the main thread
	Wait        Wait

	IsSingleThreaded bool
}

// Inspect describes those of the processes that are alive. It never reads their memory, which could block.
func Inspect(pids []int) []Details {
	var list []Details
	for _, pid := range pids {
		stat, isAlive := readStat(pid)
		s := readStatus(pid)
		realUID, _, _ := strings.Cut(s.field("Uid"), "\t")
		uid, err := strconv.ParseUint(realUID, 10, 32)
		if !isAlive || err != nil {
			continue
		}
		d := Details{PID: pid, Parent: stat.ppid, UID: uint32(uid), Name: s.field("Name"), IsFork: stat.isFork, IsStopped: s.isStopped(),
			Caught: s.signals("SigCgt"), Ignored: s.signals("SigIgn"), Blocked: s.signals("SigBlk"), Wait: readWait(pid),
			IsSingleThreaded: s.field("Threads") == "1"}
		if path, err := readPrivate(pid, "exe", os.Readlink); err == nil {
			d.Executable = filepath.Base(strings.TrimSuffix(path, " (deleted)"))
		}
		list = append(list, d)
	}
	return list
}

// HasFailed reports whether a process has exited with a status other than 0, and its parent has not yet noticed.
func HasFailed(pid int) bool {
	const exitCodeField = 52 - 3 // proc_pid_stat(5) counts from 1, and the first two precede the parenthesis
	stat, _ := readPrivate(pid, "stat", os.ReadFile)
	f := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	return len(f) > exitCodeField && f[0] == "Z" && f[exitCodeField] != "0"
}

// readWait classifies the kernel function in which a process sleeps (proc_pid_wchan(5)).
func readWait(pid int) Wait {
	text, _ := readPrivate(pid, "wchan", os.ReadFile) // an error means WaitOther
	// Compilers add suffixes such as ".constprop.0", and inline some of these functions into others.
	switch name, _, _ := strings.Cut(string(text), "."); name {
	case "do_wait":
		return WaitChild
	case "poll_schedule_timeout", "do_poll", "do_sys_poll", "do_select":
		return WaitPoll
	case "do_sigtimedwait":
		return WaitSignal
	case "sigsuspend":
		return WaitHandler
	case "pipe_write", "anon_pipe_write":
		return WaitReader
	}
	return WaitOther
}

// status is the text of /proc/PID/status (proc_pid_status(5)). It is empty if the process has exited.
type status string

func readStatus(pid int) status {
	text, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/status")
	return status(text)
}

func (s status) field(name string) string {
	_, rest, _ := strings.Cut("\n"+string(s), "\n"+name+":\t")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

func (s status) isStopped() bool { return strings.HasPrefix(s.field("State"), "T") }

func (s status) signals(field string) SignalSet {
	mask, _ := strconv.ParseUint(s.field(field), 16, 64) // a process that has exited has none
	return SignalSet(mask)
}
