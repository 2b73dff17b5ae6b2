package steps

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/internal/hostlist"
)

// infof prints a message from srun to standard error, unless --quiet was given.
func (s *stepIO) say(format string, args ...any) {
	if s.c.o.Client.Quiet {
		return
	}
	fmt.Fprintf(s.c.In.Stderr, "srun: "+format+"\n", args...)
}

// label returns the step's ID as messages show it: StepId=JOB.STEP.
func (s *stepIO) id() string { return fmt.Sprintf("StepId=%d.%d", s.grant.Job, s.grant.Step) }

// abort kills all tasks immediately.
func (s *stepIO) abort() {
	s.aborted()
	s.ending.Store(true)
	s.send(&api.StepInput{Signal: 9, Ends: api.EndsKilled})
}

// reportAbort prints that the step is being aborted, at most once.
func (s *stepIO) aborted() {
	if !s.abortSaid.Swap(true) {
		s.exits.flush(s.c.In)
		s.say("Job step aborted: Waiting up to %d seconds for job step to finish.", s.abortWait()/time.Second)
	}
}

// terminateAfterFailure terminates the remaining tasks after one has failed (-K in srun(1)): with
// SIGTERM, and with SIGKILL after the cluster's KillWait.
func (s *stepIO) endAfterFailure() {
	s.exits.flush(s.c.In)
	s.say("Terminating %s", s.id())
	s.ending.Store(true)
	// After an abort the tasks already got SIGTERM, and a second one could interrupt them while
	// they save their work.
	if !s.abortSaid.Load() {
		s.send(&api.StepInput{Signal: 15, Ends: api.EndsFailure})
	}
	time.AfterFunc(time.Duration(s.grant.KillWait)*time.Second, func() {
		if s.active() {
			s.send(&api.StepInput{Signal: 9})
		}
	})
}

// isActive reports whether any task of the step may still be running.
func (s *stepIO) active() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.over) < int(s.grant.Tasks) && slices.ContainsFunc(s.back.nodes, func(n api.NodeResume) bool { return !n.Done })
}

// taskExited applies --kill-on-bad-exit, --oom-kill-step and --wait, which act across all
// components.
func (p *program) taskExited(s *stepIO, x *api.TaskExit) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status = max(p.status, int(x.Status))
	run := &s.c.o.Step
	// MPI programs are killed by default: their other processes would wait for the failed one.
	kill := run.KillOnBad != "0" && (run.KillOnBad != "" || p.met)
	switch {
	case run.KillOnOOM && x.Signal == outOfMemory:
		p.terminate((*stepIO).abort)
	case kill && (x.Status != 0 || x.Signal != 0):
		p.terminate((*stepIO).endAfterFailure)
	case run.Wait > 0:
		p.countdown.Do(func() {
			time.AfterFunc(time.Duration(run.Wait)*time.Second, func() {
				p.mu.Lock()
				defer p.mu.Unlock()
				p.terminate((*stepIO).endAfterFirst)
			})
		})
	}
}

// terminate calls end for every active step and marks the application as aborted, so that steps
// launched later are aborted too. The caller must hold the lock.
func (p *program) terminate(end func(*stepIO)) {
	if p.aborted {
		return
	}
	p.aborted = true
	p.endChildren()
	for _, s := range p.steps {
		if s.active() && !s.ending.Load() {
			end(s)
		}
	}
}

// exitedWith reports whether code is a task's own exit status rather than 128 plus a signal
// number.
func (p *program) exitedWith(code int) bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status == code
}

// terminateAfterWait kills the tasks that are still running when the --wait time after the first
// task's exit has passed.
func (s *stepIO) endAfterFirst() {
	s.say("First task exited %ds ago", s.c.o.Step.Wait)
	s.sayTasks()
	s.say("Terminating %s", s.id())
	s.abort()
}

// printTaskStates prints which tasks are running and which have exited.
func (s *stepIO) sayTasks() {
	s.mu.Lock()
	var running, exited []uint32
	for rank := range s.grant.Tasks {
		if s.over[rank] {
			exited = append(exited, s.start.Before+rank)
		} else {
			running = append(running, s.start.Before+rank)
		}
	}
	s.mu.Unlock()
	for _, l := range []struct {
		tasks []uint32
		state string
	}{{running, "running"}, {exited, "exited"}} {
		if len(l.tasks) > 0 {
			s.say("%s %s: %s", s.id(), taskList(l.tasks), l.state)
		}
	}
}

// formatTasks formats ranks for a message, as in "task 3" or "tasks 0-1,5".
func taskList(tasks []uint32) string {
	word := "task "
	if len(tasks) > 1 {
		word = "tasks "
	}
	return word + strings.Trim(ranks(tasks), "[]")
}

// formatRanks formats ranks in host list notation, as in "3" or "[0-1,5]".
func ranks(tasks []uint32) string {
	names := make([]string, len(tasks))
	for i, t := range slices.Sorted(slices.Values(tasks)) {
		names[i] = strconv.FormatUint(uint64(t), 10)
	}
	return hostlist.Compress(names)
}

// isVerbose reports whether -v was given.
func (s *stepIO) verbose() bool { return s.c.o.Client.Verbose > 0 }

// printLaunch prints which tasks are launched on which nodes, if -v was given.
func (s *stepIO) sayLaunch() {
	if !s.verbose() {
		return
	}
	g := s.grant
	names := make([]string, len(g.Nodes))
	cpus := make([]uint32, len(g.Nodes))
	for i, n := range g.Nodes {
		names[i] = n.Name
		cpus[i] = n.CPUs
	}
	s.say("jobid %d: nodes(%d):`%s', cpu counts: %s", g.Job, len(g.Nodes), hostlist.Compress(names), cpuCounts(cpus))
	bound := "(null type)"
	if b := s.c.o.Step.CPUBind; b != nil && b.Type() != "" {
		bound = strings.TrimSuffix(b.Type(), ":")
	}
	s.say("CpuBindType=%s", bound)
	for _, n := range g.Nodes {
		s.say("launching %s on host %s, %d tasks: %s", s.id(), n.Name, len(n.Tasks), ranks(n.Tasks))
	}
}

// formatCPUCounts run-length encodes CPU counts, as in "4(x1),1(x2)".
func cpuCounts(counts []uint32) string {
	var parts []string
	for i := 0; i < len(counts); {
		k := i
		for k < len(counts) && counts[k] == counts[i] {
			k++
		}
		parts = append(parts, fmt.Sprintf("%d(x%d)", counts[i], k-i))
		i = k
	}
	return strings.Join(parts, ",")
}

// taskStarted counts a started task and, with -v, prints a message once all tasks of its node have
// started.
func (s *stepIO) startedOn(node uint32) {
	if !s.verbose() || int(node) >= len(s.running) {
		return
	}
	s.running[node]++
	if s.running[node] == len(s.grant.Nodes[node].Tasks) {
		s.say("Node %s, %d tasks started", s.grant.Nodes[node].Name, s.running[node])
	}
}

// reportFinish prints the pending exit messages, and a final message if SIGTERM or SIGKILL ended
// the step.
func (s *stepIO) finish() {
	s.exits.flush(s.c.In)
	if (s.code == 128+15 || s.code == 128+9) && !s.abortSaid.Load() {
		s.say("Force Terminated %s", s.id())
	}
}
