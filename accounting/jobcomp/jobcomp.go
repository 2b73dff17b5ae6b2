// Package jobcomp formats job completion records for external programs, one line of JSON per
// job.Period. It is Muster's counterpart of JobCompType in slurm.conf(5).
package jobcomp

import (
	"encoding/json"
	"fmt"
	"strings"

	"muster/job"
)

// completion defines the JSON keys and their order. Times are Unix seconds, or 0 if the event
// never happened. Values that could not be measured are 0.
type completion struct {
	Record      uint64            `json:"record"` // ledger record number; the same on all controllers
	Cluster     string            `json:"cluster"`
	JobID       job.ID            `json:"job_id"`
	ArrayJobID  job.ID            `json:"array_job_id,omitempty"`
	ArrayTaskID *uint32           `json:"array_task_id,omitempty"`
	HetJobID    job.ID            `json:"het_job_id,omitempty"`
	HetOffset   uint32            `json:"het_job_offset,omitempty"`
	Restarts    uint32            `json:"restart_cnt"`
	Name        string            `json:"name"`
	User        string            `json:"user"`
	UID         uint32            `json:"uid"`
	Account     string            `json:"account"`
	Parents     string            `json:"parent_accounts,omitempty"`
	QOS         string            `json:"qos"`
	Partition   string            `json:"partition"`
	WCKey       string            `json:"wckey,omitempty"`
	Reservation string            `json:"reservation,omitempty"`
	State       string            `json:"state"`   // as in Slurm's completion log
	Outcome     string            `json:"outcome"` // as in sacct
	Cause       string            `json:"cause,omitempty"`
	Final       bool              `json:"final"` // the job has ended
	ExitCode    uint32            `json:"exit_code"`
	Signal      uint8             `json:"signal"`
	FailedNode  string            `json:"failed_node,omitempty"`
	Submit      int64             `json:"submit"`
	Eligible    int64             `json:"eligible"`
	Start       int64             `json:"start"`
	End         int64             `json:"end"`
	Elapsed     int64             `json:"elapsed"`
	Suspended   int64             `json:"suspended"`
	Limit       *uint32           `json:"time_limit_min"` // null if unlimited or not yet determined
	Nodes       string            `json:"nodes"`
	NodeCount   uint32            `json:"node_cnt"`
	Spares      string            `json:"spare_nodes,omitempty"`
	Billing     uint64            `json:"billing"`
	CPUs        uint32            `json:"cpus"`
	MemoryMB    uint64            `json:"memory_mb"`
	GRES        map[string]uint64 `json:"gres,omitempty"`
	Licenses    map[string]uint32 `json:"licenses,omitempty"`
	CPUSeconds  float64           `json:"cpu_seconds"` // user plus system time of all steps
	MaxRSSKB    uint64            `json:"max_rss_kb"`  // see job.Consumption
	WorkDir     string            `json:"work_dir"`
	Comment     string            `json:"comment,omitempty"`
}

// Append appends the newline-terminated JSON line of a finished job to dst. record is the job's
// record number in the ledger.
func Append(dst []byte, cluster string, record uint64, j *job.Job) ([]byte, error) {
	p, q := j.Period(0), j.Request
	c := completion{
		Record: record, Cluster: cluster, JobID: j.ID, HetJobID: j.Het.Leader, HetOffset: j.Het.Offset, Restarts: j.Attempt.Number,
		User: j.Owner.User, UID: j.Owner.UID, Account: j.Account, QOS: j.QOS,
		Name: q.Name, WCKey: q.WCKey, Reservation: q.Reservation, WorkDir: q.Batch.WorkDir, Comment: q.Comment,
		Partition: strings.Join(j.Partitions(), ","), Parents: p.Terms.Parents,
		State: slurmState(p), Outcome: p.Status.String(), Final: !p.Continues,
		ExitCode: p.ExitCode, Signal: p.Signal, FailedNode: j.Attempt.Result.FailedNode,
		Submit: p.Submit.Unix(), Eligible: p.Eligible.Unix(), Start: p.Start.Unix(), End: p.End.Unix(), Elapsed: p.Elapsed, Suspended: p.Suspended,
		Nodes: p.Nodes, NodeCount: p.NodeCount, Spares: p.Spares,
		CPUSeconds: float64(p.Used.CPUTime()/1000) / 1000, MaxRSSKB: p.Used.PeakMemoryKB,
	}
	if p.Cause != 0 {
		c.Cause = p.Cause.String()
	}
	if j.Alloc != nil {
		c.Reservation = j.Alloc.Reservation
	}
	if a := &j.Array; a.JobID != 0 {
		c.ArrayJobID = a.JobID
		if a.Task != job.NoTask {
			c.ArrayTaskID = &a.Task
		}
	}
	if m := j.Times.Limit; m != job.Unlimited && m != 0 {
		n := uint32(m)
		c.Limit = &n
	}
	c.setAllocated(&p.Allocated)
	b, err := json.Marshal(&c)
	if err != nil {
		return dst, fmt.Errorf("encode completion record of job %d: %w", j.ID, err)
	}
	return append(append(dst, b...), '\n'), nil
}

// slurmState returns the state in which Slurm logs a period. It logs a job before it looks at RequeueExit.
func slurmState(p *job.Period) string {
	switch {
	case p.Status != job.StatusRequeued:
		return p.Status.String()
	case p.Cause == job.CauseExitCode && p.ExitCode != 0:
		return job.Failed.String()
	}
	return job.Pending.String()
}

func (c *completion) setAllocated(r *job.Resources) {
	c.CPUs = r.CPUs
	c.MemoryMB = r.MemoryMB
	c.Billing = r.Billing
	c.GRES = map[string]uint64{}
	for _, d := range r.GRES {
		c.GRES[strings.TrimSuffix(d.Name+":"+d.Type, ":")] = d.Count
	}
	c.Licenses = map[string]uint32{}
	for _, l := range r.Licenses {
		c.Licenses[l.Name] = l.Count
	}
}
