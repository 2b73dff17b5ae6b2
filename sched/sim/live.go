package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"muster/accounting"
	"muster/conf/settings"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// Live is a snapshot of a real cluster from which simulations can continue.
type Live struct {
	snapshot []byte
	snap     *state.Snapshot
}

// ReadLive parses a state written by state.Snapshot.WriteSnapshot.
func ReadLive(snapshot []byte) (*Live, error) {
	m := state.New()
	if err := m.Restore(bytes.NewReader(snapshot)); err != nil {
		return nil, err
	}
	return &Live{snapshot, m.Snapshot()}, nil
}

// Now returns the time of the snapshot.
func (l *Live) Now() job.Time { return l.snap.Now() }

// Cluster returns a copy of the snapshot's configuration, whose nodes and partitions the caller
// may modify.
func (l *Live) Cluster() settings.Cluster {
	c := *l.snap.Cluster()
	c.Nodes = slices.Clone(c.Nodes)
	c.Partitions = slices.Clone(c.Partitions)
	return c
}

// Registry returns the snapshot's accounts, users and QOS.
func (l *Live) Registry() *accounting.Registry { return l.snap.Registry() }

// Grow adds count copies of the node named like to c. They have the same size, GRES and
// partitions, and are placed in new blocks or leaf switches next to the original's.
func (l *Live) Grow(c *settings.Cluster, count int, like string) error {
	old := l.snap.NodeByName(like)
	if old == nil {
		return fmt.Errorf("the cluster has no node %q", like)
	}
	taken := map[string]bool{}
	for n := range l.snap.Nodes() {
		taken[n.Name] = true
	}
	for i := range c.Nodes {
		taken[c.Nodes[i].Name] = true
	}
	var names []string
	for i := 1; len(names) < count; i++ {
		name := fmt.Sprintf("%s-new%d", like, i)
		if taken[name] {
			continue
		}
		names = append(names, name)
		c.Nodes = append(c.Nodes, partition.Node{Name: name, Declared: old.Size(), GRES: old.GRES, Features: old.Features, Weight: old.Weight})
	}
	for i := range c.Partitions {
		p := &c.Partitions[i]
		selector, err := c.NodeSelector(p.NodeList)
		if err != nil {
			return fmt.Errorf("partition %s: %w", p.Name, err)
		}
		if slices.Contains(selector.Names, like) {
			p.NodeList += "," + hostlist.Compress(names)
		}
	}
	c.Topologies = slices.Clone(c.Topologies)
	for i, t := range c.Topologies {
		c.Topologies[i] = extendTopology(t, like, names)
	}
	return nil
}

// extendTopology returns t with the named nodes added in new leaves modeled on the leaf that
// contains like.
func extendTopology(t *partition.Topology, like string, names []string) *partition.Topology {
	at := slices.IndexFunc(t.Leaves, func(l partition.Leaf) bool { return slices.Contains(l.Nodes, like) })
	if at < 0 {
		return t
	}
	out := *t
	old := t.Leaves[at]
	out.Leaves = slices.Clone(t.Leaves)
	if !t.Block && len(old.Ancestors) == 0 { // another leaf would be a separate network
		out.Leaves[at].Nodes = slices.Concat(old.Nodes, names)
		return &out
	}
	for nodes := range slices.Chunk(names, len(old.Nodes)) {
		out.Leaves = append(out.Leaves, partition.Leaf{Name: old.Name + "-" + nodes[0], Nodes: nodes, Ancestors: old.Ancestors})
	}
	return &out
}

// Setup returns a simulation that continues from the snapshot. changed replaces the configuration
// unless it is nil. The submit times of tasks are relative to the snapshot. Jobs already in the
// snapshot run for percent of their time limit.
func (l *Live) Setup(changed *settings.Cluster, tasks []Task, percent int) *Setup {
	s := &Setup{Budget: Budget(), Live: l, RuntimePercent: percent, Tasks: slices.Clone(tasks)}
	if changed != nil {
		s.Cluster = *changed
	}
	for i := range s.Tasks {
		s.Tasks[i].At += l.Now() - epoch
	}
	return s
}

// restoreLive initializes the simulation from Setup.Live. Nodes keep their state and running jobs
// continue.
func (s *simulation) restoreLive() error {
	m := state.New()
	if err := m.Restore(bytes.NewReader(s.Live.snapshot)); err != nil {
		return err
	}
	s.machine = state.NewSimMachine(m)
	s.now = s.Live.Now()
	s.wake = s.now
	if len(s.Cluster.Partitions) > 0 {
		list := []state.Command{&state.Configure{Cluster: s.Cluster}}
		for i := range s.Cluster.Nodes {
			if name := s.Cluster.Nodes[i].Name; s.Live.snap.NodeByName(name) == nil {
				list = append(list, &state.NodeRegister{Name: name, BootID: bootID, Journal: bootID})
			}
		}
		if err := s.applySetup(list); err != nil {
			return err
		}
	}
	for j := range s.machine.Current().AllocatedJobs() {
		s.trackElastic(j)
		e := endEvent{at: s.now + 1000, job: j.ID, attempt: j.Attempt.Number}
		if j.State == job.Suspended {
			continue // nothing will resume it
		}
		if j.State.IsActive() && j.Attempt.Cancel == nil {
			due, ends := s.endEventFor(j)
			if !ends {
				continue
			}
			e.at = max(e.at, due.at)
		}
		s.ends.Push(e)
	}
	return nil
}

// runTimeFromLimit estimates a job's run time as Setup.RuntimePercent of its time limit. It
// returns false if the job has no limit.
func (s *simulation) runTimeFromLimit(j *job.Job) (job.Time, bool) {
	if j.Times.LimitEnd == 0 {
		return 0, false
	}
	return max(1000, (j.Times.LimitEnd-j.Times.Start)*job.Time(s.RuntimePercent)/100), true
}

// StrandedJob is a job, or the rest of an array, that never starts.
type StrandedJob struct {
	Job    *job.Job
	Reason job.Reason // why it is still pending when no events remain
}

// strandedJobs returns the jobs that are pending at the end of a run, by ascending ID.
func (s *simulation) strandedJobs() []StrandedJob {
	budget := s.Budget
	budget.SkipReasons = false
	reasons := map[job.ID]job.Reason{}
	for _, d := range s.cache.Schedule(s.updateView(), s.now, budget).Diagnoses {
		reasons[d.Job] = d.Reasons[0].Reason
	}
	var stranded []StrandedJob
	for j := range s.machine.Current().PendingJobs() {
		stranded = append(stranded, StrandedJob{Job: j, Reason: reasons[cmp.Or(j.Het.Leader, j.ID)]})
	}
	slices.SortFunc(stranded, func(a, b StrandedJob) int { return cmp.Compare(a.Job.ID, b.Job.ID) })
	return stranded
}

// Prediction is the simulated start of a job.
type Prediction struct {
	Job       job.ID // for an array task, the array's ID
	Index     uint32 // array index, or job.NoTask
	Partition string
	Start     job.Time
}

// Predictions returns the first start of each job in r after the snapshot, in start order.
func (l *Live) Predictions(r *Result) []Prediction {
	var out []Prediction
	seen := map[job.ID]bool{}
	for i := range r.Spans {
		s := &r.Spans[i]
		if s.Start < l.Now() || s.Earlier > 0 || seen[s.Job] {
			continue // started before the snapshot, or a later attempt
		}
		if old := l.snap.Job(s.Job); old != nil && old.Times.Start == s.Start {
			continue
		}
		seen[s.Job] = true
		out = append(out, Prediction{s.ArrayJob, s.Index, s.Partition, s.Start})
	}
	slices.SortFunc(out, func(a, b Prediction) int {
		return cmp.Or(cmp.Compare(a.Start, b.Start), cmp.Compare(a.Job, b.Job), cmp.Compare(a.Index, b.Index))
	})
	return out
}
