package property

import (
	"strings"
	"testing"

	"muster/api"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
)

// submitAs submits a default job, modified by edit, as uid and runs a scheduling cycle. It returns
// the job's record, or nil if the job was rejected.
func (tc *testCluster) submitAs(uid uint32, edit func(*job.Request)) *job.Job {
	id, err := tc.Submit(tc.t, uid, func(j *api.SubmitJob) { edit(&j.Request) })
	if err != nil {
		return nil
	}
	for _, c := range feed.Commands(sched.Schedule(tc.feed.Update(tc.Snapshot()), tc.Time, tc.budget), tc.Snapshot()) {
		tc.commit(c)
	}
	return tc.Snapshot().Job(id)
}

func isRunning(j *job.Job) bool { return j != nil && j.State == job.Running }

func TestAccess_AccountListsIncludeSubaccounts(t *testing.T) {
	const partitions = "[[partition]]\nname = \"allow\"\nallow_accounts = [\"phys\"]\n[[partition]]\nname = \"deny\"\ndeny_accounts = [\"phys\"]\n"
	for account, isSubaccount := range map[string]bool{"lasers": true, "bio": false} {
		tc := newTwoNodeCluster(t, partitions)
		for _, line := range []string{"add account phys,bio", "add account optics parent=phys", "add account lasers parent=optics", "add user alice account=lasers,bio"} {
			if _, err := tc.Sacctmgr(t, 0, line); err != nil {
				t.Fatal(err)
			}
		}
		for name, accounts := range map[string]string{"allow": "phys", "deny": "-phys"} {
			if _, err := tc.Reserve(t, "create", name, strings.Fields(tc.nextHalfHour()+" CoreCnt=1 Accounts="+accounts)...); err != nil {
				t.Fatal(err)
			}
			want := isSubaccount == (name == "allow")
			if j := tc.submitAs(1000, func(r *job.Request) {
				r.Account = account
				r.Partitions = []string{name}
			}); isRunning(j) != want {
				t.Errorf("account %s in partition %s: running = %t, want %t", account, name, !want, want)
			}
			if j := tc.submitAs(1000, func(r *job.Request) {
				r.Account = account
				r.Reservation = name
			}); isRunning(j) != want {
				t.Errorf("account %s in reservation %s: running = %t, want %t", account, name, !want, want)
			}
		}
	}
}

func TestAccess_RootMayUseAnyReservation(t *testing.T) {
	for _, names := range []string{"a", "a,b"} {
		tc := newTwoNodeCluster(t, "")
		tc.reserve("a", "Nodes=n1")
		tc.reserve("b", "Nodes=n2")
		if !isRunning(tc.submitAs(0, func(r *job.Request) { r.Reservation = names })) {
			t.Errorf("root's job is not running in reservation %s", names)
		}
	}
}

func TestAccess_FloatingReservationRejectsJobs(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.reserveAt(tc.Time+600_000, "r", "Nodes=n1 Duration=30 Flags=TIME_FLOAT")
	if tc.submitAs(1000, func(r *job.Request) { r.Reservation = "r" }) != nil {
		t.Error("job in a TIME_FLOAT reservation was accepted, want it rejected")
	}
}

func TestReservation_SetsDefaultPartition(t *testing.T) {
	tc := newTwoNodeCluster(t, "")
	tc.reserve("r", "PartitionName=short")
	for line, want := range map[string]string{"": "short", "partition=main": "main"} {
		if got := tc.requireRunningAfter(tc.sbatch("time=5 reservation=r "+line).ID, 0).Alloc.Partition; got != want {
			t.Errorf("%q: runs in %s, want %s", line, got, want)
		}
	}
}
