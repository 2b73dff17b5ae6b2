package admit

import (
	"cmp"
	"fmt"
	"strings"

	"muster/api"
	"muster/job"
	"muster/partition"
)

const hintNoSnapshot = "with --no-snapshot, the job runs its files as they are when it starts"

// checkSnapshot rejects a job with a snapshot that no node of its partitions can show.
func (s *submission) checkSnapshot(req *job.Request) error {
	snapshot := req.Batch.Snapshot
	if snapshot == nil {
		return nil
	}
	refuse := func(kind api.ErrorKind, text string) error {
		return &api.Error{Kind: kind, Text: text, Hint: hintNoSnapshot}
	}
	if s.snap.Version() < 2 {
		return refuse(api.ErrState, "--snapshot does not work until an administrator finishes the upgrade with muster upgrade finalize")
	}
	if err := snapshot.Validate(); err != nil {
		return refuse(api.ErrInvalid, err.Error())
	}
	var example *partition.Node
	for _, name := range req.Partitions {
		p := s.snap.Partition(name)
		if p == nil {
			continue
		}
		for _, id := range p.Nodes {
			n := s.snap.Node(id)
			if !n.RefusesSnapshotOf(req) {
				return nil
			}
			example = cmp.Or(example, n)
		}
	}
	if example == nil { // other checks deal with a partition without nodes
		return nil
	}
	return refuse(api.ErrInvalid, fmt.Sprintf("no node in %s can show a job its snapshot (%s: %s)",
		strings.Join(req.Partitions, ","), example.Name, example.SnapshotProblem))
}
