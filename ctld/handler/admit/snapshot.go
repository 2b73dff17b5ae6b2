package admit

import (
	"cmp"
	"fmt"
	"strings"

	"muster/api"
	"muster/job"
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
	var example string
	for _, name := range req.Partitions {
		p := s.snap.Partition(name)
		if p == nil {
			continue
		}
		for _, id := range p.Nodes {
			switch n := s.snap.Node(id); {
			case !n.RefusesSnapshotOf(req) && !n.IsOlderThan(2):
				return nil
			case example == "":
				example = n.Name + ": " + cmp.Or(n.SnapshotProblem, "it runs an older release")
			}
		}
	}
	if example == "" { // other checks deal with a partition without nodes
		return nil
	}
	return refuse(api.ErrInvalid, fmt.Sprintf("no node in %s can show a job its snapshot (%s)", strings.Join(req.Partitions, ","), example))
}
