package lab

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// spawnScript makes the task on gpu2 call MPI_Comm_spawn with the four words in $1.
const spawnScript = `test $SLURMD_NODENAME = gpu2 || exit 0
ask() { printf "$@" >&$PMI_FD; read -r answer <&$PMI_FD; }
ask "cmd=init pmi_version=1 pmi_subversion=1\n"
ask "mcmd=spawn\nnprocs=1\nexecname=%s\ntotspawns=1\nargcnt=3\narg1=%s\narg2=%s\narg3=%s\nendcmd\n" $1
ask "cmd=finalize\n"`

func TestLab_JobsAndLinksGainNothing(t *testing.T) {
	t.Parallel()
	first, _ := startLab(t)

	t.Run("a spawn request is data", func(t *testing.T) {
		spawn := "srun -N2 --mpi=pmi2 bash -c '" + spawnScript + "' - "
		for _, user := range []string{"root", "bob"} {
			wantText(t, first.MustRun(t, user, spawn+"'echo : --output=/srv/marker hostname'"), ": --output=/srv/marker hostname")
		}
		first.MustRun(t, "root", "test ! -e /srv/marker")
		wantText(t, first.MustRun(t, "root", spawn+"'sh -c hostname -'"), "gpu2")
	})

	t.Run("jobs share no keyring", func(t *testing.T) {
		// A stock host has Perl but not keyctl. A job sees the keys that it owns or possesses in /proc/keys.
		add := fmt.Sprintf(`perl -e '@a = qw(user of-alice x); syscall(%d, @a, 1, %d) > 0 or die $!'`, unix.SYS_ADD_KEY, unix.KEY_SPEC_SESSION_KEYRING)
		// Both jobs take a GPU, because on a small host the CPUs are reserved for jobs that do.
		first.MustRun(t, "alice", "sbatch -w gpu1 -G1 -c1 --mem=100 -o keys <<'END'\n#!/bin/sh\n"+add+"; cat /proc/keys; sleep 300\nEND")
		first.Await(t, "alice", "grep of-alice keys")
		keys := first.MustRun(t, "bob", "srun -w gpu1 -G1 -c1 --mem=100 cat /proc/keys")
		wantText(t, first.MustRun(t, "alice", "squeue --me -h -o %T; scancel --me"), "RUNNING")
		if strings.Contains(keys, "of-alice") || strings.Contains(keys, "invocation_id") {
			t.Errorf("bob's job has keys of alice or of the daemon:\n%s", keys)
		}
		// The tasks outnumber the user's quota of keys, and wait until all have started.
		first.MustRun(t, "bob", `mkfifo in; exec 3<>in; srun -w gpu2 -O -n 210 sh -c 'echo; read _' <in | (head -210 | wc -l; echo >&3) | grep -x 210`)
	})

	t.Run("root follows no link of a user", func(t *testing.T) {
		// Without the sticky bit, fs.protected_symlinks does not apply.
		first.MustRun(t, "root", "mkdir -m 777 /srv/shared; mkdir /srv/private; echo intact >/srv/private/file")
		id := first.MustRun(t, "bob", "cd /srv/shared; ln -s ../private/file file; ln -s ../private dir; sbatch --parsable --hold --wrap true")
		for _, command := range []string{
			"muster doctor --bundle file",
			"scontrol write batch_script " + id + " file",
			"sacctmgr dump $(sacctmgr -nP list cluster format=cluster) file=file",
			"srun -w gpu2 --chdir=/ -o /srv/shared/file hostname",
			"muster backup --force dir/file",
		} {
			wantFailure(t, first, "root", "cd /srv/shared; "+command, "the link /srv/shared/")
		}
		first.MustRun(t, "root", "grep -x intact /srv/private/file && muster doctor --bundle /srv/shared/new")
	})
}
