package job

import (
	"cmp"
	"fmt"
	"strings"

	"muster/internal/english"
)

// ShortShare describes a node on which a job got much less than the default share of its GPUs; see Share.WholeCPUs.
type ShortShare struct {
	Job           string `wire:"1"` // such as 12, or 12_3 for a task of an array
	Node          string `wire:"2"`
	CPUs          uint32 `wire:"3"`
	WholeCPUs     uint32 `wire:"4"` // 0 unless CPUs are short
	MemoryMB      uint64 `wire:"5"`
	WholeMemoryMB uint64 `wire:"6"` // 0 unless memory is short
	OtherNodes    uint32 `wire:"7"` // on which the job's share is also short
}

// IsShort reports whether the job got much less of this node than the default share of its GPUs.
func (s *Share) IsShort() bool { return s.WholeCPUs != 0 || s.WholeMemoryMB != 0 }

// FindShortShare returns the short share of the first of the jobs that has one, or nil. Of several nodes it describes the one
// that lacks the most memory, since that can kill the job, and otherwise the most CPUs.
func FindShortShare(jobs ...*Job) *ShortShare {
	lack := func(got, whole uint64) uint64 { return max(whole, got) - got }
	for _, j := range jobs {
		if j.Alloc == nil {
			continue
		}
		var worst *Share
		var count uint32
		for i := range j.Alloc.Nodes {
			s := &j.Alloc.Nodes[i]
			if !s.IsShort() || s.IsSpare() {
				continue
			}
			count++
			if worst == nil || cmp.Or(
				cmp.Compare(lack(s.MemoryMB, s.WholeMemoryMB), lack(worst.MemoryMB, worst.WholeMemoryMB)),
				cmp.Compare(lack(uint64(s.CPUs), uint64(s.WholeCPUs)), lack(uint64(worst.CPUs), uint64(worst.WholeCPUs))),
			) > 0 {
				worst = s
			}
		}
		if worst != nil {
			id := j.ID.String()
			if j.Array.JobID != 0 {
				id = fmt.Sprintf("%d_%d", j.Array.JobID, j.Array.Task)
			}
			return &ShortShare{Job: id, Node: worst.Name, CPUs: worst.CPUs, WholeCPUs: worst.WholeCPUs,
				MemoryMB: worst.MemoryMB, WholeMemoryMB: worst.WholeMemoryMB, OtherNodes: count - 1}
		}
	}
	return nil
}

// String returns the line that the job's user is shown.
func (s *ShortShare) String() string {
	var amounts []string
	if s.WholeCPUs != 0 {
		amounts = append(amounts, fmt.Sprintf("%d of the %d CPUs", s.CPUs, s.WholeCPUs))
	}
	if s.WholeMemoryMB != 0 {
		amounts = append(amounts, fmt.Sprintf("%d of the %d MiB of memory", s.MemoryMB, s.WholeMemoryMB))
	}
	where := s.Node
	if s.OtherNodes > 0 {
		where += " (and too little on " + english.Count(s.OtherNodes, "other node") + ")"
	}
	return fmt.Sprintf("Job %s got only %s that go with its GPUs on %s, because other jobs held or had reserved the rest. "+
		"To wait for what it needs, request that with -c and --mem.", s.Job, strings.Join(amounts, " and "), where)
}
