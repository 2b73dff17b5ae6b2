package admit

import (
	"fmt"

	"muster/accounting"
	"muster/api"
	"muster/job"
	"muster/partition"
)

// deriveRecovery fills in the action and Requeue, unless they were chosen.
func (s *submission) deriveRecovery(req *job.Request) {
	req.SetImpliedAction()
	if !req.IsRequeueExplicit && (s.old == nil || req.ImpliesRequeue() != s.old.Request.ImpliesRequeue()) {
		req.Requeue = s.cluster.Policy.Requeueing.Requeue || req.ImpliesRequeue()
	}
}

// checkRecovery validates the job's response to a node failure.
func (s *submission) checkRecovery(req *job.Request) error {
	if s.components > 1 && req.Recovery.RestartOnFailure { // see shareRestartOptions
		if req.Recovery.OnNodeFail != job.NodeFailRequeue {
			return api.Invalid("--restart-on-failure requeues a heterogeneous job, so it needs --on-node-fail=requeue")
		}
		req = new(*req)
		req.Recovery.RestartOnFailure = false
	}
	if err := req.ValidateRecovery(); err != nil {
		return api.Invalid(err.Error())
	}
	return nil
}

// checkRestartLimit returns an error if the job asks for more restarts than the cluster allows.
func (s *submission) checkRestartLimit(req *job.Request) error {
	limit := s.cluster.Recovery.MaxRestartsLimit
	if n := req.Recovery.MaxRestarts; n != nil && *n > limit {
		return api.Invalid(fmt.Sprintf("--max-restarts=%d exceeds the cluster's limit of %d; request fewer restarts", *n, limit))
	}
	return nil
}

// checkSpares returns an error if the job and its spare nodes together could never run in partition
// p. Unlike an oversized job without spares, such a job is not left pending.
func (s *submission) checkSpares(req *job.Request, p *partition.Partition, waived partition.WaivedLimits) *api.Error {
	if req.Recovery.SpareNodes == 0 {
		return nil
	}
	if reason, detail := p.CheckLimits(req, waived); reason == job.ReasonPartitionNodeLimit {
		return tooManySpares(req, detail)
	}
	if s.emptyCluster().Nodes(s.trial(req, p, waived)) > 0 {
		return nil
	}
	workers := *req
	workers.Recovery.SpareNodes = 0
	nodes := s.emptyCluster().Nodes(s.trial(&workers, p, waived))
	if nodes == 0 {
		return nil // explainInfeasible names the resource that is lacking
	}
	return tooManySpares(req, fmt.Sprintf("needs %d nodes; fewer in partition %s can run it", nodes+int(req.TotalSpares()), p.Name))
}

// checkSpareLimits returns an error if the spare nodes make a job exceed an accounting limit even when
// no other job runs, whether or not its QOS has DenyOnLimit.
func (s *submission) checkSpareLimits(req *job.Request, limitReq accounting.LimitRequest) error {
	if req.Recovery.SpareNodes == 0 {
		return nil
	}
	violation := s.snap.Rules().CheckAlone(&limitReq)
	if !violation.Refused() {
		return nil
	}
	workers := *req
	workers.Recovery.SpareNodes = 0
	limitReq.Want = accounting.EnforcedUse(&workers, accounting.MinRequested(&workers, s.snap.Partition(limitReq.Partition), &s.cluster.Policy))
	if s.snap.Rules().CheckAlone(&limitReq).Refused() {
		return nil // the spares are not the cause
	}
	return api.Reject(api.ErrDenied, api.CodePolicy).WithPrefix(violation.Reason.String() + "\n").
		WithHint(fmt.Sprintf("%s; --spare-nodes=%d counts toward the job's limits", violation.Detail, req.Recovery.SpareNodes))
}

func tooManySpares(req *job.Request, detail string) *api.Error {
	return api.Reject(api.ErrInvalid, api.CodeNodeConfig).WithHint(fmt.Sprintf("with --spare-nodes=%d the job %s", req.Recovery.SpareNodes, detail))
}
