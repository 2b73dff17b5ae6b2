package lab

import "testing"

// persistentWork starts a crontab, an array, an allocation and a job that resubmits itself when it is canceled.
const persistentWork = `
echo '* * * * * true' | scrontab -
sbatch --hold --array=1-3 -J array --wrap true
salloc --no-shell --mem=10 -w gpu1 -J allocation
cat >again.sh <<'END'
#!/bin/bash
trap 'sbatch --mem=10 again.sh; exit' TERM
touch started
while :; do sleep 1; done
END
sbatch --mem=10 -w gpu2 again.sh
until [ -e started ]; do sleep 0.1; done
muster service create chat --mem=10 again.sh
`

func TestDepartedUser_RunsNothing(t *testing.T) {
	t.Parallel()
	first, second := startLab(t)
	first.MustRun(t, "root", `muster conf show >c.toml; printf '[gateway]\nurl = "https://*.example.org"\n' >>c.toml; muster conf apply c.toml`)
	first.MustRun(t, "alice", "sbatch --hold --wrap true")
	disable := func(user string) {
		t.Helper()
		command := "sudo muster certs revoke --role user --disable " + user
		wantText(t, first.MustRun(t, "alice", command), "* * * * *", "array", "allocation", "again.sh", "Deleted service chat")
		first.MustRun(t, "alice", `until [ "$(squeue -h -o %u)" = alice ]; do sleep 0.2; done`)
		wantText(t, first.MustRun(t, "alice", command), "no jobs or crontab entries")
		wantText(t, first.MustRun(t, "root", "muster audit"), "--disable "+user)
	}

	second.MustRun(t, "bob", persistentWork)
	wantText(t, first.MustRun(t, "root", "muster certs revoke --role user --hold bob"), "Held", "* * * * *")
	disable("bob")
	wantText(t, second.MustRun(t, "bob", "cat slurm-*.out"), "bob is disabled")
	wantFailure(t, second, "bob", "srun true", "bob is disabled")
	wantFailure(t, first, "bob", "muster web", "bob is disabled")
	wantFailure(t, first, "root", "scontrol requeue $(squeue -h -t all -n again.sh -o %i)", "disabled")
	wantText(t, first.MustRun(t, "root", "muster certs revoked"), "(disabled)")
	first.MustRun(t, "root", "muster certs enable bob")
	wantText(t, second.MustRun(t, "bob", "srun true && scrontab -l"), "#DISABLED")

	second.MustRun(t, "carol", persistentWork)
	first.MustRun(t, "root", "userdel --force carol")
	second.MustRun(t, "root", "userdel --force carol")
	disable("carol")
}
