package state

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"muster/accounting"
	"muster/conf/settings"
	"muster/internal/bitset"
	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
)

// generator draws random commands that are mostly valid for the current state.
type generator struct {
	*rapid.T
	endedTogether []*job.Job // records of array tasks that ended before they had their own IDs

	h     *harness
	boots int
	ends  map[[2]uint64]int // number of outbox records per job and attempt
	seen  uint64            // next outbox number to check
}

// TestRandomCommands applies random commands and checks after each that no resource is allocated
// twice and no end is recorded twice. It then checks that replaying the log, with restores in
// between, yields the same state.
func TestRandomCommands(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		g := &generator{T: rt, h: newHarness(rt), ends: map[[2]uint64]int{}, seen: 1}
		g.h.auditText = []string{"", "audited request"}[g.pick("asked", 2)]
		for range rapid.IntRange(1, 40).Draw(rt, "steps") {
			c := g.command()
			env := NewEnvelope(c, g.h.actor, RequestID{})
			if rapid.IntRange(0, 3).Draw(rt, "by a client") == 0 {
				env.RequestID = RequestID{byte(rapid.IntRange(1, 9).Draw(rt, "request"))}
			}
			res := g.h.apply(env)[0]
			if strings.Contains(res.Text, "internal error") {
				rt.Fatalf("%T %+v: %s", c, c, res.Text)
			}
			checkInvariants(rt, g.h.m.Snapshot())
			g.checkEnds()
		}
		g.checkTerminal()
		g.replay()
	})
}

func (g *generator) pick(label string, n int) int { return rapid.IntRange(0, n-1).Draw(g.T, label) }

func (g *generator) anyJob() job.ID {
	return job.ID(1 + g.pick("job", max(int(g.h.m.Snapshot().counters.Job), 2)))
}

func (g *generator) node() string { return []string{"n1", "n2", "n3", "n4"}[g.pick("node", 4)] }

func (g *generator) target() Target {
	t := Target{Job: g.anyJob()}
	if g.pick("some tasks", 3) == 0 {
		t.Tasks = g.tasks()
	}
	return t
}

func (g *generator) tasks() *taskset.Set {
	members := []int{g.pick("task", 6)}
	for range g.pick("more tasks", 4) {
		members = append(members, g.pick("task", 6))
	}
	return taskset.Of(members...)
}

func (g *generator) command() Command {
	switch g.pick("command", 31) {
	case 28, 29, 30:
		return g.serviceCmd()
	case 0, 1, 2, 3:
		return g.submitCmd()
	case 4, 5, 6, 7, 8:
		return g.startCmd()
	case 9, 10, 11, 12:
		return g.reportCmd()
	case 13:
		to := []job.State{job.Cancelled, job.Timeout, job.Preempted, job.Deadline}[g.pick("to", 4)]
		return &Terminate{Targets: []Target{g.target()}, FinalState: to, Then: job.Action(g.pick("requeue", 2)) * job.ActionRequeue}
	case 14:
		return &Requeue{Targets: []Target{g.target()}, Hold: job.Hold(g.pick("hold", 2)), Special: g.pick("special", 4) == 0}
	case 15:
		sender := g.pick("sender", 3)
		return &Suspend{Targets: []Target{g.target()}, Resume: g.pick("resume", 2) == 0, Preempt: sender == 0, ByUser: sender == 1}
	case 16:
		return g.updateCmd()
	case 17, 18:
		return g.nodeCmd()
	case 19, 20, 21:
		return g.stepCmd()
	case 23, 24, 25:
		return g.healthCmd()
	case 26:
		if g.pick("groups", 2) == 0 {
			return &SetGroups{UID: 1000, Names: []string{fmt.Sprint("g", g.pick("group", 2))}, Jobs: []job.ID{g.anyJob(), g.anyJob()}}
		}
		if g.pick("copy", 4) == 0 {
			return &ResumeInsteadOfCopy{Job: g.anyJob()}
		}
		return &WarnOfDrains{Jobs: []job.ID{g.anyJob(), g.anyJob()}}
	case 27:
		if g.pick("backup", 8) == 0 {
			return &RecordBackup{}
		}
		if g.pick("samples", 8) == 0 {
			return &RecordGPUTime{From: 1, To: job.Time(g.pick("end", 3)) * 1000, Times: []accounting.GPUTime{{Use: accounting.GPUKept, MS: 1}}}
		}
		return &PinImage{Job: g.anyJob(), Pin: testPin(fmt.Sprint("image:", g.pick("tag", 2)), fmt.Sprint(g.pick("digest", 2)))}
	}
	return g.housekeepingCmd()
}

func (g *generator) submitCmd() Command {
	n := newJob()
	n.Owner.UID = uint32(1000 + g.pick("uid", 2))
	n.Request.Requeue = g.pick("may requeue", 3) > 0
	n.Request.NoKill = g.pick("no kill", 4) == 0
	n.Request.Recovery.CheckpointSignal.Before = uint16(g.pick("checkpoint", 2))
	n.Request.KillOnInvalidDep = job.TriState(g.pick("kill", 3))
	n.Request.Batch.Script[0] = byte(1 + g.pick("script", 3))
	n.Hold = job.Hold(g.pick("held", 4) / 3)
	n.Request.Mail.Types = []uint32{0, ^uint32(0), ^job.MailArrayTasks}[g.pick("mail", 3)]
	if g.pick("begin", 8) == 0 {
		n.Request.Timing.Begin = g.h.now + 3000
	}
	n.Request.Reboot = g.pick("reboot", 6) == 0
	if g.pick("stage", 6) == 0 {
		n.Request.Staging.In = []string{"/data"}
	}
	if g.pick("stage out", 3) == 0 {
		n.Request.Staging.Out = []job.FileCopy{{From: "result", To: "/data"}}
	}
	if g.pick("array", 3) == 0 {
		n.Tasks, n.Throttle = g.tasks(), uint32(g.pick("throttle", 3))
	}
	for range g.pick("dependencies", 3) {
		d := job.Dependency{Kind: job.DependKind(1 + g.pick("kind", 6)), On: g.anyJob(), Task: job.NoTask}
		switch {
		case d.Kind == job.DependSingleton:
			d.On = 0
		case d.Kind == job.DependAfter:
			d.Delay = job.Minutes(g.pick("delay", 2))
		case g.pick("on a task", 4) == 0:
			d.Task = uint32(g.pick("task", 6))
		}
		n.Deps = append(n.Deps, d)
	}
	n.AnyDep = g.pick("any", 3) == 0
	if g.pick("het", 10) == 0 && n.Tasks == nil {
		return &Submit{Jobs: []NewJob{n, n}}
	}
	return &Submit{Jobs: []NewJob{n}}
}

func (g *generator) startCmd() Command {
	id := g.anyJob()
	task := job.NoTask
	if j := g.h.m.Snapshot().Job(id); j != nil && j.Array.JobID != 0 {
		task = j.Array.Task
		if j.Array.Pending != nil {
			task = uint32(j.Array.Pending.Next(0))
		}
	}
	nodes := []string{g.node()}
	if other := g.node(); other != nodes[0] && g.pick("two nodes", 2) == 0 {
		nodes = append(nodes, other)
	}
	for _, n := range nodes {
		if g.h.m.Snapshot().NodeByName(n) == nil {
			return &Tick{}
		}
	}
	s := g.h.startCmd(id, task, g.pick("core", 5), nodes...)
	s.Alloc.Partition = []string{"main", "main", "fenced"}[g.pick("partition", 3)]
	sh := &s.Alloc.Nodes[0]
	sh.MemoryMB = uint64(1000 * g.pick("GB", 9))
	switch g.pick("extra", 6) {
	case 0:
		sh.GRES = []job.GRESShare{{Name: "gpu", Type: "a100", Count: 1, Index: bitset.Of(g.pick("gpu", 3))}}
	case 1:
		sh.GRES = []job.GRESShare{{Name: "scratch", Count: uint64(1 + g.pick("scratch", 8))}}
	case 2:
		s.Alloc.Licenses = []job.License{{Name: "lic", Count: uint32(1 + g.pick("licenses", 3))}}
	case 3:
		sh.WholeNode = true
	}
	if j := g.h.m.Snapshot().Job(id); j != nil && len(j.Het.IDs) > 0 {
		all := &StartHet{}
		for _, id := range j.Het.IDs {
			one := *s
			one.Job = id
			if component := g.h.m.Snapshot().Job(id); component != nil {
				one.Revision = component.Revision
			}
			if id != s.Job {
				one.Alloc = g.h.startCmd(id, task, g.pick("core", 5), nodes[g.pick("which node", len(nodes))]).Alloc
			}
			all.Components = append(all.Components, one)
		}
		return all
	}
	return s
}

func (g *generator) reportCmd() Command {
	c := &AttemptReport{Job: g.anyJob(), Node: g.node(), Ended: g.pick("ended", 3) > 0, Released: g.pick("released", 3) > 0,
		OOM: g.pick("oom", 6) == 0, Failed: g.pick("failed", 6) == 0, NodeFault: g.pick("node fault", 6) == 0, At: g.h.now}
	c.Rejected = c.Failed && c.NodeFault
	c.Inconclusive = c.Ended && g.pick("inconclusive", 4) == 0
	if g.pick("unsaved", 4) == 0 {
		c.Unsaved = &job.UnsavedResults{Cause: "disk full"}
	}
	if g.pick("staged", 3) == 0 {
		c.Rejected = false
		c.Inconclusive = false
		c.Ended = false
		c.Released = false
		c.Failed = false
		c.Staged = true
	}
	for j := range g.h.m.Snapshot().AllocatedJobs() {
		if g.pick("this one", 2) == 0 {
			c.Job = j.ID
			c.Attempt = j.Attempt.Number
			c.Node = j.Alloc.Nodes[g.pick("rank", len(j.Alloc.Nodes))].Name
		}
	}
	c.Result.ExitCode = []uint32{0, 1, 2, job.ExitSaved}[g.pick("code", 4)]
	c.WarnedOfTimeLimit = g.pick("warned", 3) == 0
	return c
}

func (g *generator) updateCmd() Command {
	c := &Update{Target: g.target(), ByOperator: g.pick("operator", 4) > 0}
	switch g.pick("part", 7) {
	case 6:
		for j := range g.h.m.Snapshot().AllocatedJobs() {
			c.Target = Target{Job: j.ID}
			c.SetLicenses = true
			c.Licenses = nil
			if n := g.pick("licenses", 4); n > 0 {
				c.Licenses = []job.License{{Name: "lic", Count: uint32(n)}}
			}
		}
	case 5:
		for j := range g.h.m.Snapshot().AllocatedJobs() {
			if g.pick("this one", 2) == 0 {
				c.Target = Target{Job: j.ID}
				c.KeepNodes = nil
				for _, s := range j.Alloc.Nodes {
					if g.pick("kept", 3) > 0 {
						c.KeepNodes = append(c.KeepNodes, s.Node)
					}
				}
			}
		}
	case 0, 1:
		h := job.Hold(g.pick("hold", 2))
		c.Hold = &h
	case 2:
		v := uint32(1 + g.pick("priority", 100))
		c.Priority = &v
	case 3:
		v := job.Minutes(1 + g.pick("limit", 100))
		c.Limit = &v
	case 4:
		c.Deps = &Dependencies{List: []job.Dependency{{Kind: job.DependAfterAny, On: g.anyJob(), Task: job.NoTask}}}
	}
	return c
}

func (g *generator) nodeCmd() Command {
	r := g.h.m.Snapshot()
	name := g.node()
	n := r.NodeByName(name)
	if n == nil {
		return &Tick{}
	}
	switch g.pick("node change", 14) {
	case 12:
		action := RolloutAction(1 + g.pick("rollout action", 4))
		return &ChangeRollout{Action: action, Names: []string{name, g.node()}, MaxConcurrent: uint32(1 + g.pick("at once", 2))}
	case 13:
		return &AdvanceRollout{}
	case 10:
		return &CreateNodes{Nodes: []partition.Node{dynamicDefinition("x"+name, 0, 4)}}
	case 11:
		return &DeleteNodes{Names: []string{"x" + name}}
	case 7:
		states := []string{"POWER_DOWN", "POWER_DOWN_ASAP", "POWER_DOWN_FORCE", "POWER_UP", "POWER_UP_FORCE"}
		return &UpdateNodes{Names: []string{name}, State: states[g.pick("power state", len(states))]}
	case 8:
		return &ChangePower{Suspend: []job.NodeID{n.ID}, PoweredDown: []job.NodeID{n.ID}}
	case 9:
		if g.pick("failed boot", 3) == 0 {
			return &ChangePower{TimedOut: []job.NodeID{n.ID}}
		}
		return &ChangePower{Resume: []job.NodeID{n.ID}}
	case 5:
		return &Reboot{Names: []string{name}, ASAP: g.pick("asap", 2) == 0, Force: g.pick("by force", 3) == 0, Down: g.pick("stays down", 3) == 0}
	case 6:
		if g.pick("late", 3) == 0 {
			return &Reboot{TimedOut: []job.NodeID{n.ID}}
		}
		return &Reboot{Issue: []job.NodeID{n.ID}}
	case 0:
		g.boots++
		return &NodeRegister{Name: name, BootID: string(rune('a' + g.boots)), Journal: "j"}
	case 1:
		c := &NodeRegister{Name: name, BootID: n.BootID, Journal: n.Journal}
		for j := range r.JobsOnNode(n.ID) {
			if g.pick("listed", 2) == 0 {
				c.Running = append(c.Running, AttemptID{j.ID, j.Attempt.Number})
			}
		}
		return c
	case 2:
		return &NodeUnresponsive{Nodes: []job.NodeID{n.ID}, Down: g.pick("down", 2) == 0}
	case 3:
		return &NodeUnresponsive{Nodes: []job.NodeID{n.ID}, Responding: true}
	}
	return &UpdateNodes{Names: []string{name}, State: []string{"DOWN", "DRAIN", "RESUME", "CANCEL_REBOOT"}[g.pick("state", 4)]}
}

// trustCmd returns a command that creates, uses or deletes a token, or revokes certificates.
func (g *generator) trustCmd() Command {
	id := uint64(1 + g.pick("token", 3))
	name := []string{"n1", "n2"}[g.pick("name", 2)]
	switch g.pick("trust", 4) {
	case 0:
		return &ChangeTrust{Delete: id}
	case 1:
		return &ChangeTrust{Use: &TokenUse{ID: id, Hash: []byte{byte(g.pick("secret", 2))}, Name: name}}
	case 2:
		return &ChangeTrust{Revoke: &Revocation{Role: "compute", Name: name, Through: g.h.now}}
	}
	return &ChangeTrust{Create: &JoinToken{ID: id, Hash: []byte{0}, Role: "compute", MaxUses: uint32(g.pick("uses", 3)), Expires: g.h.now + job.Time(1000*g.pick("lifetime", 200))}}
}

func (g *generator) housekeepingCmd() Command {
	switch g.pick("housekeeping", 9) {
	case 8:
		return g.trustCmd()
	case 0:
		_, next := g.h.m.Snapshot().OutboxRange()
		return &AckOutbox{Through: next - uint64(1+g.pick("behind", 2))}
	case 1:
		c := &Purge{}
		for j := range g.h.m.Snapshot().FinishedBefore(g.h.now) {
			c.Jobs = append(c.Jobs, j.ID)
		}
		return c
	case 4:
		c := &SetCrontab{Table: Crontab{UID: uint32(1000 + g.pick("uid", 2)), Text: []string{"", "a\n", "a\nb\n"}[g.pick("crontab", 3)]}}
		for range g.pick("entries", 3) {
			n := newJob()
			n.Owner.UID = c.Table.UID
			n.Request.Cron = job.Cron{Spec: "@daily", FirstLine: uint32(g.pick("first", 2)), LastLine: uint32(g.pick("last", 2))}
			c.Jobs = append(c.Jobs, n)
		}
		return c
	case 2:
		if g.pick("age", 2) == 0 {
			return &StartAccrual{Jobs: []job.ID{g.anyJob()}}
		}
		return &Reprioritize{List: []JobPriority{{Job: g.anyJob(), Priority: uint32(g.pick("priority", 50))}}}
	case 3:
		if g.pick("rare", 3) == 0 {
			return g.configureCmd()
		}
	}
	g.h.now += job.Time(1000 * g.pick("seconds", 120))
	switch g.pick("due", 4) {
	case 0, 1:
		return g.mailCmd()
	case 2:
		hour := g.h.now / 3_600_000 // it stands for a month too
		return &DecayUsage{Reset: testStart + hour*3_600_000, Calendar: &accounting.Calendar{Month: accounting.Month(hour), Start: hour * 3_600_000, End: (hour + 1) * 3_600_000}}
	}
	return &Tick{}
}

// configureCmd returns a Configure that removes, restores or reshapes nodes.
func (g *generator) configureCmd() Command {
	c := &Configure{Cluster: testCluster([]string{"n1", "n2", "n3", "n4"}[:2+g.pick("nodes", 3)]...), Force: g.pick("force", 2) == 0}
	if g.pick("power saving", 2) == 0 {
		c.Cluster.Power = settings.Power{SuspendProgram: "/suspend", ResumeProgram: "/resume"}
		c.Cluster.Partitions[1].Power.DownOnIdle = true
	}
	for i := range c.Cluster.Nodes {
		n := &c.Cluster.Nodes[i]
		switch g.pick("shape", 6) {
		case 0:
			n.Declared.MemoryMB = 50
		case 1:
			n.Declared.Sockets = 2
			n.Declared.CoresPerSocket = 2
		case 2:
			n.GRES.Devices = n.GRES.Devices[:1]
		}
	}
	return c
}

// mailCmd returns a command that acknowledges or queues mails, or changes a user's destination.
func (g *generator) mailCmd() Command {
	uid := uint32(1000 + g.pick("uid", 2))
	switch g.pick("destination", 10) {
	case 0, 1:
		return &ChangeDestination{UID: uid, User: "user", Set: &Destination{Medium: job.ByMail}}
	case 2:
		return &ChangeDestination{UID: uid, User: "user", Test: g.pick("test", 2) == 0}
	case 3:
		numbers, _ := g.h.endings()
		return &QueueDigest{Endings: numbers, Warned: []job.ID{g.anyJob()}, Mail: &job.MailEvent{UID: uid, Owner: "user", Notice: &job.MailNotice{Subject: "s"}}}
	case 4:
		return &RecordDelivery{Number: g.h.m.Snapshot().counters.Mail, Failure: "refused", IsKept: g.pick("kept", 2) == 0}
	}
	done := &AckMail{}
	for n := range g.h.m.Snapshot().Mails() {
		if g.pick("sent", 2) == 0 {
			done.Numbers = append(done.Numbers, n)
		}
	}
	if len(done.Numbers) > 0 {
		return done
	}
	return &QueueLimitMail{List: []LimitMail{{Job: g.anyJob(), Events: uint32(g.pick("events", 1<<11))}}}
}

// checkEnds checks the new job records in the outbox and counts them.
func (g *generator) checkEnds() {
	g.checkIncidents()
	for n, j := range g.h.m.Snapshot().OutboxJobs(g.seen) {
		g.seen = n + 1
		if j.Flags&job.Resizing != 0 {
			continue // the job shrank but did not end
		}
		k := [2]uint64{uint64(j.ID), uint64(j.Attempt.Number)}
		g.ends[k]++
		if j.Array.Pending != nil {
			g.endedTogether = append(g.endedTogether, j)
		}
		if g.ends[k] > 1 {
			g.Fatalf("attempt %d of job %d ended twice", j.Attempt.Number, j.ID)
		}
		if !j.State.HasEnded() || j.Alloc.HoldsNodes() {
			g.Fatalf("outbox %d holds %s", n, job.StateName(j.State, j.Flags, false))
		}
	}
}

// checkIncidents checks that each new record of an attempt that a node failure or a drain has ended comes
// with an incident. checkRecovery does the same for recoveries in place.
func (g *generator) checkIncidents() {
	for _, j := range g.h.m.Snapshot().OutboxJobs(g.seen) {
		hasRun := j.Alloc != nil && !j.WasRejected() && !j.IsBooting()
		if !hasRun || j.State != job.NodeFail && j.Attempt.Ending.Cause != job.CauseDrain {
			continue
		}
		if j.Het.Offset != 0 && j.Attempt.Result.FailedNode == "" {
			continue // it has ended with its leader, which has the incident
		}
		endedAttempt := func(i job.Incident) bool { return i.Attempt == j.Attempt.Number && i.Outcome != job.OutcomeContinued }
		incidents := g.h.incidents(j.ID)
		// One failure is one incident, which belongs to the component that held the node.
		for _, id := range g.h.m.Snapshot().otherComponents(j) {
			for _, i := range g.h.incidents(id) {
				if i.Node == j.Attempt.Result.FailedNode {
					incidents = append(incidents, i)
				}
			}
		}
		if !slices.ContainsFunc(incidents, endedAttempt) {
			g.Fatalf("attempt %d of job %d ended as %s without an incident", j.Attempt.Number, j.ID, j.State)
		}
	}
}

// checkTerminal checks that every finished attempt of the jobs in memory was recorded once.
func (g *generator) checkTerminal() {
	for j := range g.h.m.Snapshot().Jobs() {
		over := j.Attempt.Number
		if j.IsTerminal() {
			over++
		}
		for a := range over {
			if g.ends[[2]uint64{uint64(j.ID), uint64(a)}] != 1 && !g.endedWithOtherTasks(j, a) {
				g.Fatalf("attempt %d of job %d finished but was not recorded: %+v", a, j.ID, j)
			}
		}
	}
}

// endedWithOtherTasks reports whether an attempt of an array task is in a record that several tasks share.
func (g *generator) endedWithOtherTasks(j *job.Job, attempt uint32) bool {
	task := int(j.Array.Task)
	if j.Array.Pending != nil {
		task = j.Array.Pending.Max()
	}
	return slices.ContainsFunc(g.endedTogether, func(record *job.Job) bool {
		return record.Array.JobID == j.Array.JobID && record.Attempt.Number == attempt && record.Array.Pending.Has(task)
	})
}

// replay applies the log to a new machine, restoring it from a snapshot file at random points, and
// checks that it reaches the same state.
func (g *generator) replay() {
	want := encodeSnapshot(g, g.h.m.Snapshot())
	m := New()
	for i, b := range g.h.log {
		e, err := DecodeEntry(b)
		if err != nil {
			g.Fatalf("%v", err)
		}
		if _, err := m.Apply(uint64(i+1), e); err != nil {
			g.Fatalf("%v", err)
		}
		if rapid.IntRange(0, 7).Draw(g.T, "restore here") == 0 {
			next := mustRestore(g, encodeSnapshot(g, m.Snapshot()))
			checkSameSnapshots(g, m.Snapshot(), next.Snapshot())
			m = next
		}
	}
	if !bytes.Equal(want, encodeSnapshot(g, m.Snapshot())) {
		g.Fatalf("replaying the log with restores produced a different snapshot")
	}
	checkSameSnapshots(g, g.h.m.Snapshot(), m.Snapshot())
}

// Commands yield the same state whether they are applied in one entry or in several with the same
// timestamp.
func TestApply_IndependentOfBatching(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		g := &generator{T: rt, h: newHarness(rt)}
		g.h.auditText = []string{"", "audited request"}[g.pick("asked", 2)]
		cut := New()
		index := uint64(0)
		give := func(e *Entry) {
			for _, c := range e.Commands {
				index++
				if _, err := cut.Apply(index, &Entry{Now: e.Now, Commands: []Envelope{c}}); err != nil {
					rt.Fatalf("%v", err)
				}
			}
		}
		for _, b := range g.h.log {
			e, _ := DecodeEntry(b)
			give(e)
		}
		for range rapid.IntRange(1, 12).Draw(rt, "entries") {
			var list []Envelope
			for range rapid.IntRange(1, 6).Draw(rt, "commands") {
				list = append(list, NewEnvelope(g.command(), g.h.actor, RequestID{}))
			}
			g.h.apply(list...)
			e, _ := DecodeEntry(g.h.log[len(g.h.log)-1])
			give(e)
			if cut.Snapshot().Hash() != g.h.m.Snapshot().Hash() {
				rt.Fatalf("the state differs after %d commands in one entry", len(list))
			}
		}
	})
}
