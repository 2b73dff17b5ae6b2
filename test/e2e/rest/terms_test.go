package rest

import "testing"

func TestSlurmUpdate_BorrowerCannotOptOutOfReclaim(t *testing.T) {
	t.Parallel()
	s := newSite(t, "reclaim_min_run_time = 0\nreclaim_grace_time = \"1s\"\n")
	borrower := &slurmWriter{client: s.stranger(t)}
	for _, line := range [][]string{
		{"account", "owners", "GuaranteedTRES=gres/gpu=8"}, {"user", s.admin.user, "account=owners"},
		{"account", "guests"}, {"user", borrower.user, "account=guests"},
	} {
		s.admin.run("sacctmgr", append([]string{"-i", "add"}, line...)...)
	}
	borrowed := borrower.sbatch("--gres=gpu:2", "--wrap", "sleep 600")
	borrower.awaitState(borrowed, "RUNNING")
	borrower.write(200, "POST", "45/job/"+borrowed, object{"requeue": false})
	borrower.expectShown("job", borrowed, "Requeue=0")

	s.admin.awaitState(s.admin.sbatch("-N4", "--gres=gpu:2", "--wrap", "true"), "COMPLETED")
	borrower.awaitState(borrowed, "PREEMPTED")
}
