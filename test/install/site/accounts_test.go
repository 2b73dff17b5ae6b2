//go:build full

package site

import (
	"strings"
	"testing"

	"muster/test/framework/site"
)

func accountsFollowTheDirectory(t *testing.T, s *site.Site) {
	admin := func(script string) string {
		t.Helper()
		return s.Controllers[0].MustRun(t, "root", script)
	}
	// The leader takes up to a minute and a half to remove a user.
	await := func(condition string) {
		t.Helper()
		admin("until " + condition + "; do ((SECONDS < 240)) || { sacctmgr show assoc; muster doctor; exit 1; }; sleep 1; done")
	}
	const members = `sacctmgr -nP show assoc account=physics,biology format=account,user | grep -v '|$' | sort | xargs`
	awaitMembers := func(want string) { t.Helper(); await(`[ "$(` + members + `)" = '` + want + `' ]`) }
	change := func(errs ...error) {
		t.Helper()
		for _, err := range errs {
			must(t, err)
		}
		must(t, s.Directory.FlushCaches())
	}
	const untilTold = "--mem=50 --wrap 'until [ -e " + site.SharedDir + "/finish ]; do sleep 1; done'"

	admin("sacctmgr -i add account physics Groups=physics BudgetHours=cpu=100 && sacctmgr -i add account biology Groups=biology")
	if got, want := admin(members), "biology|dave biology|erin physics|bob physics|carol"; got != want {
		t.Fatalf("got the members %q, want %q", got, want)
	}
	moved := s.Login.MustRun(t, "bob", "sbatch --parsable "+untilTold)
	s.Login.MustRun(t, "erin", "sbatch --begin=tomorrow --wrap true")

	change(s.Directory.AddUser("Frank"), s.Directory.AddMember("physics", "Frank"),
		s.Directory.RemoveMember("physics", "bob"), s.Directory.AddMember("biology", "bob"), s.Directory.DeleteUser("erin", "biology"))
	awaitMembers("biology|bob biology|dave physics|Frank physics|carol")
	expect(t, s, "sbatch --account=physics --wrap true 2>&1 | grep -c 'Invalid account'", "1")
	expect(t, s, "srun --quiet --mem=50 printenv SLURM_JOB_ACCOUNT", "biology")
	expect(t, s, "squeue -h -j "+moved+" -o '%a %T'", "physics RUNNING")
	if got := s.Login.MustRun(t, "Frank", "srun --quiet --mem=50 printenv SLURM_JOB_ACCOUNT"); got != "physics" {
		t.Errorf("Frank's job has the account %q", got)
	}
	if got := admin("squeue -h -u erin -o %T && scancel -u erin && squeue -h -t PD"); got != "PENDING" {
		t.Errorf("the jobs of the deleted user, before and after scancel: %q", got)
	}

	// SSSD first answers from its cache, and then not at all.
	before := admin(members)
	must(t, s.Directory.Stop())
	change()
	admin("systemctl stop sssd")
	await("muster doctor 2>&1 | grep -q 'no user joins or leaves'")
	admin("systemctl start sssd")
	must(t, s.Directory.Start())
	await("! muster doctor 2>&1 | grep -q 'no user joins or leaves\\|nobody leaves'")
	if after := admin(members); after != before {
		t.Errorf("the outage has changed the members from %q to %q", before, after)
	}

	s.Login.MustRun(t, "root", "touch "+site.SharedDir+"/finish")
	awaitCompleted(t, s, moved, 1)
	change(s.Directory.AddMember("physics", "bob"))
	awaitMembers("biology|bob biology|dave physics|Frank physics|bob physics|carol")
	figures := strings.Fields(admin(`
sacct -nXP -a -A physics -o CPUTimeRAW | awk '{ sum += $1 } END { print sum }'
muster quota --budgets --json | awk '/used_hours/ { printf "%.0f\n", $2 * 3600 }'
sshare -nP -A physics -u bob -o User,RawUsage | sed -n 's/^bob|//p'`))
	if len(figures) != 3 || figures[0] != figures[1] || figures[2] == "0" {
		t.Errorf("the seconds in sacct, those in the budget and bob's usage are %q", figures)
	}
}
