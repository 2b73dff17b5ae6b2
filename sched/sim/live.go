package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// Live is a cluster as it was at one moment, from which runs go on.
type Live struct {
	snapshot []byte
	snap     *state.Snapshot
}

// ReadLive reads the state of a cluster as state.Snapshot.WriteSnapshot has written it.
func ReadLive(snapshot []byte) (*Live, error) {
	m := state.New()
	if err := m.Restore(bytes.NewReader(snapshot)); err != nil {
		return nil, err
	}
	return &Live{snapshot, m.Snapshot()}, nil
}

// Now is the state time of the moment.
func (l *Live) Now() job.Time { return l.snap.Now() }

// Cluster is the configuration in force. It may be changed.
func (l *Live) Cluster() partition.Cluster {
	c := *l.snap.Cluster()
	c.Nodes = slices.Clone(c.Nodes)
	c.Partitions = slices.Clone(c.Partitions)
	return c
}

// Grow adds so many nodes to a configuration that are as one of the cluster is: of its
// size, with its devices and in its partitions, in new blocks or on new switches beside its own.
func (l *Live) Grow(c *partition.Cluster, count int, like string) error {
	old := l.snap.NodeNamed(like)
	if old == nil {
		return fmt.Errorf("the cluster has no node %q", like)
	}
	taken := map[string]bool{}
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
		c.Nodes = append(c.Nodes, partition.Node{Name: name, Declared: old.Size(), Gres: old.Gres, Features: old.Features, Weight: old.Weight})
	}
	for i := range c.Partitions {
		p := &c.Partitions[i]
		in, err := hostlist.Expand(p.NodeList)
		if err != nil {
			return fmt.Errorf("partition %s: %w", p.Name, err)
		}
		if slices.Contains(in, like) {
			p.NodeList = hostlist.Compress(append(in, names...))
		}
	}
	c.Topologies = slices.Clone(c.Topologies)
	for i, t := range c.Topologies {
		c.Topologies[i] = grown(t, like, names)
	}
	return nil
}

// grown is a topology with more nodes, in new leaves that are as that of an old node is.
func grown(t *partition.Topology, like string, names []string) *partition.Topology {
	at := slices.IndexFunc(t.Leaves, func(l partition.Leaf) bool { return slices.Contains(l.Nodes, like) })
	if at < 0 {
		return t
	}
	out := *t
	old := t.Leaves[at]
	out.Leaves = slices.Clone(t.Leaves)
	for nodes := range slices.Chunk(names, len(old.Nodes)) {
		out.Leaves = append(out.Leaves, partition.Leaf{Name: old.Name + "-" + nodes[0], Nodes: nodes, Above: old.Above})
	}
	return &out
}

// Setup is a run that goes on from the moment. changed is another configuration, nil:
// the one in force. Tasks are submitted at the moment or later: their times count from it.
// share is what part of its limit a job runs that was submitted before, in per cent.
func (l *Live) Setup(changed *partition.Cluster, tasks []Task, share int) *Setup {
	s := &Setup{Budget: Budget(), Live: l, Share: share, Tasks: slices.Clone(tasks)}
	if changed != nil {
		s.Cluster = *changed
	}
	for i := range s.Tasks {
		s.Tasks[i].At += l.Now() - epoch
	}
	return s
}

// resume makes a run go on from a cluster's state: the nodes are as they were, and what
// ran there runs on.
func (p *play) resume() error {
	m := state.New()
	if err := m.Restore(bytes.NewReader(p.Live.snapshot)); err != nil {
		return err
	}
	p.machine, p.now = state.NewSimulated(m), p.Live.Now()
	p.wake = p.now
	if len(p.Cluster.Nodes) > 0 {
		list := []state.Command{&state.Configure{Cluster: p.Cluster}}
		for i := range p.Cluster.Nodes {
			if name := p.Cluster.Nodes[i].Name; p.Live.snap.NodeNamed(name) == nil {
				list = append(list, &state.NodeRegister{Name: name, BootID: boot, Journal: boot})
			}
		}
		if err := p.accepted(list); err != nil {
			return err
		}
	}
	for j := range p.machine.Present().Holding() {
		e := ending{at: p.now + 1000, job: j.ID, attempt: j.Attempt}
		if j.State == job.Suspended {
			continue // nobody resumes it
		}
		if j.State.Active() && j.Cancel == nil {
			due, ends := p.endingOf(j)
			if !ends {
				continue
			}
			e.at = max(e.at, due.at)
		}
		p.ends.Push(e)
	}
	return nil
}

// ofLimit is how long a job runs of which only the limit is known; false if it has none.
func (p *play) ofLimit(j *job.Job) (job.Time, bool) {
	if j.Times.LimitEnd == 0 {
		return 0, false
	}
	return max(1000, (j.Times.LimitEnd-j.Times.Start)*job.Time(p.Share)/100), true
}

// Expected is when a job of the cluster starts in a run.
type Expected struct {
	Job       job.ID // of an array its own
	Index     uint32 // in the array, job.NoTask for a plain job
	Partition string
	Submit    job.Time
	Start     job.Time
}

// Expected lists the jobs that started in a run which goes on from the moment, by their
// starts.
func (l *Live) Expected(r *Result) []Expected {
	var out []Expected
	seen := map[job.ID]bool{}
	for i := range r.Spans {
		s := &r.Spans[i]
		if s.Start < l.Now() || seen[s.Job] {
			continue // it ran before, or this is a later attempt
		}
		if old := l.snap.Job(s.Job); old != nil && old.Times.Start == s.Start {
			continue
		}
		seen[s.Job] = true
		out = append(out, Expected{s.Of, s.Index, s.Partition, s.Submit, s.Start})
	}
	slices.SortFunc(out, func(a, b Expected) int {
		return cmp.Or(cmp.Compare(a.Start, b.Start), cmp.Compare(a.Job, b.Job), cmp.Compare(a.Index, b.Index))
	})
	return out
}
