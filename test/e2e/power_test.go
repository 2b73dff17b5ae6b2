package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// powerConfig has a cloud node that never boots, and that jobs try first.
const powerConfig = `
[power]
resume_program = "%[1]s/resume"
suspend_program = "%[1]s/suspend"
resume_fail_program = "%[1]s/fail"
suspend_time = "1s"
suspend_timeout = "1s"
resume_timeout = "2m"

[[node]]
names = "broken"
cpus = 1
memory = 1000
state = "CLOUD"

[[node]]
names = "n[1-2]"
cpus = 1
memory = 1000
state = "CLOUD"
weight = 2

[[partition]]
name = "broken"
nodes = "broken"
resume_timeout = "1s"

[[partition]]
name = "cloud"
default = true
`

// powerResume waits for the test before it boots anything. The run that the first leader started never
// continues, as if it had died with that controller's host.
const powerResume = `#!/bin/sh
cd %[1]s
[ "$1" = broken ] && exit 1
if mkdir first; then
	cp "$SLURM_RESUME_FILE" first/resume.json
	scontrol update nodename="$1" instancetype=small
	touch started
	while [ -e %[1]s/cluster.toml ]; do sleep 0.2; done
	exit 0
fi
exec "$(cat dir)/resume-nodes" "$1"
`

// TestPowerSaving scales a cluster from zero nodes and back, through a failed boot and a failover.
func TestPowerSaving(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	s.script("resume", fmt.Sprintf(powerResume, s.dir))
	s.script("suspend", fmt.Sprintf("#!/bin/sh\nexec \"$(cat %s/dir)/suspend-nodes\" \"$1\"\n", s.dir))
	s.script("fail", fmt.Sprintf("#!/bin/sh\ntouch %s/failed-$1\n", s.dir))
	s.Cluster = cluster.Up(t, "--conf", s.script("cluster.toml", fmt.Sprintf(powerConfig, s.dir)+adminPolicy(t)))
	s.script("dir", s.Cluster.Dir)
	s.awaitNodeState("n[1-2]", "idle~")

	// Keep the first attempt to the broken node alone.
	s.MustRun(s.dir, "scontrol", "update", "nodename=n[1-2]", "state=drain", "reason=test")
	id := s.submit("--no-requeue", "-N1-2", "--wrap", "srun printenv SLURMD_NODENAME")
	s.awaitNodeState("broken", "down~")
	s.await("resume_fail_program has run", func() bool { return s.exists("failed-broken") })
	s.MustRun(s.dir, "scontrol", "update", "nodename=n[1-2]", "state=resume")

	s.await("resume_program has started", func() bool { return s.exists("started") })
	s.awaitNodeState("n[1-2]", "allocated#")
	if got := s.MustRun(s.dir, "squeue", "-h", "-o", "%T"); strings.TrimSpace(got) != "CONFIGURING" {
		t.Errorf("the job is %s while its nodes boot", got)
	}
	if got := s.MustRun(s.dir, "scontrol", "show", "node", "n1"); !strings.Contains(got, "InstanceType=small") {
		t.Errorf("the resume program could not update its node:\n%s", got)
	}
	document, err := os.ReadFile(filepath.Join(s.dir, "first", "resume.json"))
	if err != nil || !strings.Contains(string(document), `"job_id":`+id+`,"nodes_alloc":"n[1-2]"`) {
		t.Errorf("SLURM_RESUME_FILE: %s, %v", document, err)
	}
	s.Kill("ctld/leader")
	s.awaitRecord(id, "COMPLETED|0:0")
	s.awaitNodeState("n[1-2]", "idle~")

	// The same name returns as a new machine, although its old certificate is revoked.
	if got := s.MustRun(s.dir, "srun", "-w", "n2", "printenv", "SLURMD_NODENAME"); got != "n2\n" {
		t.Errorf("srun printed %q", got)
	}
	if audit := s.MustRun(s.dir, "muster", "audit"); strings.Count(audit, "join n2") != 2 {
		t.Errorf("want two joins of n2 in the audit log:\n%s", audit)
	}
}
