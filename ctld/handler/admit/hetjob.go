package admit

import (
	"cmp"
	"fmt"

	"muster/accounting"
	"muster/api"
	"muster/job"
	"muster/sched/feed"
	"muster/sched/fit"
	"muster/state"
)

// checkComponents validates the components of a heterogeneous job against each other: no two may
// require the same node, and only the first may request licenses (as in Slurm 26.05).
func checkComponents(jobs []api.SubmitJob) error {
	named := map[string]int{}
	for i := range jobs {
		req := &jobs[i].Request
		if len(jobs) > 1 && req.Endpoint != nil {
			return api.Invalid("--expose does not work in a heterogeneous job; use muster port-forward")
		}
		if len(jobs) > 1 && req.Recovery.Elastic {
			return api.Invalid("--elastic is not supported for heterogeneous jobs")
		}
		if perTask, _ := taskLicenses(req); i > 0 && req.Licenses+perTask != "" { // admit rejects a malformed list
			return api.Reject(api.ErrInvalid, api.CodeLicense).WithPrefix(fmt.Sprintf("%d: license request allowed only on leader job\n", i))
		}
		if len(jobs) > 1 && req.Recovery.HangTimeout != 0 {
			return api.Invalid("--hang-timeout is not supported for heterogeneous jobs")
		}
		if len(jobs) > 1 && (req.Recovery.OnNodeFail.IsInPlace() || req.Recovery.SpareNodes > 0) {
			return api.Invalid("--spare-nodes and recovery in place are not supported for heterogeneous jobs: use --on-node-fail=requeue")
		}
		for _, node := range req.Placement.Nodes {
			if k, ok := named[node]; ok && k != i {
				return api.Reject(api.ErrInvalid, api.CodeNodeName).
					WithHint(fmt.Sprintf("components %d and %d both require node %s, but components cannot share a node", k, i, node))
			}
			named[node] = i
		}
	}
	return nil
}

// shareRestartOptions gives all components of a new heterogeneous job the options that restart it as a whole, whichever
// of them has those. Such a job restarts through the queue.
func (s *submission) shareRestartOptions(jobs []api.SubmitJob) error {
	if len(jobs) < 2 {
		return nil
	}
	var whole job.RecoveryOptions
	for i := range jobs {
		o := &jobs[i].Request.Recovery
		whole.CheckpointSignal = cmp.Or(whole.CheckpointSignal, o.CheckpointSignal)
		whole.RestartOnFailure = whole.RestartOnFailure || o.RestartOnFailure
		whole.MaxRestarts = cmp.Or(whole.MaxRestarts, o.MaxRestarts)
	}
	if whole.CheckpointSignal == (job.Signal{}) && !whole.RestartOnFailure {
		return nil
	}
	if s.snap.Version() < 2 {
		return api.Invalid("--checkpoint-signal and --restart-on-failure need cluster version 2 in a heterogeneous job; ask an administrator to finish the upgrade")
	}
	for i := range jobs {
		o := &jobs[i].Request.Recovery
		switch {
		case cmp.Or(o.CheckpointSignal, whole.CheckpointSignal) != whole.CheckpointSignal:
			return api.Invalid("--checkpoint-signal applies to all components of a heterogeneous job: give it once, and spare a step with srun --no-checkpoint-signal")
		case o.MaxRestarts != nil && *o.MaxRestarts != *whole.MaxRestarts:
			return api.Invalid("--max-restarts applies to all components of a heterogeneous job: give it once")
		case whole.RestartOnFailure && jobs[i].Requeue == job.No:
			return api.Invalid("--restart-on-failure requeues a heterogeneous job, which contradicts --no-requeue")
		}
		o.CheckpointSignal, o.RestartOnFailure, o.MaxRestarts = whole.CheckpointSignal, whole.RestartOnFailure, whole.MaxRestarts
		if o.RestartOnFailure {
			o.OnNodeFail = cmp.Or(o.OnNodeFail, job.NodeFailRequeue)
		}
	}
	return nil
}

// checkUpdatedComponent validates an updated component against the other components of its job.
func (s *submission) checkUpdatedComponent(req *job.Request) error {
	leader := s.snap.Job(s.old.Het.Leader)
	if leader == nil {
		return nil
	}
	before, after := &s.old.Request.Recovery, &req.Recovery
	if before.CheckpointSignal != after.CheckpointSignal || before.RestartOnFailure != after.RestartOnFailure {
		return api.Invalid("CheckpointSignal and RestartOnFailure of a heterogeneous job cannot be changed; submit it again with muster rerun")
	}
	var pending []state.NewJob
	components := make([]api.SubmitJob, len(leader.Het.IDs))
	for i, id := range leader.Het.IDs {
		if other := s.snap.Job(id); id == s.old.ID {
			components[i].Request = *req
			pending = append(pending, state.NewJob{Request: *req, Account: s.account, QOS: s.qos})
		} else if other != nil && other.State == job.Pending {
			components[i].Request = *other.Request
			pending = append(pending, state.NewJob{Request: *other.Request, Account: other.Account, QOS: other.QOS})
		}
	}
	if err := checkComponents(components); err != nil || s.callerIsOperator() {
		return err
	}
	return s.checkLimitsTogether(pending)
}

// checkComponentsTogether checks that the admitted components of a heterogeneous job could run at the same time,
// each in its first partition.
func (s *submission) checkComponentsTogether(components []state.NewJob) error {
	if len(components) < 2 {
		return nil
	}
	if err := s.checkLimitsTogether(components); err != nil {
		return err
	}
	var trials []fit.Trial
	for i := range components {
		c := &components[i]
		if c.Request.WantsCheckpointWarnings() && s.shortestTimeLimit(&c.Request) != s.shortestTimeLimit(&components[0].Request) {
			return api.Invalid("--checkpoint-signal warns all components of a heterogeneous job at once: give them the same --time")
		}
		waived := s.snap.Registry().LookupQOS(c.QOS).WaivedLimits()
		trial := s.trial(&c.Request, s.snap.Partition(c.Request.Partitions[0]), waived)
		trial.Reservation = s.confiningReservation(&c.Request)
		trials = append(trials, trial)
	}
	if s.cannotStart == "" && !s.testOnly && !state.FromNodes(s.snap, newComponentCluster).FitTogether(trials) {
		s.warnCannotStart("its components need nodes of their own, and there are too few")
	}
	return nil
}

// componentCluster is a second empty cluster, only for placing components side by side. That can take seconds on
// thousands of nodes, during which other submissions must not wait.
type componentCluster struct{ *fit.EmptyCluster }

func newComponentCluster(snap *state.Snapshot) componentCluster {
	return componentCluster{fit.NewEmptyCluster(feed.EmptyView(snap))}
}

// checkLimitsTogether applies the accounting limits to each component beside those before it. As in Slurm, DenyOnLimit
// also applies the limits of one job to the sum of the components, here of those with the same account and QOS.
func (s *submission) checkLimitsTogether(components []state.NewJob) error {
	rules := s.snap.Rules()
	if !rules.Limits {
		return nil
	}
	type scope struct{ account, qos, partitionQOS string }
	sums := map[scope]accounting.InUse{}
	earlier := inUseByKey{}
	for i := range components {
		c := &components[i]
		limitReq := accounting.LimitRequest{Account: c.Account, User: s.owner.User, QOS: c.QOS, Want: accounting.InUse{Submitted: 1}}
		limitReq = s.limitRequestIn(c.Request.Partitions[0], &c.Request, limitReq)
		if violation := rules.CheckSubmit(inUseSum{s.snap, earlier}, &limitReq); s.old == nil && violation.Refused() {
			return limitError(violation)
		}
		at := scope{c.Account, c.QOS, s.snap.QOSFor(limitReq.Partition)}
		sums[at] = limitReq.Want.Plus(new(sums[at]))
		total := limitReq
		total.Want = sums[at]

		violation := rules.CheckBeside(earlier, &limitReq)
		if rules.DeniesOnLimit(&limitReq) {
			if violation = cmp.Or(rules.CheckAlone(&total), violation); violation.Refused() {
				return limitError(violation)
			}
		} else if violation.Refused() {
			s.warnCannotStart("with all its components, " + violation.Detail)
		}
		for key := range accounting.UsageKeys(c.Account, s.owner.User, limitReq.Partition, c.QOS, at.partitionQOS) {
			earlier[key] = limitReq.Want.Plus(new(earlier[key]))
		}
	}
	return nil
}

// inUseByKey is an accounting.InUseSource for jobs that are not in the state.
type inUseByKey map[accounting.UsageKey]accounting.InUse

// InUse implements accounting.InUseSource.
func (m inUseByKey) InUse(key accounting.UsageKey) accounting.InUse { return m[key] }

// inUseSum adds up two sources.
type inUseSum struct{ a, b accounting.InUseSource }

// InUse implements accounting.InUseSource.
func (s inUseSum) InUse(key accounting.UsageKey) accounting.InUse {
	a := s.a.InUse(key)
	return a.Plus(new(s.b.InUse(key)))
}
