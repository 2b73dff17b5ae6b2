package scenarios

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"

	"muster/gres/topo"
	"muster/internal/bitset"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// topologyDir holds the files that the topology statement can name.
const topologyDir = "../../../gres/topo/testdata"

// never is the end of a job that has neither a run time nor a time limit.
const never = job.Time(math.MaxInt64)

// cluster simulates the nodes and the passing of time around a controller.
type cluster struct {
	controller *controller
	runTimes   map[job.ID]job.Time // by submitted ID; a job without an entry runs until its limit
	saveTimes  map[job.ID]job.Time // likewise; a job without an entry ignores checkpoint warnings
	afterCycle func()              // may be nil
}

// setTopology registers the nodes again with the GPU links and NICs of a topology file. As on a
// development cluster, the cores are divided equally among the file's NUMA domains.
func (c *cluster) setTopology(nodeList, file string) error {
	names, err := hostlist.Expand(nodeList)
	if err != nil {
		return err
	}
	text, err := os.ReadFile(filepath.Join(topologyDir, file))
	if err != nil {
		return err
	}
	for _, name := range names {
		machine, err := topo.Parse(text)
		if err != nil {
			return err
		}
		node := c.controller.Snapshot().NodeByName(name)
		if node == nil {
			return fmt.Errorf("the cluster has no node %s", name)
		}
		domains := slices.Compact(slices.Sorted(slices.Values(machine.NUMA)))
		coresPerDomain := int(node.Size().Sockets*node.Size().CoresPerSocket) / len(domains)
		for i, domain := range machine.NUMA {
			first := slices.Index(domains, domain) * coresPerDomain
			machine.Devices[i].Cores = bitset.Range(first, first+coresPerDomain)
		}
		register := &state.NodeRegister{Name: name, BootID: node.BootID, Journal: node.Journal}
		register.GRES.GRES = machine.Inventory
		c.controller.commit(register)
	}
	return nil
}

// setDomain registers the nodes again with IMEX channels and an NVLink domain, which may be "none".
func (c *cluster) setDomain(nodeList, domain string) error {
	names, err := hostlist.Expand(nodeList)
	if err != nil {
		return err
	}
	if domain == "none" {
		domain = ""
	}
	for _, name := range names {
		node := c.controller.Snapshot().NodeByName(name)
		if node == nil {
			return fmt.Errorf("the cluster has no node %s", name)
		}
		c.controller.commit(&state.NodeRegister{Name: name, BootID: node.BootID, Journal: node.Journal, Domain: partition.Domain(domain), IMEXChannels: 2047})
	}
	return nil
}

// endTime returns when an allocated job releases its nodes. A preempted job uses all of its grace
// time.
func (c *cluster) endTime(j *job.Job) job.Time {
	if j.State.HasEnded() && j.Attempt.Cancel == nil {
		return c.controller.Time
	}
	end := never
	if j.State != job.Suspended && !j.IsBooting() {
		end = cmp.Or(j.Times.LimitEnd, never)
		if run, ok := c.runTimes[cmp.Or(j.Array.JobID, j.Het.Leader, j.ID)]; ok {
			end = min(end, j.Times.Start+run+j.Times.TotalSuspended())
		}
	}
	if j.Alloc.SuspendedByUser { // its time limit keeps running
		end = cmp.Or(j.Times.LimitEnd, never)
	}
	if j.Attempt.Cancel != nil {
		end = min(end, j.Attempt.Cancel.At+job.Time(j.Attempt.Cancel.Grace)*1000)
	}
	return end
}

// savedTime returns when a job answers its warning of a resize or a drain.
func (c *cluster) savedTime(j *job.Job) job.Time {
	save, answers := c.saveTimes[cmp.Or(j.Array.JobID, j.ID)]
	switch {
	case !answers || !j.IsUndisturbed():
		return never
	case j.Alloc.Resize != nil && j.RestartsToResize():
		return j.Alloc.Resize.WarnedAt + save
	case j.Attempt.Drains != nil:
		return j.Attempt.Drains.Since + save
	}
	return never
}

// endJobs reports the end of the jobs that are due.
func (c *cluster) endJobs() {
	now := c.controller.Time
	for _, j := range slices.Collect(c.controller.Snapshot().AllocatedJobs()) {
		j = c.controller.Snapshot().Job(j.ID) // the components of a heterogeneous job end with the first
		for _, share := range j.Alloc.Nodes {
			isBatchNode := share.Node == j.Alloc.BatchNode
			report := &state.AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: share.Name, Ended: isBatchNode, Released: true, At: now}
			report.TimedOut = j.InGraceTime() && j.Request.Recovery.Elastic // otherwise it would count as finished
			switch {
			case share.Released:
			case c.endTime(j) <= now, share.Leaving && share.IsReturning():
				c.controller.commit(report)
			case c.savedTime(j) <= now && isBatchNode:
				report.Result.ExitCode = job.ExitSaved
				c.controller.commit(report)
			}
		}
	}
}

var errUnsettled = errors.New("jobs still start or stop")

// settle ends jobs and runs the scheduler until nothing more happens at the current time.
func (c *cluster) settle() error {
	for range maxCyclesPerInstant {
		c.endJobs()
		changed := c.controller.lead()
		if c.afterCycle != nil {
			c.afterCycle()
		}
		if !changed || c.controller.rejected != nil {
			return c.controller.rejected
		}
	}
	return fmt.Errorf("%w after %d scheduling cycles at %s", errUnsettled, maxCyclesPerInstant, formatTime(c.controller.Time))
}

// advance moves the clock from event to event until it reaches target.
func (c *cluster) advance(target job.Time) error {
	for c.controller.Time < target {
		events := c.controller.timers()
		for j := range c.controller.Snapshot().AllocatedJobs() {
			events = append(events, c.endTime(j), c.savedTime(j))
		}
		next := target
		for _, at := range events {
			if at > c.controller.Time {
				next = min(next, at)
			}
		}
		c.controller.Time = next
		if err := c.settle(); err != nil {
			return err
		}
	}
	return nil
}

// attempts returns a record for each time that a job has started, oldest first.
func (c *cluster) attempts(id job.ID) []*job.Job {
	snap := c.controller.Snapshot()
	var list []*job.Job
	add := func(j *job.Job) {
		if j == nil || j.ID != id || j.State == job.Pending || j.Alloc == nil {
			return
		}
		if len(list) == 0 || list[len(list)-1].Attempt.Number != j.Attempt.Number {
			list = append(list, j)
		} else if j.Request.Recovery.Elastic { // it has changed its nodes without a restart
			list[len(list)-1] = j
		}
	}
	for _, record := range snap.Outbox(0) {
		add(record.Job)
	}
	add(snap.Job(id))
	return list
}
