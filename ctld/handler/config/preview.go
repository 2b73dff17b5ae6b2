package config

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"muster/conf"
	"muster/conf/settings"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/internal/naming"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// preview computes the differences between the active configuration and a new file, and their
// consequences.
type preview struct {
	snap          *state.Snapshot
	before, after *conf.File
	// newControllers allows the [[controller]] tables to differ from the active ones.
	newControllers bool
	isUndo         bool

	changes []string // differences between the files, then those that scontrol has made
	effects []string // side effects that the administrator should know about
	ends    []string // jobs, reservations, certificates and changes whose loss needs --force
	dropped []string // the changes made with scontrol among those
	notes   []string // what the administrator should know even if nothing changes
}

// compute fills in changes, effects and ends. It returns an error if the file changes a setting
// that cannot be changed. Each step takes time in proportion to the nodes, so it stops after any of them if ctx is done.
func (p *preview) compute(ctx context.Context) error {
	for _, step := range []func() error{p.parseActive, p.compareFiles, p.noteConsequences, func() error { return p.tryFile(ctx) }} {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

func (p *preview) parseActive() (err error) {
	p.before, err = conf.ParseAccepted("the active configuration", []byte(p.snap.Cluster().Source), p.snap.Cluster().Defaults)
	return err
}

func (p *preview) compareFiles() error {
	before := p.before
	if before.Cluster.Name != p.after.Cluster.Name {
		return errFixedName
	}
	for _, c := range conf.Diff(before, p.after) {
		isHTTPKey := c.Key == "http_port" || c.Key == "http_bind"
		if c.Table == "controller" && isHTTPKey {
			p.addEffect("controller %s: %s takes effect when it restarts with this file", c.Names, c.Key)
		} else if c.Table == "controller" && !p.newControllers {
			return fmt.Errorf("%s: %w", c, errFixedControllers)
		}
		p.changes = append(p.changes, c.String())
		p.noteDaemonEffects(&c)
	}
	p.noteShorterRetention(&before.Cluster.Limits.Retention, &p.after.Cluster.Limits.Retention)
	return nil
}

func (p *preview) noteConsequences() error {
	p.noteSplitNames()
	p.noteRevocations()
	p.noteLosses()
	if err := p.noteNodeTables(); err != nil {
		return err
	}
	p.noteHiddenGPUs()
	p.noteRemovedPartitions()
	p.noteUnresponsiveNodes()
	return nil
}

// tryFile reports what only a trial application of the file shows.
func (p *preview) tryFile(ctx context.Context) error {
	d, err := findDrift(ctx, p.snap, p.before, p.after)
	if err != nil {
		return err
	}
	p.noteDrift(d)
	return p.checkDormant(p.before, d.next)
}

// checkNames refuses the invalid names that the file adds to those that the cluster has.
func (p *preview) checkNames(fileName string) error {
	if p.isUndo {
		return nil
	}
	return p.after.CheckNames(fileName, func(kind naming.Kind, name string) error {
		err := service.CheckName(p.snap.Registry(), kind, name)
		if err != nil && slices.ContainsFunc(p.before.Names, func(n conf.Name) bool { return n.Kind == kind && n.Text == name }) {
			return nil
		}
		return err
	})
}

// noteSplitNames reports the lists that an earlier release has stored as one name. They change even if the text does not.
func (p *preview) noteSplitNames() {
	c := p.snap.Cluster()
	stored := slices.Concat(c.Policy.Permissions.Administrators, c.HTTP.OIDC.SystemUsers)
	for _, t := range c.Partitions {
		stored = append(stored, slices.Concat(t.AllowAccounts, t.DenyAccounts, t.AllowGroups, t.AllowQOS, t.DenyQOS)...)
	}
	for _, r := range c.Rules {
		stored = append(stored, slices.Concat(r.Users, r.Groups, r.Accounts, r.QOS)...)
	}
	for _, name := range stored {
		if items := naming.Split(name); len(items) > 0 && items[0] != name {
			p.changes = append(p.changes, fmt.Sprintf("~ %q was taken for one name, and now means %s", name, strings.Join(items, ", ")))
		}
	}
}

// noteDrift reports the changes made with scontrol: those that the file drops, and the states of partitions, which it keeps.
func (p *preview) noteDrift(d *drift) {
	p.changes = append(p.changes, d.lines...)
	if d.order != "" {
		p.changes = append(p.changes, d.order)
	}
	if len(d.lines) > 0 {
		p.addEffect("muster conf undo does not bring back changes that were made with scontrol")
	}
	if len(d.lines) > 0 && p.snap.Version() >= 2 {
		p.dropped = d.lines
		p.ends = append(p.ends, "dropping "+english.Count(len(d.lines), "change")+" made with scontrol, listed above")
	}
	kept := p.snap.KeptPartitionStates(&p.after.Cluster)
	for _, name := range slices.Sorted(maps.Keys(kept)) {
		p.notes = append(p.notes, fmt.Sprintf("partition %s stays %s, as set with scontrol; change that with scontrol update PartitionName=%[1]s State=STATE", name, kept[name]))
	}
}

func (p *preview) addEffect(format string, args ...any) {
	p.effects = append(p.effects, fmt.Sprintf(format, args...))
}

// noteRevocations reports the nodes that lose their certificates, because no undo brings those back.
func (p *preview) noteRevocations() {
	var joined, others []string
	for _, n := range p.snap.NodesRemovedBy(&p.after.Cluster) {
		if p.snap.HasJoined(n) {
			joined = append(joined, n.Name)
		} else {
			others = append(others, n.Name)
		}
	}
	if len(joined) > 0 {
		p.ends = append(p.ends, fmt.Sprintf("node %s: removal revokes the certificate; the host must join again even after `muster conf undo`", hostlist.Compress(joined)))
	}
	if len(others) > 0 {
		p.addEffect("node %s: has not joined; removal revokes any certificate that was issued for it", hostlist.Compress(others))
	}
}

// noteDaemonEffects reports node changes that take effect only after the daemon registers or
// restarts.
func (p *preview) noteDaemonEffects(c *conf.Change) {
	if c.Table != "node" {
		return
	}
	switch c.Key {
	case "":
		names, _ := hostlist.Expand(c.Names) // valid, since Diff compressed it
		hasNewNode := slices.ContainsFunc(names, func(name string) bool { return p.snap.NodeByName(name) == nil })
		if hasNewNode && !strings.Contains(strings.ToUpper(c.New), "STATE = CLOUD") {
			p.addEffect("node %s: will receive jobs once its daemon has registered", c.Names)
		}
	case "bind", "port":
		p.addEffect("node %s: the daemon does not read %s from cluster.toml; restart it with --steps BIND:PORT", c.Names, c.Key)
	case "data_dir":
		p.addEffect("node %s: the daemon does not read data_dir from cluster.toml; when the node has no jobs, restart it with --data DIR", c.Names)
	case "gres":
		if c.IsCleared() {
			p.addEffect("node %s: will offer the GPUs that it detects; gres = [] offers none", c.Names)
		}
	case "state", "reason":
		p.addEffect("node %s: except for CLOUD, %s applies only when a node is added; change it with scontrol update", c.Names, c.Key)
	case "real":
		p.addEffect("node %s: %s takes effect when its daemon restarts", c.Names, c.Key)
	}
}

// noteShorterRetention warns about shortened retention periods, because deleted records cannot be
// recovered.
func (p *preview) noteShorterRetention(old, next *settings.Retention) {
	for _, k := range []struct {
		of        string
		old, next uint32
	}{
		{"finished jobs", old.Jobs, next.Jobs}, {"finished steps", old.Steps, next.Steps},
		{"node events, reservations and audited changes", old.Events, next.Events}, {"usage", old.Usage, next.Usage},
	} {
		if k.next != 0 && (k.old == 0 || k.next < k.old) {
			p.addEffect("records of %s from more than %d months before the current month will be permanently deleted on all controllers", k.of, k.next)
		}
	}
}

// noteLosses lists the running jobs and reservations that the new configuration has no room for.
func (p *preview) noteLosses() {
	jobs, reservations := p.snap.ConfigConflicts(&p.after.Cluster)
	for _, l := range jobs {
		text := fmt.Sprintf("job %d on %s: %s", l.Job, l.Node, l.Reason)
		if l.Fenced {
			text += "; a removed node could go on running it, so cancel or requeue the job first"
		}
		p.ends = append(p.ends, text)
	}
	for _, name := range reservations {
		p.ends = append(p.ends, fmt.Sprintf("reservation %s: some of its nodes are removed", name))
	}
}

// noteRemovedPartitions reports jobs in partitions that the file removes.
func (p *preview) noteRemovedPartitions() {
	kept := map[string]bool{}
	for i := range p.after.Cluster.Partitions {
		kept[p.after.Cluster.Partitions[i].Name] = true
	}
	exists := func(name string) bool { return kept[name] }
	pending := map[string]int{}
	running := map[string]int{}
	for j := range p.snap.PendingJobs() {
		if list := j.Request.Partitions; len(list) > 0 && !slices.ContainsFunc(list, exists) {
			pending[list[0]]++
		}
	}
	for j := range p.snap.AllocatedJobs() {
		if j.State != job.Pending && !exists(j.Alloc.Partition) {
			running[j.Alloc.Partition]++
		}
	}
	for old := range p.snap.Partitions() {
		if n := pending[old.Name]; n > 0 {
			p.addEffect("partition %s is removed: %d pending jobs will wait until it is restored or they are moved", old.Name, n)
		}
		if n := running[old.Name]; n > 0 {
			p.addEffect("partition %s is removed: %d running jobs will keep running", old.Name, n)
		}
	}
}

// noteUnresponsiveNodes reports nodes that cannot receive the new configuration now.
func (p *preview) noteUnresponsiveNodes() {
	var names []string
	tables := p.after.Cluster.NodeTables()
	for n := range p.snap.Nodes() {
		unresponsive := n.State == partition.NodeDown || n.Flags&partition.NodeNotResponding != 0
		isKept := n.Dynamic != nil || tables[n.Name] != nil
		if n.BootID != "" && !n.IsOff() && unresponsive && isKept {
			names = append(names, n.Name)
		}
	}
	if len(names) > 0 {
		p.addEffect("node %s: not responding; it keeps the old configuration and receives no jobs until it reconnects", hostlist.Compress(names))
	}
}
