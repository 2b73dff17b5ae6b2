package config

import (
	"bytes"
	"fmt"
	"slices"

	"muster/conf"
	"muster/internal/hostlist"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// preview works out what a cluster file would change, and what would follow.
type preview struct {
	snap  *state.Snapshot
	after *conf.File
	// newControllers: the [[controller]] tables may differ from those in force.
	newControllers bool

	changes, effects, ends []string
}

// make fills the lists. Its error says what cannot be changed at all.
func (p *preview) make() error {
	before, err := conf.ParseAccepted("the configuration in force", []byte(p.snap.Cluster().Source))
	if err != nil {
		return err
	}
	if before.Cluster.Name != p.after.Cluster.Name {
		return errFixedName
	}
	for _, c := range conf.Diff(before, p.after) {
		if c.Table == "controller" && !p.newControllers {
			return fmt.Errorf("%s: %w", c, errFixedControllers)
		}
		p.changes = append(p.changes, c.String())
		p.daemons(&c)
	}
	p.deletes(&before.Cluster.Limits.Keep, &p.after.Cluster.Limits.Keep)
	p.losses()
	p.partitions()
	p.overridden(before)
	p.absent()
	return nil
}

func (p *preview) effect(format string, args ...any) {
	p.effects = append(p.effects, fmt.Sprintf(format, args...))
}

// daemons tells of what a node has to be started anew for, or to register first.
func (p *preview) daemons(c *conf.Change) {
	if c.Table != "node" {
		return
	}
	switch c.Key {
	case "":
		if c.Old == "" {
			p.effect("node %s: gets jobs once its daemon has registered", c.Names)
		}
	case "bind", "port":
		p.effect("node %s: its daemon does not take %s from the cluster file: restart it with --steps BIND:PORT", c.Names, c.Key)
	case "data_dir":
		p.effect("node %s: its daemon does not take data_dir from the cluster file: when it has no jobs, restart it with --data DIR", c.Names)
	case "real":
		p.effect("node %s: %s counts from the next start of its daemon on", c.Names, c.Key)
	}
}

// deletes tells of records that are kept for a shorter time, since nothing brings them back.
func (p *preview) deletes(old, next *partition.Retention) {
	for _, k := range []struct {
		of        string
		old, next uint32
	}{
		{"jobs that ended", old.Jobs, next.Jobs}, {"steps that ended", old.Steps, next.Steps},
		{"nodes, reservations and changes", old.Events, next.Events}, {"what was used", old.Usage, next.Usage},
	} {
		if k.next != 0 && (k.old == 0 || k.next < k.old) {
			p.effect("records of %s more than %d months before this one are deleted on all controllers, for good", k.of, k.next)
		}
	}
}

// losses lists what would end.
func (p *preview) losses() {
	jobs, reservations := p.snap.Losses(&p.after.Cluster)
	for _, l := range jobs {
		text := fmt.Sprintf("job %d on %s: %s", l.Job, l.Node, l.Why)
		if l.Fenced {
			text += "; its partition is fenced, so it has to be cancelled first"
		}
		p.ends = append(p.ends, text)
	}
	for _, name := range reservations {
		p.ends = append(p.ends, fmt.Sprintf("reservation %s: nodes of it are removed", name))
	}
}

// partitions tells of jobs whose partitions are gone.
func (p *preview) partitions() {
	there := func(name string) bool {
		return slices.ContainsFunc(p.after.Cluster.Partitions, func(n partition.Partition) bool { return n.Name == name })
	}
	waiting := map[string]int{}
	running := map[string]int{}
	for j := range p.snap.Waiting() {
		if list := j.Request.Partitions; len(list) > 0 && !slices.ContainsFunc(list, there) {
			waiting[list[0]]++
		}
	}
	for j := range p.snap.Holding() {
		if j.State != job.Pending && !there(j.Alloc.Partition) {
			running[j.Alloc.Partition]++
		}
	}
	for old := range p.snap.Partitions() {
		if n := waiting[old.Name]; n > 0 {
			p.effect("partition %s is gone: %d waiting jobs stay until it is back, or until they are moved", old.Name, n)
		}
		if n := running[old.Name]; n > 0 {
			p.effect("partition %s is gone: %d jobs that run in it run on", old.Name, n)
		}
	}
}

// overridden tells of changes that scontrol made since, and that the file takes back.
func (p *preview) overridden(before *conf.File) {
	for now := range p.snap.Partitions() {
		// Not from before: an earlier version may have read that text otherwise.
		old := partitionNamed(p.snap.Cluster(), now.Name)
		next := partitionNamed(&p.after.Cluster, now.Name)
		switch {
		case old == nil && next == nil:
			p.effect("partition %s: was made with scontrol and goes, since the file does not have it", now.Name)
		case old != nil && next != nil && !samePartition(now, old) && !samePartition(now, next):
			p.effect("partition %s: what was changed with scontrol goes back to what the file says", now.Name)
		}
	}
	var nodes []string
	for now := range p.snap.Nodes() {
		old := nodeNamed(before, now.Name)
		next := nodeNamed(p.after, now.Name)
		if old != nil && next != nil && !sameNode(now, old) && !sameNode(now, next) {
			nodes = append(nodes, now.Name)
		}
	}
	if len(nodes) > 0 {
		p.effect("node %s: weight and features that were changed with scontrol go back to what the file says", hostlist.Compress(nodes))
	}
}

// absent tells which nodes cannot follow now.
func (p *preview) absent() {
	var names []string
	for n := range p.snap.Nodes() {
		silent := n.State == partition.NodeDown || n.Admin&partition.NodeNotResponding != 0
		if n.BootID != "" && silent && nodeNamed(p.after, n.Name) != nil {
			names = append(names, n.Name)
		}
	}
	if len(names) > 0 {
		p.effect("node %s: does not answer; it is behind, and gets no job, until it returns", hostlist.Compress(names))
	}
}

func partitionNamed(c *partition.Cluster, name string) *partition.Partition {
	for i := range c.Partitions {
		if p := &c.Partitions[i]; p.Name == name {
			return p
		}
	}
	return nil
}

func nodeNamed(f *conf.File, name string) *partition.Node {
	for i := range f.Cluster.Nodes {
		if n := &f.Cluster.Nodes[i]; n.Name == name {
			return n
		}
	}
	return nil
}

// samePartition compares all that a file says of a partition.
func samePartition(a, b *partition.Partition) bool {
	x := *a
	y := *b
	x.Nodes, y.Nodes = nil, nil
	return bytes.Equal(wire.Encode(nil, &x), wire.Encode(nil, &y))
}

func sameNode(a, b *partition.Node) bool {
	return a.Weight == b.Weight && slices.Equal(a.Features, b.Features)
}
