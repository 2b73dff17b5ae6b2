package command

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api/pb"
)

const (
	// maxProcesses bounds the processes that are described. Suspects and tasks come first.
	maxProcesses = 256
	// maxCommandBytes bounds the command line of a process.
	maxCommandBytes = 200
	// detailTimeout bounds the reading of command lines and kernel stacks, which can block on a lock
	// that a stuck process holds.
	detailTimeout = time.Second
)

// taskID identifies the task whose main process has a given PID.
type taskID struct {
	Step string
	Rank uint32
}

// processState is the state of one process.
type processState struct {
	PID    int
	parent int
	state  string  // as in proc_pid_stat(5), such as "S"
	task   *taskID // the task that it belongs to; nil for the script's own processes
	name   string
}

// isSuspect reports whether the process is stopped or in uninterruptible sleep.
func (p *processState) isSuspect() bool { return p.state == "T" || p.state == "t" || p.state == "D" }

// listProcesses returns the state of the given processes, with suspects first and then by rank. tasks holds
// the tasks by the PID of their main process.
func listProcesses(pids []int, tasks map[int]taskID) []processState {
	byPID := map[int]processState{}
	for _, pid := range pids {
		if p, ok := readProcess(pid); ok {
			byPID[pid] = p
		}
	}
	var list []processState
	for _, p := range byPID {
		// The bound guards against a cycle, which reused PIDs can produce.
		for pid, depth := p.PID, 0; pid != 0 && p.task == nil && depth < 64; depth++ {
			if task, ok := tasks[pid]; ok {
				p.task = &task
			}
			pid = byPID[pid].parent
		}
		list = append(list, p)
	}
	slices.SortFunc(list, func(a, b processState) int {
		return cmp.Or(cmp.Compare(a.order(), b.order()), cmp.Compare(a.PID, b.PID))
	})
	return list[:min(len(list), maxProcesses)]
}

// order returns the key by which listProcesses sorts.
func (p *processState) order() int64 {
	key := int64(1 << 32)
	if p.task != nil {
		key = int64(p.task.Rank)
	}
	if !p.isSuspect() {
		key += 1 << 33
	}
	return key
}

// readProcess parses /proc/PID/stat. It returns false if the process has exited.
func readProcess(pid int) (processState, bool) {
	stat := readProcFile(pid, "stat")
	start := strings.IndexByte(stat, '(')
	end := strings.LastIndexByte(stat, ')')
	fields := strings.Fields(stat[end+1:])
	if start < 0 || end < start || len(fields) < 2 {
		return processState{}, false
	}
	parent, _ := strconv.Atoi(fields[1]) // 0 ends the search for a task
	return processState{PID: pid, parent: parent, state: fields[0], name: stat[start+1 : end]}, true
}

// readProcFile returns the beginning of a file in /proc/PID, or "" if it cannot be read.
func readProcFile(pid int, name string) string {
	f, err := os.Open(fmt.Sprintf("/proc/%d/%s", pid, name))
	if err != nil {
		return ""
	}
	defer f.Close()
	buf := make([]byte, 4096)
	n, _ := f.Read(buf)
	return string(buf[:n])
}

// hasProcessNamed reports whether a process of list has the given name (proc_pid_comm(5)).
func hasProcessNamed(list []processState, name string) bool {
	return slices.ContainsFunc(list, func(p processState) bool { return p.name == name })
}

// hasBlockedProcess reports whether a process of list is in uninterruptible sleep.
func hasBlockedProcess(list []processState) bool {
	return slices.ContainsFunc(list, func(p processState) bool { return p.state == "D" })
}

// suspectProcesses returns the processes of list that are stopped or in uninterruptible sleep.
func suspectProcesses(list []processState) []*pb.SuspectProcess {
	var suspects []*pb.SuspectProcess
	for _, p := range list {
		if !p.isSuspect() {
			continue
		}
		s := &pb.SuspectProcess{Pid: uint32(p.PID), Stopped: p.state != "D"}
		if p.task != nil {
			s.HasRank = true
			s.Rank = p.task.Rank
		}
		suspects = append(suspects, s)
	}
	return suspects
}

// addProcesses adds the state of each process, with its kernel stack if that is readable.
func (s *stackSet) addProcesses(ctx context.Context, list []processState) {
	ctx, cancel := context.WithTimeout(ctx, detailTimeout)
	defer cancel()
	for _, p := range list {
		task := ""
		if p.task != nil {
			task = fmt.Sprintf(" (step %s, rank %d)", p.task.Step, p.task.Rank)
		}
		d := readDetails(ctx, p.PID)
		command := strings.Join(strings.Fields(strings.ReplaceAll(cmp.Or(d.command, p.name), "\x00", " ")), " ")
		s.add(fmt.Sprintf("Process %d%s, state %s, wchan %s: %.*s\n%s", p.PID, task, p.state, cmp.Or(d.wchan, "-"), maxCommandBytes, command, d.stack), &p)
	}
}

type details struct{ wchan, stack, command string }

// readDetails returns the details of a process, or none if ctx is canceled first.
func readDetails(ctx context.Context, pid int) details {
	if ctx.Err() != nil {
		return details{}
	}
	done := make(chan details, 1)
	go func() { // ends when the process releases its locks or exits
		done <- details{wchan: readProcFile(pid, "wchan"), stack: readProcFile(pid, "stack"), command: readProcFile(pid, "cmdline")}
	}()
	select {
	case d := <-done:
		return d
	case <-ctx.Done():
		return details{}
	}
}
