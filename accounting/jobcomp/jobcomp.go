// Package jobcomp formats job completion records for external programs, one line of JSON per
// finished job. It is Muster's counterpart of JobCompType in slurm.conf(5).
package jobcomp

import (
	"encoding/json"
	"fmt"

	"muster/internal/hostlist"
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
	QOS         string            `json:"qos"`
	Partition   string            `json:"partition"`
	WCKey       string            `json:"wckey,omitempty"`
	Reservation string            `json:"reservation,omitempty"`
	State       string            `json:"state"`
	ExitCode    uint32            `json:"exit_code"`
	Signal      uint8             `json:"signal"`
	FailedNode  string            `json:"failed_node,omitempty"`
	Submit      int64             `json:"submit"`
	Eligible    int64             `json:"eligible"`
	Start       int64             `json:"start"`
	End         int64             `json:"end"`
	Limit       *uint32           `json:"time_limit_min"` // null if unlimited or not yet determined
	Nodes       string            `json:"nodes"`
	NodeCount   int               `json:"node_cnt"`
	CPUs        uint32            `json:"cpus"`
	MemoryMB    uint64            `json:"memory_mb"`
	GRES        map[string]uint64 `json:"gres,omitempty"`
	CPUSeconds  float64           `json:"cpu_seconds"` // user plus system time of all steps
	MaxRSSKB    uint64            `json:"max_rss_kb"`  // peak of any step
	WorkDir     string            `json:"work_dir"`
	Comment     string            `json:"comment,omitempty"`
}

// Append appends the newline-terminated JSON line of a finished job to dst. record is the job's
// record number in the ledger.
func Append(dst []byte, cluster string, record uint64, j *job.Job) ([]byte, error) {
	c := completion{
		Record: record, Cluster: cluster, JobID: j.ID, HetJobID: j.Het.Leader, HetOffset: j.Het.Offset, Restarts: j.Attempt.Number,
		User: j.Owner.User, UID: j.Owner.UID, Account: j.Account, QOS: j.QOS,
		State: job.StateName(j.State, 0, false), ExitCode: j.Attempt.Result.ExitCode, Signal: j.Attempt.Result.Signal, FailedNode: j.Attempt.Result.FailedNode,
		Submit: j.Times.Submit.Unix(), Eligible: j.Times.Eligible.Unix(), Start: j.Times.AttemptStart().Unix(), End: j.Times.End.Unix(),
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
	c.setRequest(j.Request)
	c.setAllocation(j.Alloc)
	c.setUsage(j)
	b, err := json.Marshal(&c)
	if err != nil {
		return dst, fmt.Errorf("encode completion record of job %d: %w", j.ID, err)
	}
	return append(append(dst, b...), '\n'), nil
}

func (c *completion) setRequest(q *job.Request) {
	if q == nil {
		return
	}
	c.Name = q.Name
	c.WCKey = q.WCKey
	c.Reservation = q.Reservation
	c.WorkDir = q.Batch.WorkDir
	c.Comment = q.Comment
	if len(q.Partitions) > 0 {
		c.Partition = q.Partitions[0]
	}
}

func (c *completion) setAllocation(a *job.Allocation) {
	if a == nil {
		return
	}
	var names []string
	for i := range a.Nodes {
		n := &a.Nodes[i]
		names = append(names, n.Name)
		for _, d := range n.GRES {
			if c.GRES == nil {
				c.GRES = make(map[string]uint64)
			}
			name := d.Name
			if d.Type != "" {
				name += ":" + d.Type
			}
			c.GRES[name] += d.Count
		}
	}
	c.Nodes = hostlist.Compress(names)
	c.NodeCount = len(names)
	c.CPUs = a.CPUs
	c.MemoryMB = a.MemoryMB
}

// setUsage sums the measured usage of the batch script and the steps.
func (c *completion) setUsage(j *job.Job) {
	micros := j.Attempt.Result.Usage.UserUS + j.Attempt.Result.Usage.SystemUS
	peak := j.Attempt.Result.Usage.MaxRSSKB
	for i := range j.Attempt.Steps {
		if j.Attempt.Steps[i].ID == job.BatchStep {
			continue // already in End.Usage
		}
		u := &j.Attempt.Steps[i].Usage
		micros += u.UserUS + u.SystemUS
		peak = max(peak, u.MaxRSSKB)
	}
	c.CPUSeconds = float64(micros/1000) / 1000
	c.MaxRSSKB = peak
}
