package checks

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"muster/gres/gpumon"
	"muster/noded/telemetry"
)

// The processes of leftoverHost.
const (
	pidOfJob = 100 + iota
	pidOfRoot
	pidInDocker
	pidOfMPS
	pidExiting
	pidHostile
	pidGone
)

// leftoverHost returns a host whose first GPU has 24 GiB, of which the processes and further unlisted MiB are used.
func leftoverHost(t *testing.T, isHeld bool, unlisted uint64, processes []gpumon.Process) *host {
	h := newHost(t)
	for pid, name := range map[int]string{pidOfJob: "job", pidOfRoot: "daemon", pidInDocker: "python", pidOfMPS: mpsServer, pidHostile: "\x1b[2J\") of bob"} {
		uid := map[int]int{pidHostile: 1001}[pid]
		h.write(fmt.Sprintf("proc/%d/status", pid), fmt.Sprintf("Name:\t%s\nUid:\t%[2]d\t%[2]d\t%[2]d\t%[2]d\nVmSize:\t100 kB\n", name, uid))
	}
	h.write(fmt.Sprintf("proc/%d/status", pidExiting), "Name:\tjob\nUid:\t1000\t1000\t1000\t1000\n")
	h.write(fmt.Sprintf("proc/%d/cgroup", pidInDocker), "0::/system.slice/docker-"+strings.Repeat("3f", 32)+".scope\n")
	used := unlisted << 20
	for _, p := range processes {
		used += p.MemoryUsed
	}
	s := &h.snapshot.GPUs[0].Sample
	s.Processes, s.MemoryUsed, s.MemoryTotal = processes, &used, new(uint64(24<<30))
	if isHeld {
		h.cfg.WasHeldSince = func(gpu int, _ time.Time) bool { return gpu == 0 }
	}
	h.cfg.UserName = func(_ context.Context, uid uint32) (string, error) {
		if uid != 0 {
			return "", errors.New("the directory is down")
		}
		return "root", nil
	}
	return h
}

func TestLeftovers_MemoryOfAJobThatHasJustEndedIsNoOutsideUse(t *testing.T) {
	h := leftoverHost(t, false, 20000, nil)
	jobs := telemetry.NewJobMap(t.TempDir(), nil)
	h.cfg.WasHeldSince = jobs.WasHeldSince
	jobs.Set([]telemetry.Assignment{{Job: 1}})
	h.snapshot.GPUsAt = time.Now()
	jobs.Set(nil)
	if got, _ := findLeftovers(t.Context(), &h.cfg, true); len(got) != 0 {
		t.Errorf("a sample from the time of the job: got %v", got)
	}
	h.snapshot.GPUsAt = time.Now().Add(leftoverDelay)
	if got, _ := findLeftovers(t.Context(), &h.cfg, true); len(got) != 1 {
		t.Errorf("a later sample: got %v, want a finding", got)
	}
}

func TestLeftovers(t *testing.T) {
	type list = []gpumon.Process
	computes := func(pid int, mebibytes uint64) gpumon.Process {
		return gpumon.Process{PID: pid, MemoryUsed: mebibytes << 20}
	}
	renders := func(pid int, mebibytes uint64) gpumon.Process {
		return gpumon.Process{PID: pid, MemoryUsed: mebibytes << 20, IsGraphics: true}
	}
	const byRoot, unnamed = `process 101 ("daemon") of root`, "processes that the node cannot name"
	for name, c := range map[string]struct {
		isHeld    bool
		unlisted  uint64
		processes list
		want      string // the evidence; "" for no finding
		atOnce    bool   // it also rejects a job that is about to start
	}{
		"root":                        {processes: list{computes(pidOfRoot, 20000)}, want: byRoot, atOnce: true},
		"container":                   {processes: list{computes(pidOfRoot, 100), computes(pidInDocker, 1024)}, want: `process 102 ("python") of root in container 3f3f3f3f3f3f`, atOnce: true},
		"hostile name, no directory":  {processes: list{computes(pidHostile, 2000)}, want: `process 105 ("\x1b[2J\") of bob") of UID 1001`, atOnce: true},
		"next to a job or its shard":  {isHeld: true, processes: list{computes(pidOfJob, 9000), computes(pidOfRoot, 2000)}, want: byRoot, atOnce: true},
		"renderer":                    {processes: list{renders(pidOfRoot, 8000)}, want: byRoot, atOnce: true},
		"unlisted, next to a desktop": {unlisted: 20000, processes: list{renders(pidOfRoot, 300)}, want: unnamed},
		"other PID namespace":         {processes: list{computes(pidGone, 20000)}, want: unnamed},
		"process without a reading":   {unlisted: 20000, processes: list{computes(pidOfRoot, 0)}, want: byRoot},
		"MPS server for outsiders":    {processes: list{computes(pidOfMPS, 9000)}, want: `process 103 ("nvidia-cuda-mps") of root`, atOnce: true},
		"job whose end hangs":         {processes: list{computes(pidExiting, 20000)}, want: unnamed},

		"desktop":                     {unlisted: 500, processes: list{renders(pidOfRoot, 1500), renders(pidHostile, 900)}},
		"monitoring daemon":           {processes: list{computes(pidOfRoot, 600)}},
		"the driver's reserve":        {unlisted: 3500},
		"idle MPS server":             {processes: list{computes(pidOfMPS, 30)}},
		"MPS server for jobs":         {isHeld: true, unlisted: 9000, processes: list{computes(pidOfMPS, 9000)}},
		"job":                         {isHeld: true, processes: list{computes(pidOfJob, 20000)}},
		"job without a process list":  {isHeld: true, unlisted: 20000},
		"job whose processes end":     {isHeld: true, processes: list{computes(pidExiting, 10000), computes(pidGone, 10000)}},
		"job that may open every GPU": {unlisted: 9000, processes: list{computes(pidOfJob, 9000)}},
	} {
		t.Run(name, func(t *testing.T) {
			h := leftoverHost(t, c.isHeld, c.unlisted, c.processes)
			if got := h.Leftovers(t.Context()); len(got) > 0 != c.atOnce {
				t.Errorf("before a job starts: %v", got)
			}
			s := h.newSource()
			probe := func(p *poll) { probeLeftovers(t.Context(), p, &h.cfg) }
			s.run(h.now, probe)
			h.want()
			s.run(h.now.Add(leftoverDelay), probe)
			if c.want == "" {
				h.want()
				return
			}
			h.want("leftover gpu0 degraded")
			if got := s.last.findings[0].Evidence; got != c.want {
				t.Errorf("the evidence is %s, want %s", got, c.want)
			}
			h.snapshot.GPUs[0] = healthyGPU(0)
			s.run(h.now.Add(2*leftoverDelay), probe)
			h.want()
		})
	}
}
