package containers

import (
	"os"
	"path/filepath"
	"testing"
)

// recoveryScript prepares its nodes, and then runs a step that ends only after a restart.
const recoveryScript = `#!/bin/sh -e
srun sh -c 'printf x >>/tmp/runs; mkdir -p /tmp/files'
echo sent >/tmp/source
sbcast /tmp/source /tmp/files
rm /tmp/source
srun --container-image=$IMAGE --container-name=job$SLURM_JOB_ID sh -c '
	echo installed >/package; rm -rf /opt/bin; mkdir /opt/bin; rm -f /bin/ls /usr/bin/ls'
srun --container-name=job$SLURM_JOB_ID --container-mounts=/tmp:/local sh -c '
	[ ! -e /bin/ls ] && echo run ${SLURM_RESTART_COUNT:-0} $SLURMD_NODENAME $(cat /package /local/files/source /local/run* 2>/dev/null) /opt/bin/*
	[ -n "$SLURM_RESTART_COUNT" ] || sleep 600'
`

func TestRecovery_NodesHaveFilesAndContainers(t *testing.T) {
	t.Parallel()
	if os.Getuid() != 0 {
		t.Skip("private directories need root")
	}
	requireUserNamespaces(t, nobodyUID)
	s := newSite(t, `private = ["/tmp"]`)
	admin := s.newShell(t, 0)
	for action, want := range map[string]string{
		"restart-step": "run 1 n1 installed sent x /opt/bin/*\nrun 1 n3 installed sent /opt/bin/*",
		"restart-job":  "run 1 n1 installed sent xx /opt/bin/*\nrun 1 n3 installed sent x /opt/bin/*",
	} {
		sh := s.newShell(t, nobodyUID)
		writeFile(t, filepath.Join(sh.dir, "job.sh"), recoveryScript)
		wait := sh.start("sbatch --wait -N2 -w n1,n2 -x n4 -D / -o $PWD/out --on-node-fail=" + action + " job.sh")
		sh.run("until grep -qs -e 'run 0 n2' -e error out; do sleep 0.1; done")
		admin.run("scontrol update NodeName=n2 State=DOWN Reason=test")
		if wait().Code != 0 {
			t.Fatalf("%s: the job has failed:\n%s", action, sh.run("cat out"))
		}
		sh.expect("grep '^run 1' out | sort", want)
		admin.run("scontrol update NodeName=n2 State=RESUME")
	}
}
