package admit

import (
	"fmt"
	"math"
	"slices"

	"muster/accounting"
	"muster/ctld/service"
	"muster/gres"
	"muster/job"
	"muster/partition"
)

// noEffect follows the name of an option, as in the warnings of the commands.
const noEffect = " has no effect here: "

// warnOfDormantOptions tells the user about the options that can have no effect in this cluster. The job is admitted,
// because scripts carry such options from site to site, and its result does not depend on them.
func (s *submission) warnOfDormantOptions(req *job.Request) error {
	var before []string
	if s.old != nil {
		before = s.dormantOptions(s.old.Request)
	}
	for _, text := range s.dormantOptions(req) {
		if !slices.Contains(before, text) {
			s.notify("warning: " + text)
		}
	}
	return nil
}

func (s *submission) dormantOptions(req *job.Request) (texts []string) {
	policy := &s.cluster.Policy
	inNoPartition := func(has func(*partition.Partition) bool) bool {
		return !slices.ContainsFunc(req.Partitions, func(name string) bool {
			p := s.snap.Partition(name)
			return p == nil || has(p)
		})
	}
	hasTopology := func(p *partition.Partition) bool { return s.snap.TopologyOf(p) != nil }
	hasBlocks := func(p *partition.Partition) bool { return hasTopology(p) && s.snap.TopologyOf(p).Block }
	sharesCores := func(p *partition.Partition) bool { return p.JobsPerCoreFor(req) > 1 }
	place := &req.Placement
	for _, o := range []struct {
		isDormant   bool
		name, cause string
	}{
		{place.Switches > 0 && inNoPartition(hasTopology), "--switches", "the job's partition has no topology"},
		{place.Segment > 1 && !req.Recovery.Elastic && req.Recovery.SpareNodes == 0 && inNoPartition(hasBlocks), "--segment", "the job's partition has no topology of blocks"},
		{place.Sharing == job.ExclusiveTopo && inNoPartition(hasTopology), "--exclusive=topo", "the job's partition has no topology"},
		{place.Sharing == job.Oversubscribe && inNoPartition(sharesCores), "--oversubscribe", "the job's partition does not let jobs share cores"},
		{req.Nice != 0 && !policy.Priority.Multifactor && policy.Order != partition.OrderBalanced, "--nice", "[priority] has multifactor = false"},
		{req.OOMKillStep == job.Yes && !policy.Tasks.ConstrainMemory, "--oom-kill-step", "[policy] has constrain_memory = false"},
		{req.Recovery.OnStraggler == job.StragglerReport && s.cluster.Recovery.StragglerWindow == 0, "--on-straggler", "[recovery] has straggler_window = 0"},
	} {
		if o.isDormant {
			texts = append(texts, o.name+noEffect+o.cause)
		}
	}
	if req.Mail.Types == 0 {
		return texts
	}
	// The leader, which admits jobs, also sends the mail.
	if err := service.CheckMailProgram(s.cluster); err != nil {
		text := "--mail-type" + noEffect + "no mail will be sent, because " + err.Error()
		if len(s.cluster.Notify.UserWebhookHosts) > 0 {
			text += "; muster notify can send messages to a webhook instead"
		}
		texts = append(texts, text)
	}
	return texts
}

// limitMemoryPerGPU applies max_mem_per_cpu to --mem-per-gpu. As with the other options for memory, a job that exceeds
// the limit gets more CPUs. In several partitions, it gets enough for the lowest limit.
func (s *submission) limitMemoryPerGPU(req *job.Request) error {
	if req.Memory.Per != job.MemoryPerGPU || s.snap.Version() < 2 {
		return nil
	}
	policy := &s.cluster.Policy
	for _, name := range req.Partitions {
		p := s.snap.Partition(name)
		if p == nil || p.AllocatesWholeNodes(req) {
			continue
		}
		limit := policy.MaxMemoryFor(p)
		if limit.Per != job.MemoryPerCPU || limit.MB == 0 {
			continue
		}
		least := accounting.MinRequested(req, p, policy)
		perGPU := (req.Memory.MB + limit.MB - 1) / limit.MB
		needed := perGPU * least.Get(gres.GPUTRES)
		if least.CPUs >= needed {
			continue
		}
		if size := &req.Size; size.CPUsPerTask > 0 || size.TasksPerGPU > 0 { // which exclude --cpus-per-gpu
			perTask := uint64(max(1, size.CPUsPerTask))
			size.CPUsPerTask = uint16(min((perTask*needed+least.CPUs-1)/least.CPUs, math.MaxUint16))
			size.MinCPUs = max(size.MinCPUs, size.LeastCPUs())
			s.notify(fmt.Sprintf("the job gets %d CPUs per task, because partition %s allows %d MB of memory per CPU", size.CPUsPerTask, name, limit.MB))
		} else {
			req.GRES.CPUsPerGPU = uint16(min(perGPU, math.MaxUint16))
			s.notify(fmt.Sprintf("the job gets %d CPUs per GPU, because partition %s allows %d MB of memory per CPU", perGPU, name, limit.MB))
		}
	}
	return nil
}
