package quota

import (
	"slices"
	"strings"
	"testing"

	"muster/job"
)

// newJob parses an entry of parseJob. A leading "!" makes the job unreclaimable, and a "+" urgent.
func newJob(t *testing.T, entry string) *Job {
	t.Helper()
	account, use := parseJob(t, strings.TrimLeft(entry, "!+"))
	return &Job{Account: account, Use: *use, Reclaimable: entry[0] != '!', Urgency: uint32(strings.Count(entry, "+"))}
}

// newLedger returns the ledger of a cluster with 48 GPUs. Its jobs have IDs from 1, in the order of
// their starts.
func newLedger(t *testing.T, accounts, running []string) *Ledger {
	t.Helper()
	var jobs []Job
	for i, entry := range slices.Backward(running) {
		j := newJob(t, entry)
		j.ID = job.ID(i + 1)
		j.Start = job.Time(i + 1)
		jobs = append(jobs, *j)
	}
	return NewLedger(newRegistry(t, accounts), parseTRES(t, "gres/gpu=48,gres/gpu:h100=8"), jobs)
}

func TestClaimOf(t *testing.T) {
	flat := []string{"root/a gres/gpu=16", "root/b cpu=100", "root/c"}
	nested := []string{"root/p gres/gpu=32", "p/a gres/gpu=24", "p/b", "p/zero gres/gpu=0"}
	typed := []string{"root/a gres/gpu:h100=8", "root/b gres/gpu=12,gres/gpu:h100=4", "root/c gres/gpu=8"}
	for _, tc := range []struct {
		name     string
		accounts []string
		running  []string
		job      string
		want     Claim
	}{
		{"up to the guarantee", flat, []string{"a gres/gpu=8"}, "a cpu=4,gres/gpu=8", FullClaim},
		{"one above", flat, []string{"a gres/gpu=8"}, "a gres/gpu=9", NoClaim},
		{"others' use is irrelevant", flat, []string{"c gres/gpu=32"}, "a gres/gpu=16", FullClaim},
		{"no guarantee", flat, nil, "c gres/gpu=1", NoClaim},
		{"unknown account", flat, nil, "x gres/gpu=1", NoClaim},
		{"CPU guarantee does not cover GPUs", flat, nil, "b cpu=1,gres/gpu=1", NoClaim},
		{"GPU guarantee does not cover a CPU job", flat, nil, "a cpu=1", NoClaim},
		{"TRES that no account is guaranteed", nested, nil, "a cpu=1,gres/nic=1", NoClaim},
		{"rest of the parent's", nested, []string{"a gres/gpu=32"}, "b gres/gpu=8", FullClaim},
		{"rest is shared with the parent's jobs", nested, []string{"p gres/gpu=1"}, "b gres/gpu=8", 1},
		{"sibling's unused guarantee", nested, nil, "a gres/gpu=25", 1},
		{"above the parent's guarantee", nested, []string{"b gres/gpu=8"}, "a gres/gpu=25", NoClaim},
		{"sibling's guarantee without requeue", nested, nil, "!a gres/gpu=25", NoClaim},
		{"guarantee of zero", nested, nil, "zero gres/gpu=1", 1},
		{"guaranteed type", typed, []string{"a gres/gpu:a100=8"}, "a gres/gpu:h100=8", FullClaim},
		{"other type", typed, nil, "a gres/gpu:a100=1", NoClaim},
		{"type within all types", typed, nil, "b gres/gpu:h100=4,gres/gpu:a100=8", FullClaim},
		{"other types get the rest", typed, nil, "b gres/gpu:a100=9", 1},
		{"types share an untyped guarantee", typed, nil, "c gres/gpu:h100=5,gres/gpu:a100=4", NoClaim},
		{"any type", typed, nil, "c gres/gpu:h100=8", FullClaim},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if got := newLedger(t, tc.accounts, tc.running).ClaimOf(newJob(t, tc.job)); got != tc.want {
				t.Errorf("ClaimOf(%s) = %d, want %d", tc.job, got, tc.want)
			}
		})
	}
}

func TestClaimOf_WithoutLessUrgentJobs(t *testing.T) {
	l := newLedger(t, []string{"root/a gres/gpu=24", "root/b"}, []string{"a gres/gpu=8", "!a gres/gpu=8", "+a gres/gpu=8", "b gres/gpu=8"})
	urgent := newJob(t, "+a gres/gpu=8")
	lessUrgent := l.LessUrgent(urgent)
	if !slices.Equal(lessUrgent, []job.ID{1}) {
		t.Fatalf("LessUrgent = %v, want [1]", lessUrgent)
	}
	if got := l.ClaimOf(urgent, lessUrgent...); got != FullClaim {
		t.Errorf("claim without job 1 = %d, want FullClaim", got)
	}
	if got := l.ClaimOf(urgent); got != NoClaim {
		t.Errorf("claim with all jobs = %d, want NoClaim", got)
	}
}

func TestMayReclaim(t *testing.T) {
	flat := []string{"root/a gres/gpu=16", "root/b gres/gpu=16", "root/c"}
	nested := []string{"root/p gres/gpu=32", "p/a gres/gpu=16", "p/b gres/gpu=16", "root/q gres/gpu=16", "root/c"}
	for _, tc := range []struct {
		name     string
		accounts []string
		running  []string
		job      string
		want     []job.ID
	}{
		{"the youngest borrow", flat, []string{"b gres/gpu=8", "b gres/gpu=8", "b gres/gpu=8"}, "a gres/gpu=8", []job.ID{3}},
		{"a job partly above the guarantee", flat, []string{"b gres/gpu=12", "b gres/gpu=8"}, "a gres/gpu=8", []job.ID{2}},
		{"a job larger than the guarantee", flat, []string{"b gres/gpu=24", "b gres/gpu=8"}, "a gres/gpu=8", []job.ID{1}},
		{"the least urgent borrow", flat, []string{"b gres/gpu=16", "+b gres/gpu=16"}, "a gres/gpu=8", []job.ID{1}},
		{"an unreclaimable job keeps its guarantee", flat, []string{"!b gres/gpu=16", "+b gres/gpu=16"}, "a gres/gpu=8", []job.ID{2}},
		{"an unreclaimable job takes no guarantee away", flat, []string{"b gres/gpu=16", "!b gres/gpu=16"}, "a gres/gpu=8", nil},
		{"no guarantee", flat, []string{"c gres/gpu=8", "!c gres/gpu=8", "c cpu=4"}, "a gres/gpu=8", []job.ID{1}},
		{"a borrower reclaims nothing", flat, []string{"c gres/gpu=8"}, "a gres/gpu=17", nil},
		{"the parent's guarantee holds against outsiders", nested, []string{"a gres/gpu=16", "a gres/gpu=16", "a gres/gpu=16"}, "q gres/gpu=16", []job.ID{3}},
		{"but not against a sibling", nested, []string{"a gres/gpu=16", "a gres/gpu=16"}, "b gres/gpu=16", []job.ID{2}},
		{"siblings come before outsiders", nested, []string{"a gres/gpu=20", "c gres/gpu=8", "q gres/gpu=16"}, "a gres/gpu=8", []job.ID{2}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			l := newLedger(t, tc.accounts, tc.running)
			j := newJob(t, tc.job)
			var got []job.ID
			for id := job.ID(1); int(id) <= len(tc.running); id++ {
				if l.MayReclaim(j.Account, l.ClaimOf(j), id) {
					got = append(got, id)
				}
			}
			if !slices.Equal(got, tc.want) {
				t.Errorf("%s may reclaim from jobs %v, want %v", tc.job, got, tc.want)
			}
		})
	}
}

func TestCheckStart(t *testing.T) {
	accounts := []string{"root/a gres/gpu=16", "root/b gres/gpu=16,gres/gpu:h100=6", "root/c"} // 16 GPUs are open
	for _, tc := range []struct {
		name    string
		running []string
		job     string
		want    string // part of the error
	}{
		{"reclaimable", nil, "c gres/gpu=48", ""},
		{"open capacity", nil, "!c gres/gpu=16", ""},
		{"above the open capacity", nil, "!c gres/gpu=17", "gres/gpu=17 beyond its account's guarantee, but only 16 of the 16"},
		{"guarantee and open capacity", nil, "!a gres/gpu=32", ""},
		{"guarantee in use", []string{"a gres/gpu=16"}, "!a gres/gpu=17", "gres/gpu=17 beyond"},
		{"open capacity in use", []string{"!a gres/gpu=28"}, "!c gres/gpu=8", "only 4 of the 16"},
		{"borrowers leave the open capacity", []string{"c gres/gpu=16"}, "!c gres/gpu=16", ""},
		{"guaranteed type", nil, "!c gres/gpu:h100=3", "gres/gpu:h100=3 beyond its account's guarantee, but only 2 of the 2"},
		{"TRES that no account is guaranteed", []string{"!c gres/gpu=16"}, "!c cpu=64", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			err := newLedger(t, accounts, tc.running).CheckStart(newJob(t, tc.job))
			if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
				t.Errorf("CheckStart(%s) = %v, want %q", tc.job, err, tc.want)
			}
		})
	}
}

func TestLendingOrder(t *testing.T) {
	flat := []string{"root/a gres/gpu=16", "root/b", "root/c"}
	nested := []string{"root/p gres/gpu=8", "p/a", "p/b", "root/c"}
	for _, tc := range []struct {
		name     string
		accounts []string
		running  []string
		queue    string // the account of each loan of 8 GPUs
		want     []int
	}{
		{"accounts alternate", flat, nil, "bbbcc", []int{0, 3, 1, 4, 2}},
		{"borrowers wait", flat, []string{"b gres/gpu=12"}, "bccc", []int{1, 2, 0, 3}},
		{"use within the guarantee does not count", flat, []string{"a gres/gpu=16"}, "aabb", []int{0, 2, 1, 3}},
		{"departments share first", nested, nil, "aabbcc", []int{0, 4, 2, 5, 1, 3}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var loans []Loan
			for _, account := range tc.queue {
				loans = append(loans, Loan{Account: string(account), Share: WholeCluster / 6})
			}
			if got := newLedger(t, tc.accounts, tc.running).LendingOrder(loans); !slices.Equal(got, tc.want) {
				t.Errorf("LendingOrder(%s) = %v, want %v", tc.queue, got, tc.want)
			}
		})
	}
}
