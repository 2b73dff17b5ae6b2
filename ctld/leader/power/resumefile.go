package power

import (
	"cmp"
	"slices"

	"muster/ctld/leader/prolog"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// resumeDocument is the content of SLURM_RESUME_FILE, as in Slurm's Power Saving Guide.
type resumeDocument struct {
	AllNodes string      `json:"all_nodes_resume"`
	Jobs     []resumeJob `json:"jobs"`
}

// resumeJob is a job that waits for some of the nodes. Unset strings are null.
type resumeJob struct {
	Exclusive     string  `json:"exclusive"`
	Extra         *string `json:"extra"`
	Features      *string `json:"features"`
	ID            job.ID  `json:"job_id"`
	NodesAlloc    string  `json:"nodes_alloc"`
	NodesResume   string  `json:"nodes_resume"`
	OverSubscribe string  `json:"oversubscribe"`
	Partition     string  `json:"partition"`
	Priority      uint32  `json:"priority"`
	Reservation   *string `json:"reservation"`
}

// resumeFile describes the nodes to power up and the jobs that wait for them.
func resumeFile(snap *state.Snapshot, nodes []*partition.Node) *resumeDocument {
	resumed := map[job.ID][]*partition.Node{}
	for _, n := range nodes {
		for j := range snap.JobsOnNode(n.ID) {
			if j.State.IsActive() {
				resumed[j.ID] = append(resumed[j.ID], n)
			}
		}
	}
	document := &resumeDocument{AllNodes: nodeList(nodes), Jobs: []resumeJob{}}
	for id, itsNodes := range resumed {
		document.Jobs = append(document.Jobs, describeJob(snap.Job(id), itsNodes))
	}
	slices.SortFunc(document.Jobs, func(a, b resumeJob) int { return cmp.Compare(a.ID, b.ID) })
	return document
}

func describeJob(j *job.Job, resumed []*partition.Node) resumeJob {
	var allocated []string
	for i := range j.Alloc.Nodes {
		allocated = append(allocated, j.Alloc.Nodes[i].Name)
	}
	oversubscribe, exclusive := prolog.Sharing(j)
	return resumeJob{
		Exclusive:     exclusive,
		Extra:         nullable(j.Request.Extra),
		Features:      nullable(j.Request.Placement.Constraint),
		ID:            j.ID,
		NodesAlloc:    hostlist.Compress(allocated),
		NodesResume:   nodeList(resumed),
		OverSubscribe: oversubscribe,
		Partition:     j.Alloc.Partition,
		Priority:      j.Priority,
		Reservation:   nullable(j.Alloc.Reservation),
	}
}

func nullable(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
