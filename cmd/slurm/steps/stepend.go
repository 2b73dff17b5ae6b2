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

// say prints a line of srun's own, unless it is to be quiet.
func (s *stepIO) say(format string, args ...any) {
	if s.c.o.Client.Quiet {
		return
	}
	fmt.Fprintf(s.c.In.Stderr, "srun: "+format+"\n", args...)
}

// id is the step as messages name it.
func (s *stepIO) id() string { return fmt.Sprintf("StepId=%d.%d", s.grant.Job, s.grant.Step) }

// abort ends all tasks at once.
func (s *stepIO) abort() {
	s.aborted()
	s.ending.Store(true)
	s.send(&api.StepInput{Signal: 9, Ends: api.EndsKilled})
}

// aborted says, once, that the step is being ended.
func (s *stepIO) aborted() {
	if !s.abortSaid.Swap(true) {
		s.exits.flush(s.c.In)
		s.say("Job step aborted: Waiting up to %d seconds for job step to finish.", s.abortWait()/time.Second)
	}
}

// endAfterFailure ends the other tasks when one has failed (srun(1), -K): by
// SIGTERM, and after the cluster's KillWait by SIGKILL.
func (s *stepIO) endAfterFailure() {
	s.exits.flush(s.c.In)
	s.say("Terminating %s", s.id())
	s.ending.Store(true)
	if !s.abortSaid.Load() { // else they have had it, and a second one would break into their saving
		s.send(&api.StepInput{Signal: 15, Ends: api.EndsFailure})
	}
	time.AfterFunc(time.Duration(s.grant.KillWait)*time.Second, func() {
		if s.active() {
			s.send(&api.StepInput{Signal: 9})
		}
	})
}

// active tells whether a task of the step may still run.
func (s *stepIO) active() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.over) < int(s.grant.Tasks) && slices.ContainsFunc(s.back.nodes, func(n api.NodeResume) bool { return !n.Done })
}

// taskExited applies --kill-on-bad-exit, --oom-kill-step and --wait, which hold across all components.
func (p *program) taskExited(s *stepIO, x *api.TaskExit) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.status = max(p.status, int(x.Status))
	run := &s.c.o.Step
	// The other processes of an MPI program would wait for one that has failed.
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

// terminate ends the steps that still run, and any that is yet to begin; the caller holds the lock.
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

// exitedWith tells whether an exit code of srun is a task's own, rather than 128 plus a signal.
func (p *program) exitedWith(code int) bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.status == code
}

// endAfterFirst ends what still runs some time after the first task has ended
// (srun(1), -W).
func (s *stepIO) endAfterFirst() {
	s.say("First task exited %ds ago", s.c.o.Step.Wait)
	s.sayTasks()
	s.say("Terminating %s", s.id())
	s.abort()
}

// sayTasks says which tasks run and which have ended.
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

// taskList writes tasks as messages name them: task 3, tasks 0-1,5.
func taskList(tasks []uint32) string {
	word := "task "
	if len(tasks) > 1 {
		word = "tasks "
	}
	return word + strings.Trim(ranks(tasks), "[]")
}

// ranks writes numbers of tasks as a list of hosts is written: 3, [0-1,5].
func ranks(tasks []uint32) string {
	names := make([]string, len(tasks))
	for i, t := range slices.Sorted(slices.Values(tasks)) {
		names[i] = strconv.FormatUint(uint64(t), 10)
	}
	return hostlist.Compress(names)
}

// verbose tells whether -v was given.
func (s *stepIO) verbose() bool { return s.c.o.Client.Verbose > 0 }

// sayLaunch says with -v what is launched where.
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

// cpuCounts writes counts of CPUs with how often each comes: 4(x1),1(x2).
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

// startedOn says with -v when all tasks of a node run.
func (s *stepIO) startedOn(node uint32) {
	if !s.verbose() || int(node) >= len(s.running) {
		return
	}
	s.running[node]++
	if s.running[node] == len(s.grant.Nodes[node].Tasks) {
		s.say("Node %s, %d tasks started", s.grant.Nodes[node].Name, s.running[node])
	}
}

// finish says the last word on a step that was ended by
// a signal.
func (s *stepIO) finish() {
	s.exits.flush(s.c.In)
	if (s.code == 128+15 || s.code == 128+9) && !s.abortSaid.Load() {
		s.say("Force Terminated %s", s.id())
	}
}
