package sbatch

import (
	"os"
	"strings"
	"testing"

	"muster/api"
	"muster/internal/taskset"
	"muster/job"
	"muster/slurm/opt"
)

func exampleSnapshot() *job.Snapshot {
	return &job.Snapshot{ID: strings.Repeat("ab", 16), Store: "/home/a/store", Root: "/work", Commit: "08d3da5", Files: 3}
}

func TestRerun_KeepsTheSnapshotUnlessToldOtherwise(t *testing.T) {
	for _, test := range []struct {
		rerun Rerun
		want  string // same, none, or part of the error
	}{
		{Rerun{}, "same"},
		{Rerun{Script: []byte("#!/bin/sh\n#SBATCH --snapshot\n")}, "same"},
		{Rerun{Options: []string{"--snapshot", "-n2", ":", "-n3"}}, "same"},
		{Rerun{Options: []string{}}, "same"}, // as for a job that has inherited it
		{Rerun{More: []string{"--no-snapshot"}}, "none"},
		{Rerun{More: []string{"--snapshot"}}, "only a command on the cluster"},
	} {
		_, original := submitted(t, "#!/bin/sh\n", nil)
		original.Request.Invocation.Options = []string{"--snapshot"}
		original.Request.Batch.Snapshot = exampleSnapshot()
		request, notes, err := test.rerun.Request(original)
		if err != nil {
			if !strings.Contains(err.Error(), test.want) {
				t.Errorf("%+v: %v", test.rerun, err)
			}
			continue
		}
		for _, j := range request.Jobs {
			got := map[*job.Snapshot]string{nil: "none", original.Request.Batch.Snapshot: "same"}[j.Request.Batch.Snapshot]
			if got != test.want || strings.Contains(strings.Join(notes, ""), "without your later edits") != (got == "same") {
				t.Errorf("%+v: got %q with notes %q, want %s", test.rerun, got, notes, test.want)
			}
		}
	}
}

func TestRemote_RefusesASnapshot(t *testing.T) {
	remote := Remote{Script: []byte("#!/bin/sh\n#SBATCH --snapshot\n"), Dir: "/work"}
	if _, _, err := remote.Request(); err == nil || !strings.Contains(err.Error(), "--no-snapshot") {
		t.Errorf("got %v", err)
	}
	remote.Options = [][]string{{"--no-snapshot"}}
	if _, _, err := remote.Request(); err != nil {
		t.Errorf("with --no-snapshot: %v", err)
	}
}

func TestAttach_GivesAllComponentsTheInheritedSnapshot(t *testing.T) {
	parent := opt.EncodeSnapshot(exampleSnapshot())
	for _, test := range []struct {
		modes     [2]opt.SnapshotMode
		inherited string
		want      string // same, nobind, none, or part of the error
	}{
		{[2]opt.SnapshotMode{}, "", "none"},
		{[2]opt.SnapshotMode{}, parent, "same"},
		{[2]opt.SnapshotMode{1: opt.SnapshotOn}, parent, "same"},
		{[2]opt.SnapshotMode{opt.SnapshotNoBind}, parent, "nobind"},
		{[2]opt.SnapshotMode{opt.SnapshotOff}, parent, "none"},
		{[2]opt.SnapshotMode{opt.SnapshotOff, opt.SnapshotOn}, parent, "once"},
		{[2]opt.SnapshotMode{}, "1", "MUSTER_SNAPSHOT is damaged"},
	} {
		request := &api.SubmitRequest{Jobs: make([]api.SubmitJob, 2)}
		request.Jobs[0].Request.Batch.SubmitDir = t.TempDir()
		jobs := []*opt.Options{{Client: opt.ClientOptions{Snapshot: test.modes[0]}}, {Client: opt.ClientOptions{Snapshot: test.modes[1]}}}
		err := new(Snapshots).Attach(request, jobs, test.inherited)
		for _, j := range request.Jobs {
			got := "none"
			switch s := j.Request.Batch.Snapshot; {
			case err != nil:
				got = err.Error()
			case s != nil && s.NoBind:
				got = "nobind"
			case s != nil && *s == *exampleSnapshot():
				got = "same"
			}
			if !strings.Contains(got, test.want) {
				t.Errorf("%v, %q: got %s, want %s", test.modes, test.inherited, got, test.want)
			}
		}
	}
}

func TestFindStore_KeepsRootOutOfAnotherUsersHome(t *testing.T) {
	home := t.TempDir()
	if os.Geteuid() != 0 || os.Chown(home, 1000, 1000) != nil {
		t.Skip("requires root")
	}
	t.Setenv("HOME", home)
	if _, err := new(Snapshots).findStore(); err == nil || !strings.Contains(err.Error(), "another user") {
		t.Errorf("got %v", err)
	}
}

func TestRerun_RefusesAMissingProjectWithAStepThatKeepsTheSelectedTasks(t *testing.T) {
	for _, more := range [][]string{nil, {"--chdir", t.TempDir()}, {"--snapshot"}, {"--snapshot", "--chdir=."}} {
		_, original := submitted(t, "#!/bin/sh\n", []string{"--array=0-3"})
		original.Array, original.Failed = job.Array{JobID: 7, Task: job.NoTask}, taskset.Of(1)
		b := &original.Request.Batch
		b.Snapshot = exampleSnapshot()
		b.Snapshot.Root = t.TempDir() + "/gone"
		b.SubmitDir, b.WorkDir = b.Snapshot.Root, b.Snapshot.Root
		_, _, err := (&Rerun{More: more, Failed: true, Snapshots: new(Snapshots)}).Request(original)
		for _, want := range []string{"no longer at " + b.Snapshot.Root, "symbolic link", "muster rerun --failed 7 -- --snapshot --chdir DIR"} {
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: got %v, want %q", more, err, want)
			}
		}
	}
}
