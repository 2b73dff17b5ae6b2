package lab

import (
	"strings"
	"testing"

	"muster/test/framework/hosts"
	"muster/test/framework/lab"
)

func TestMain(m *testing.M) { lab.Main(m) }

// startLab returns the servers of a new lab.
func startLab(t *testing.T) (first, second *hosts.Host) {
	t.Helper()
	l := lab.Start(t, lab.Config{})
	return l.Servers[0], l.Servers[1]
}

func wantText(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(got, w) {
			t.Errorf("%q is missing from:\n%s", w, got)
		}
	}
}

// wantFailure checks that a script fails and prints the given texts.
func wantFailure(t *testing.T, h *hosts.Host, user, script string, want ...string) {
	t.Helper()
	out, err := h.RunAs(user, script)
	if err == nil {
		t.Errorf("%s@%s: %s: succeeded:\n%s", user, h.Name, script, out)
		return
	}
	wantText(t, out, want...)
}

func TestLab_WorksAsTheGuideSays(t *testing.T) {
	t.Parallel()
	first, second := startLab(t)
	wantText(t, first.MustRun(t, "bob", "sinfo -h -o '%D %G'"), "2 gpu:rtx_4090:2")
	wantText(t, first.MustRun(t, "bob", "ssh gpu2 srun -N2 --gpus-per-node=1 hostname"), "gpu1", "gpu2")
	wantText(t, second.MustRun(t, "carol", "muster logs $(sbatch --parsable --wait -w gpu1 --wrap 'srun id -un')"), "carol")
	wantFailure(t, second, "carol", "srun head -c0 /dev/nvidia0", "Operation not permitted")

	wantFailure(t, first, "alice", "scontrol update nodename=gpu2 state=drain reason=fan")
	first.MustRun(t, "alice", "sudo scontrol update nodename=gpu2 state=drain reason=fan")
	if err := first.Reboot(); err != nil {
		t.Fatal(err)
	}
	second.Await(t, "bob", "sinfo -R | grep fan")
	wantText(t, second.MustRun(t, "bob", "srun --gpus=2 hostname"), "gpu1")
}
