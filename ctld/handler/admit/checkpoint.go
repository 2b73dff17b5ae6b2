package admit

import (
	"cmp"
	"fmt"
	"syscall"

	"muster/api"
	"muster/job"
)

// defaultTimeToSave is the time, in seconds, of a --checkpoint-signal that names none.
const defaultTimeToSave = 60

// maxElasticSizes bounds the sizes that completeElastic lists.
const maxElasticSizes = 4096

// completeElastic gives an elastic job --checkpoint-signal=none unless it has that option. It also lists the sizes that
// --segment allows, because placement ignores that option in a topology without blocks.
func (s *submission) completeElastic(req *job.Request) error {
	if !req.Recovery.Elastic {
		return nil
	}
	wasShrunk := s.old != nil && s.old.Request.Recovery.Elastic && s.old.Request.Size.MaxNodes == s.old.Request.Size.MinNodes // while it ran
	if req.Size.MaxNodes == req.Size.MinNodes && !wasShrunk {
		return api.Invalid(job.ErrElasticRange.Error())
	}
	if !req.WantsCheckpointWarnings() {
		req.Recovery.IsSignalImplied = true
		req.Recovery.CheckpointSignal.Before = defaultTimeToSave
		if s.shortestTimeLimit(req) == 1 {
			req.Recovery.CheckpointSignal.Before /= 2
		}
	}
	size := &req.Size
	if step := req.Placement.Segment; step > 1 && len(size.NodeCounts) == 0 && size.MaxNodes/step <= maxElasticSizes {
		for n := size.MinNodes / step; n <= size.MaxNodes/step; n++ {
			size.NodeCounts = append(size.NodeCounts, n*step)
		}
	}
	return nil
}

// checkCheckpointSignal validates --checkpoint-signal against the job's other options.
func (s *submission) checkCheckpointSignal(req *job.Request) error {
	if !req.WantsCheckpointWarnings() {
		return nil
	}
	signal := req.Recovery.CheckpointSignal
	number := syscall.Signal(signal.Number)
	limit := s.shortestTimeLimit(req)
	problem := ""
	switch {
	case signal.Number > maxSignal || signal.Resv || signal.Before == 0 || signal.Shell && signal.Number == 0:
		problem = "must have the form [B:]SIGNAL[@SECONDS] or none[@SECONDS], with at least 1 second"
	case number == syscall.SIGKILL || number == syscall.SIGSTOP:
		problem = "needs a signal that a program can handle, such as USR1"
	case req.Interactive || req.Cron.Spec != "":
		problem = "applies only to jobs submitted with sbatch; use --signal"
	case !req.Requeue && !req.Recovery.OnNodeFail.IsInPlace():
		problem = "contradicts --no-requeue, because the job could not be resumed; use --signal for a warning alone"
	case limit != 0 && uint64(signal.Before) >= uint64(limit)*60:
		problem = fmt.Sprintf("allows %d seconds to save, which leaves nothing of a time limit of %d min; raise that, or give fewer seconds after the @", signal.Before, limit)
	}
	if problem != "" && req.Recovery.Elastic {
		problem += " (--elastic implies this option)"
	}
	if problem != "" {
		return api.Invalid("--checkpoint-signal " + problem)
	}
	if (s.old == nil || !s.old.Request.WantsCheckpointWarnings()) && !s.cluster.Recovery.ResumeAfterTimeLimit {
		s.messages = append(s.messages, "warning: this cluster does not resume jobs after their time limit ([recovery] resume_after_time_limit)")
	}
	return nil
}

// shortestTimeLimit returns the lowest time limit that a job can start with, or 0 if it has none.
func (s *submission) shortestTimeLimit(req *job.Request) job.Minutes {
	var shortest job.Minutes
	for _, name := range req.Partitions {
		p := s.snap.Partition(name)
		if p == nil {
			continue
		}
		limit := cmp.Or(req.Timing.MinLimit, p.TimeLimitFor(req))
		if shortest == 0 || limit != 0 && limit < shortest {
			shortest = limit
		}
	}
	return shortest
}
