package admit

import (
	"errors"
	"strings"
	"testing"

	"muster/api"
	"muster/internal/version"
	"muster/job"
	"muster/state"
)

func TestSnapshot_IsRefusedWhereNoNodeCanShowIt(t *testing.T) {
	c := newCore(t)
	check := func(want string, edit func(*job.Request)) {
		t.Helper()
		_, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
			j.Request.Batch.Snapshot = &job.Snapshot{ID: strings.Repeat("0", 32), Store: "/home/a/store", Root: "/home/a/project"}
			edit(&j.Request)
		})
		refusal, isRefused := errors.AsType[*api.Error](err)
		isExplained := isRefused && strings.Contains(refusal.Text, want) && strings.Contains(refusal.Hint, "--no-snapshot")
		if want == "" && err != nil || want != "" && !isExplained {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	inPartitions := func(names ...string) func(*job.Request) { return func(q *job.Request) { q.Partitions = names } }

	check("upgrade finalize", inPartitions())
	c.MustApply(t, &state.RaiseVersion{To: version.Newest})
	check("", inPartitions("one"))
	check("not the ID of a snapshot", func(q *job.Request) { q.Batch.Snapshot.ID = "../other" })
	check("not the ID of a commit", func(q *job.Request) { q.Batch.Snapshot.Commit = "a\nb" })
	check("absolute paths", func(q *job.Request) { q.Batch.Snapshot.Root = "/" })
	check("absolute paths", func(q *job.Request) { q.Batch.Snapshot.Store = "store" })

	c.MustApply(t, &state.NodeRegister{Name: "n1", BootID: "b", Journal: "j", SnapshotProblem: "no /dev/fuse"})
	check("(n1: no /dev/fuse)", inPartitions("one"))
	check("", inPartitions("one", "debug"))
	check("", func(q *job.Request) { q.Partitions, q.Batch.Snapshot = []string{"one"}, nil })
	c.MustApply(t, &state.NodeRegister{Name: "n1", BootID: "b", Journal: "j", OldestVersion: 1, NewestVersion: 1})
	check("older release", inPartitions("one"))
}
