//go:build full

package week

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/hosts"
	"muster/test/framework/lab"
)

// The size of each of the two servers.
const (
	gpusPerServer  = 4
	coresPerServer = 16
)

// jupyterPrefix is where test/packages.sh installs JupyterLab for root.
const jupyterPrefix = "/var/cache/muster-tests/serving"

// pyTorchPrefix is where the servers have PyTorch. Their users cannot enter root's home directory.
const pyTorchPrefix = "/opt/pytorch"

func TestMain(m *testing.M) { lab.Main(m) }

// week is the lab, whose users are alice, bob and carol. Each event leaves its queue empty.
type week struct {
	lab        *lab.Lab
	gpu1, gpu2 *hosts.Host // the first runs the controller
}

func TestLab_FirstWeek(t *testing.T) {
	w := startWeek(t)
	for _, event := range []struct {
		name string
		play func(*testing.T)
	}{
		{"sweep, single job and whole server", w.shareDuringSweep},
		{"CPU array", w.useGPUsDuringCPUArray},
		{"foreign process", w.avoidForeignProcess},
		{"two-node PyTorch", w.trainOnTwoNodes},
		{"notebook through ssh", w.useNotebook},
		{"reboot of the first server", w.rebootFirstServer},
		{"report from cron", w.reportFromCron},
	} {
		t.Run(event.name, func(t *testing.T) {
			defer w.emptyQueue(t)
			event.play(t)
		})
	}
}

func startWeek(t *testing.T) *week {
	hosts.SkipIfUnavailable(t)
	if _, err := os.Stat(jupyterPrefix + "/bin/jupyter-lab"); err != nil {
		t.Skipf("requires JupyterLab; install micromamba and run test/packages.sh: %v", err)
	}
	mounts := map[string]string{jupyterPrefix: jupyterPrefix, pyTorchPrefix: filepath.Dir(filepath.Dir(cluster.FindPyTorch(t)))}
	l := lab.Start(t, lab.Config{GPUs: gpusPerServer, Cores: coresPerServer, Mounts: mounts})
	return &week{lab: l, gpu1: l.Servers[0], gpu2: l.Servers[1]}
}

func (w *week) emptyQueue(t *testing.T) {
	t.Helper()
	w.gpu1.Await(t, "root", `squeue -h -o %F | sort -u | xargs -r scancel; jobs=$(squeue -h) && [ -z "$jobs" ]`)
}

// writeFile creates an executable file in a user's home directory, which the servers share.
func (w *week) writeFile(t *testing.T, user, name, text string) {
	t.Helper()
	if _, err := w.gpu1.RunWithInput(user, "install -D /dev/null "+name+" && cat >"+name, text); err != nil {
		t.Fatal(err)
	}
}

func wantText(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(got, w) {
			t.Errorf("%q is missing from:\n%s", w, got)
		}
	}
}
