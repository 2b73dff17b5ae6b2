package admit

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"muster/api"
	"muster/job"
	"muster/partition"
)

// obstacle is why a job cannot start in a partition until one of them is changed.
type obstacle struct {
	rejection *api.Error
	// isLimit is set if the job is queued nevertheless, unless the cluster has EnforcePartLimits.
	isLimit bool
	// isHardware is set if the partition admits the job, but its nodes do not suit it.
	isHardware bool
	// notice is what Slurm tells an interactive job that is queued nevertheless, or "".
	notice string
}

// exceedsPartition returns the obstacle for a job that is too large. The partition may grow.
func exceedsPartition(code api.Code, detail string) *obstacle {
	return &obstacle{rejection: api.Reject(api.ErrInvalid, code).WithHint(detail), isLimit: true, notice: api.CodePartitionConfig.Text()}
}

// checkPartitions checks that all the job's partitions exist and that at least one accepts new
// jobs, admits the user and could run the job if it were empty. With EnforcePartLimits=ALL, every one must
// admit it. It warns if the job is queued although it can start in none.
func (s *submission) checkPartitions(req *job.Request) error {
	if len(req.Partitions) == 0 {
		return api.Reject(api.ErrInvalid, api.CodeNoPartition).WithHint("use --partition, or mark a partition as the default in cluster.toml")
	}
	requester := s.requester()
	req.Size.LikelyNodes = 0
	if !requester.Waived.MinNodes {
		if err := s.raiseMinNodes(req); err != nil {
			return err
		}
	}
	var rejections, obstacles []*obstacle
	for _, name := range req.Partitions {
		p := s.snap.Partition(name)
		if p == nil {
			return api.Reject(api.ErrInvalid, api.CodePartition).WithPrefix("invalid partition specified: " + name + "\n")
		}
		if p.RequiresTime && req.Timing.Limit == 0 {
			return api.Reject(api.ErrInvalid, api.CodeTimeLimit).WithHint("partition " + p.Name + " has no default time limit; add --time")
		}
		if p.State == partition.PartitionDown && len(req.Partitions) == 1 {
			if s.immediate {
				return api.Reject(api.ErrInvalid, api.CodePartitionDown)
			}
			s.notifyWaiting(api.CodePartitionDown.Text())
		}
		switch o, isQueued := s.findObstacle(req, p, requester); {
		case o == nil:
		case isQueued:
			obstacles = append(obstacles, o)
		default:
			rejections = append(rejections, o)
		}
	}
	if len(rejections) == len(req.Partitions) {
		return rejections[0].rejection
	}
	for _, o := range rejections {
		if !o.isHardware && s.cluster.Policy.EnforcePartLimits == "ALL" {
			return o.rejection
		}
	}
	if len(rejections)+len(obstacles) == len(req.Partitions) {
		s.notifyWaiting(obstacles[0].notice)
		cause, _, _ := strings.Cut(cmp.Or(obstacles[0].rejection.Hint, obstacles[0].rejection.Text), "\n")
		s.warnCannotStart(cause)
	}
	// The scheduler repeats the other checks, but does not know where the job was submitted.
	req.Partitions = slices.DeleteFunc(slices.Clone(req.Partitions), func(name string) bool {
		return !s.snap.Partition(name).AllowsSubmitHost(req.Batch.SubmitHost)
	})
	return nil
}

// findObstacle returns why a job cannot start in p, or nil, and whether Slurm queues it there anyway. That
// includes a held job that does not fit, because it may be changed before it is released.
func (s *submission) findObstacle(req *job.Request, p *partition.Partition, requester *partition.Requester) (o *obstacle, isQueued bool) {
	if !p.AcceptsJobs() {
		return &obstacle{rejection: api.Reject(api.ErrInvalid, api.CodePartitionUnavailable)}, false
	}
	if err := s.checkSpares(req, p, requester.Waived); err != nil {
		return &obstacle{rejection: err}, false
	}
	enforce := s.cluster.Policy.EnforcePartLimits
	isLenient := enforce == "" || enforce == "NO"
	access := s.checkAccess(req, p, requester)
	if access != nil && !(access.isLimit && isLenient) {
		return access, false
	}
	trial := s.trial(req, p, requester.Waived)
	if nodes := s.emptyCluster().Nodes(trial); nodes > 0 {
		req.Size.LikelyNodes = cmp.Or(req.Size.LikelyNodes, uint32(max(0, nodes-int(req.TotalSpares()))))
		return cmp.Or(access, s.findShortage(trial, requester.QOS)), true
	}
	o = s.explainInfeasible(trial)
	o.isHardware = !o.isLimit
	if o.isHardware && s.snap.ExpectsNodes(p) {
		cause := cmp.Or(o.rejection.Hint, "no node has the requested features and resources")
		o.rejection = o.rejection.WithHint(fmt.Sprintf("%s; partition %s waits for further nodes to report their hardware", cause, p.Name))
		return cmp.Or(access, o), true
	}
	if o.isLimit && isLenient || o.isHardware && s.held {
		return cmp.Or(access, o), true
	}
	return o, false
}

// raiseMinNodes raises the job's node count to its partition's minimum (slurm.conf(5), MinNodes),
// unless the job's own maximum is lower. With several partitions it uses the lowest minimum; the
// scheduler applies the higher ones per partition.
func (s *submission) raiseMinNodes(req *job.Request) error {
	minNodes := uint32(math.MaxUint32)
	for _, name := range req.Partitions {
		if p := s.snap.Partition(name); p != nil {
			minNodes = min(minNodes, p.MinNodes)
		}
	}
	if minNodes == math.MaxUint32 || !partition.GrowsToMinNodes(req, minNodes) {
		return nil
	}
	removeTaskLicenses(req)
	req.Size.MinNodes = minNodes
	return cmp.Or(addTaskLicenses(req), s.checkLicenses(req))
}

// checkAccess applies a partition's access rules and limits, and returns nil if the job passes them.
func (s *submission) checkAccess(req *job.Request, p *partition.Partition, requester *partition.Requester) *obstacle {
	if host := req.Batch.SubmitHost; !p.AllowsSubmitHost(host) {
		hint := fmt.Sprintf("partition %s accepts jobs only from %s, not from %s", p.Name, p.AllocNodes, host)
		return &obstacle{rejection: api.Reject(api.ErrDenied, api.CodeDenied).WithHint(hint)}
	}
	limit := func(rejection *api.Error) *obstacle { return &obstacle{rejection: rejection, isLimit: true} }
	reason, detail := p.CheckJob(req, requester)
	switch reason {
	case job.ReasonNone:
		return nil
	case job.ReasonSystemFailure: // the scheduler decides once the groups are known
		s.notifyWaiting(detail)
		return nil
	case job.ReasonAccountNotAllowed:
		return limit(&api.Error{Kind: api.ErrDenied, Text: "Job's account not permitted to use this partition (" + detail + ")"})
	case job.ReasonQOSNotAllowed:
		return limit(&api.Error{Kind: api.ErrDenied, Text: "Job's QOS not permitted to use this partition (" + detail + ")"})
	case job.ReasonPartitionNodeLimit:
		return exceedsPartition(api.CodeNodeCount, detail)
	case job.ReasonPartitionTimeLimit:
		return limit(api.Reject(api.ErrInvalid, api.CodeTimeLimit).WithHint(detail))
	case job.ReasonPartitionConfig:
		if !p.AllowsGroups(requester) {
			return limit(api.Reject(api.ErrDenied, api.CodeGroup).WithHint(detail))
		}
	}
	return &obstacle{rejection: api.Reject(api.ErrDenied, api.CodeDenied).WithHint(detail)}
}

// notifyWaiting tells the user of an interactive allocation that the partition cannot currently run
// it, in Slurm's words. Batch submissions get no notice, because nobody is waiting on them.
func (s *submission) notifyWaiting(text string) {
	if text != "" && s.r.Method == api.MethodAllocate.Name && !slices.Contains(s.messages, text) {
		s.messages = append(s.messages, text)
	}
}

// warnCannotStart warns that a job is queued although waiting will not help. It gives only a job's first cause.
func (s *submission) warnCannotStart(cause string) {
	if s.cannotStart == "" && !s.testOnly {
		s.messages = append(s.messages, api.WarningCannotStart+cause)
	}
	s.cannotStart = cmp.Or(s.cannotStart, cause)
}
