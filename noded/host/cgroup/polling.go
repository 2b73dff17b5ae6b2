package cgroup

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// IsPolled reports whether the host lacks the memory controller. The group's memory is then that
// of its processes, and only Job.KillForMemory enforces a limit.
func (g *Group) IsPolled() bool { return g.lacksMemory || g.job != nil && g.job.lacksMemory }

// IsOverLimit reports whether the processes of a polled job use more than limitMB, where 0 means no
// limit. Their use is costly to measure, so that is done only if the plain RSS sum is over the limit.
func (j *Job) IsOverLimit(limitMB uint64) bool {
	if !j.IsPolled() || limitMB == 0 {
		return false
	}
	pids, _ := j.PIDs() // on error the usage reads as 0
	var sumKB uint64
	for _, pid := range pids {
		sumKB += residentKB(pid)
	}
	return sumKB > limitMB<<10 && ProcessMemory(pids).UsedKB > limitMB<<10
}

// KillForMemory is like Kill, but also counts an OOM kill for each step that has processes.
func (j *Job) KillForMemory(ctx context.Context) error {
	for _, name := range j.LiveSteps() {
		j.killedForMemory.Store(j.step(name).name, true)
	}
	return j.Kill(ctx)
}

// ProcessMemory reads the memory of processes without the memory controller. It misses files in tmpfs that none of them maps.
func ProcessMemory[PID int | uint32](pids []PID) (m Memory) {
	for _, pid := range pids {
		m.UsedKB += usedKB(int(pid))
	}
	return m
}

// usedKB returns a process's proportional set size (proc_pid_smaps(5)) without the page cache, which Linux lists
// since 5.3. It falls back to the RSS.
func usedKB(pid int) uint64 {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/smaps_rollup")
	if err != nil {
		return residentKB(pid)
	}
	field := func(name string) (kb uint64) {
		_, rest, _ := strings.Cut(string(text), "\n"+name+":")
		fmt.Sscan(rest, &kb)
		return kb
	}
	return field("Pss") - field("Pss_File")
}

// residentKB returns a process's RSS (proc_pid_statm(5)), which is 0 if the process has exited.
func residentKB(pid int) uint64 {
	var size, resident uint64
	fmt.Sscan(string(readControlFile("/proc/"+strconv.Itoa(pid)+"/statm")), &size, &resident)
	return resident * uint64(os.Getpagesize()) / 1024
}
