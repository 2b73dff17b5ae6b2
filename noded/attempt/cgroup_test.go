package attempt

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/noded/attempt/journal"
	"muster/noded/host/cgroup"
	"muster/noded/shepherd"
	"muster/test/framework/poll"
)

// newCgroupNode returns a node with cgroups, which must all be gone when the test ends.
func newCgroupNode(t *testing.T) *node {
	tree, err := cgroup.Open("", fmt.Sprintf("muster_test_%d_%s", os.Getpid(), t.Name()), nil)
	if err != nil {
		t.Skipf("needs cgroups: %v", err)
	}
	n := &node{t: t, dir: t.TempDir(), tree: tree}
	n.start(&shepherd.Welcome{Instance: n.Instance()})
	t.Cleanup(func() {
		n.stop()
		if left := tree.List(); len(left) > 0 {
			t.Errorf("cgroups %q remain", left)
		}
		tree.Sweep(nil)
		tree.Close()
	})
	return n
}

// endScript reports that the batch script of a job has run and succeeded.
func (n *node) endScript(id uint32) {
	k := shepherd.Key{Job: id}
	n.event(&shepherd.Event{Started: &shepherd.Process{Key: k, PID: noPID}})
	n.event(&shepherd.Event{Exited: &shepherd.Exit{Key: k}})
}

// A mount on a cgroup prevents its removal.
func TestRelease_DoesNotWaitForRemovalOfEmptyCgroups(t *testing.T) {
	n := newCgroupNode(t)
	n.launch(1, true)
	step := n.tree.FindJob("job_1").V2Dir()
	mountErr := unix.Mount(step, step, "", unix.MS_BIND, "")
	defer unix.Unmount(step, unix.MNT_DETACH)
	n.endScript(1)
	n.released(1)
	if mountErr != nil {
		t.Skipf("needs a v2 hierarchy and permission to mount: %v", mountErr)
	}
	n.stop()
	if got := n.tree.List(); !slices.Equal(got, []string{"job_1"}) {
		t.Errorf("cgroups = %q, want job_1 to remain", got)
	}
	if err := unix.Unmount(step, unix.MNT_DETACH); err != nil {
		t.Error(err)
	}
	n.start(&shepherd.Welcome{Instance: n.Instance()}) // removes it
}

// noded can die after a job's release is on disk, with its launch record and its cgroups still in place.
func TestCgroups_OfReleasedJobRemovedAtRestart(t *testing.T) {
	n := newCgroupNode(t)
	n.launch(1, true)
	n.launch(2, false)
	n.endScript(1)
	n.released(1)
	poll.Until(t, "the cgroups are removed", func() bool { return n.tree.FindJob("job_1") == nil })
	l := &pb.Launch{Attempt: &pb.Attempt{Job: 1}, BootId: "boot", JournalId: n.set.cfg.Journal.ID, Batch: true}
	_, err1 := n.tree.CreateJob("job_1", cgroup.Limits{}, true)
	err2 := n.set.cfg.Records.Add(journal.Record{Launch: l, TrackerID: "job_1"}, func() *journal.State { return new(journal.State) })
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	n.restart(&shepherd.Welcome{Instance: n.Instance()})
	if got := n.tree.List(); !slices.Equal(got, []string{"job_2"}) {
		t.Errorf("cgroups = %q, want only that of the running job", got)
	}
	n.reconcile(&pb.DesiredState{Full: true})
	n.released(2)
}

// A process in a frozen v1 cgroup survives SIGKILL, like one that is stuck in a driver.
func TestRelease_WaitsForUnkillableProcess(t *testing.T) {
	n := newCgroupNode(t)
	n.launch(1, true)
	v2 := n.tree.FindJob("job_1").V2Dir()
	freezer := fmt.Sprint("/sys/fs/cgroup/freezer/muster_test_unkillable_", os.Getpid())
	if v2 == "" || os.Mkdir(freezer, 0o755) != nil {
		n.endScript(1)
		n.released(1)
		t.Skip("needs the v1 freezer next to a v2 hierarchy")
	}
	defer os.Remove(freezer)
	write := func(dir, file, text string) {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0); err != nil {
			t.Error(err)
		}
	}
	stuck := exec.Command("sleep", "300")
	if err := stuck.Start(); err != nil {
		t.Fatal(err)
	}
	defer stuck.Wait()
	defer stuck.Process.Kill()
	write(v2, "cgroup.procs", strconv.Itoa(stuck.Process.Pid))
	write(freezer, "cgroup.procs", strconv.Itoa(stuck.Process.Pid))
	write(freezer, "freezer.state", "FROZEN")
	defer write(freezer, "freezer.state", "THAWED")
	poll.Until(t, "the process is frozen", func() bool {
		state, _ := os.ReadFile(filepath.Join(freezer, "freezer.state"))
		return string(state) == "FROZEN\n"
	})

	n.endScript(1)
	n.await("the end of the job", func() bool { return slices.ContainsFunc(n.reports, (*pb.Report).GetEnded) })
	n.launch(2, true) // a whole job later, the first must still hold its resources
	n.endScript(2)
	n.released(2)
	n.onLoop(func() {
		if slices.ContainsFunc(n.reports, func(r *pb.Report) bool { return r.Released && r.Attempt.Job == 1 }) {
			t.Error("the job was released while its process existed")
		}
	})
	write(freezer, "freezer.state", "THAWED")
	n.released(1)
}
