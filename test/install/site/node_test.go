//go:build full

package site

import (
	"strings"
	"testing"

	"muster/test/framework/site"
	"muster/test/install/docs"
)

func modulesLoadWithoutExportedEnvironment(t *testing.T, s *site.Site) {
	const greeting = "Hello from a module"
	s.Login.MustRun(t, user, `printf '#!/bin/bash\nmodule load hello\nhello\n' >greet && chmod +x greet`)
	s.Login.MustRun(t, user, "scrontab - <<'END'\n* * * * * ./greet >>cron.out 2>&1\nEND")
	for _, options := range []string{"--export=NONE", "--export=UNUSED=1", "--export=NONE --get-user-env"} {
		expect(t, s, "sbatch --quiet --wait --output out "+options+" greet; cat out", greeting)
	}
	s.Login.Await(t, user, "test -s cron.out")
	expect(t, s, "head -n 1 cron.out", greeting)
}

// oldKernelSetup hides from the node daemon the system calls from 435 up, which Linux 5.3 and later added.
const oldKernelSetup = `install -D -m 644 /dev/stdin /etc/systemd/system/muster-noded.service.d/old-kernel.conf <<'END'
[Service]
SystemCallErrorNumber=ENOSYS
SystemCallFilter=~clone3 close_range openat2 pidfd_getfd faccessat2 process_madvise epoll_pwait2 mount_setattr
SystemCallFilter=~quotactl_fd landlock_create_ruleset landlock_add_rule landlock_restrict_self memfd_secret
SystemCallFilter=~process_mrelease futex_waitv set_mempolicy_home_node cachestat fchmodat2 map_shadow_stack
SystemCallFilter=~futex_wake futex_wait futex_requeue
END
`

func jobsRunOnOldKernel(t *testing.T, s *site.Site) {
	expect(t, s, "srun --quiet hostname", "n1")
	expect(t, s, `srun --quiet perl -e 'for (435..470) { syscall($_, -1, -1, -1, -1, -1); $!{ENOSYS} or print "$_ exists\n" }'`, "")

	const inJobCgroup = `grep -c "^0::.*/job_$SLURM_JOB_ID\b" /proc/self/cgroup`
	expect(t, s, "srun --quiet sh -c '"+inJobCgroup+"'", "1")
	id := submit(t, s, "--output out", inJobCgroup+"\nsrun "+inJobCgroup)
	awaitCompleted(t, s, id, 1)
	expect(t, s, "cat out", "1\n1")

	if got := findings(t, s, "kernel"); !strings.Contains(got, "clone3") {
		t.Errorf("muster doctor does not mention clone3: %q", got)
	}
}

func logoutKeepsFilesOfJob(t *testing.T, s *site.Site) {
	n1 := s.Nodes[0]
	setup, err := docs.SSHSetup("../../../docs/admin/ssh.md")
	must(t, err)
	n1.MustRun(t, "root", "set -e\n"+setup)
	if got := findings(t, s, "logins"); got != "" {
		t.Errorf("muster doctor objects to the setup of the guide: %s", got)
	}
	id := submit(t, s, "--output out", `echo data >/dev/shm/data
touch started
until [ -e finish ]; do sleep 0.2; done
cat /dev/shm/data
head -n 1 "$0"`)
	s.Login.Await(t, user, "test -e started")

	// The login is both a session of logind and a part of the job.
	s.Login.MustRun(t, user, `ssh n1 'printenv XDG_SESSION_ID && grep /job_`+id+` /proc/self/cgroup'`)
	// logind removes a user's files just before it forgets the user.
	n1.Await(t, "root", `users=$(loginctl list-users --no-legend) && [[ $users != *`+user+`* ]]`)

	s.Login.MustRun(t, user, "touch finish")
	awaitCompleted(t, s, id, 1)
	expect(t, s, "cat out", "data\n#!/bin/bash")
}

func doctorFindsSiteProblems(t *testing.T, s *site.Site) {
	s.Controllers[0].MustRun(t, "root", "install /bin/true /bin/mail")
	for _, test := range []struct{ check, host, cause, want string }{
		{"programs", "c1", "rm /bin/mail", "warning: c1: job mail"},
		{"logins", "n1", "rm /usr/lib/systemd/logind.conf.d/*muster*", "RemoveIPC"},
		{"boot", "n1", "sed s/remote-fs.target// /lib/systemd/system/muster-noded.service >/etc/systemd/system/muster-noded.service", "network file systems"},
		{"mounts", "n1", "systemctl stop " + site.SharedDir, site.SharedDir},
		{"users", "n1", "systemctl stop sssd", "SSSD"},
	} {
		if got := findings(t, s, test.check); got != "" {
			t.Errorf("before %s, check %s finds %q", test.cause, test.check, got)
		}
		s.Host(test.host).MustRun(t, "root", test.cause)
		if got := findings(t, s, test.check); !strings.Contains(got, test.want) {
			t.Errorf("after %s, check %s finds %q, want %q", test.cause, test.check, got, test.want)
		}
	}
}
