//go:build full

package containers

import (
	"os"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/images"
	"muster/test/framework/poll"
)

// apptainerCases are scripts and their output. $EXEC runs a command in a sandbox directory.
var apptainerCases = []struct{ name, script, want string }{
	{"variables", `srun -Q -N2 -n2 $EXEC sh -c 'test -e ` + images.Marker + ` && echo $SLURM_PROCID $SLURM_NTASKS' | sort`, "0 2\n1 2"},
	{"exit code", `srun -Q $EXEC sh -c 'exit 7' || echo $?`, "7"},
	{"cgroup", `salloc -Q -N1 sh -c 'srun -Q cat /proc/self/cgroup > host; srun -Q $EXEC cat /proc/self/cgroup | sed s/step_1/step_0/ | diff - host'`, ""},
	{"the job's /tmp", `salloc -Q -N1 sh -c 'name=/tmp/${PWD##*/}; srun -Q $EXEC touch $name; srun -Q rm $name'`, ""},
}

func TestApptainer(t *testing.T) {
	apptainer := cluster.FindApptainer(t)
	// Jobs with a private /tmp must be able to see the sandbox and their working directory.
	t.Setenv("TMPDIR", "/var/tmp")
	sandbox := sharedTempDir(t)
	images.WriteRoot(t, sandbox)

	for name, config := range map[string]string{"shared tmp": "", "private tmp": `private = ["/tmp"]`} {
		t.Run(name, func(t *testing.T) {
			if config != "" && os.Getuid() != 0 {
				t.Skip("private directories need root")
			}
			s := newSite(t, config)
			newShell := func(t *testing.T) *shell {
				sh := s.newShell(t, ordinaryUID())
				sh.export("EXEC", apptainer+" --silent exec --userns "+sandbox)
				return sh
			}
			for _, c := range apptainerCases {
				t.Run(c.name, func(t *testing.T) { newShell(t).expect(c.script, c.want) })
			}
			t.Run("cancellation", func(t *testing.T) {
				sh := newShell(t)
				id := sh.run(`sbatch --parsable --wrap "srun $EXEC bash -c 'exec -a $PWD sleep 600'"`)
				poll.UntilWithin(t, commandTimeout, "the task", func() bool { return hasProcess(sh.dir, "600") })
				sh.run("scancel " + id)
				poll.UntilWithin(t, commandTimeout, "the end of the task", func() bool { return !hasProcess(sh.dir, "600") })
			})
		})
	}
}
