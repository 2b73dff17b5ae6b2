//go:build full

package recovery

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "muster/api/v1"
	"muster/health"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// program notes its start and any signal or warning in the file proof. Files in its directory tell it to crash
// once, to fall silent or to finish.
const program = `#!/bin/bash
for signal in USR1 WINCH; do trap "echo $signal >>proof" $signal; done
[ -e crash ] && restarted=1
echo start >>proof
until [ -e finish ]; do
	[ -e crash ] && [ -z "$restarted" ] && exit 1
	[ -e "$MUSTER_CHECKPOINT_FILE" ] && echo warned >>proof && exit 75
	[ -e ../stalled ] || echo working
	sleep 0.2
done
`

// lab is a development cluster with the default health policy.
type lab struct {
	*cluster.Cluster
	t   *testing.T
	dir string
}

func newLab(t *testing.T, nodes, gpus int) *lab {
	c := cluster.Up(t, "--controllers=1", fmt.Sprint("--nodes=", nodes), "--cpus=16", fmt.Sprint("--gres=gpu:h100:", gpus))
	l := &lab{Cluster: c, t: t, dir: t.TempDir()}
	l.write("program", program)
	return l
}

func (l *lab) write(name, content string) {
	l.t.Helper()
	path := filepath.Join(l.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), 0o755)); err != nil {
		l.t.Fatal(err)
	}
}

func (l *lab) run(name string, args ...string) string {
	l.t.Helper()
	return strings.TrimSpace(l.MustRun(l.dir, name, args...))
}

// start runs the program on a GPU of each of two nodes, in the directory with the job's name.
func (l *lab) start(name, options string) {
	l.t.Helper()
	l.write(name+"/job", "#!/bin/sh\n#SBATCH -N2 --gpus-per-node=1 --mem=50M -t60 "+options+"\nsrun -K ../program\n")
	l.MustRun(filepath.Join(l.dir, name), "sbatch", "-J", name, "job")
	poll.Until(l.t, "job "+name+" runs", func() bool { return l.proof(name) == "start\nstart\n" })
}

func (l *lab) proof(name string) string {
	text, err := os.ReadFile(filepath.Join(l.dir, name, "proof"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.t.Fatal(err)
	}
	return string(text)
}

func (l *lab) hasEnded(name string) bool { return l.run("squeue", "-h", "-n", name) == "" }

// records waits for a job to end, and returns the states of its accounting records.
func (l *lab) records(name string) []string {
	l.t.Helper()
	poll.Until(l.t, "job "+name+" ends", func() bool { return l.hasEnded(name) })
	return strings.Fields(l.run("sacct", "-nXDP", "--name", name, "-o", "state"))
}

func (l *lab) health(nodes string) []v1.HealthNode {
	var report v1.HealthReport
	if err := json.Unmarshal([]byte(l.run("muster", "health", "--json", nodes)), &report); err != nil {
		l.t.Fatal(err)
	}
	return report.Nodes
}

func (l *lab) awaitCondition(node string, check health.Check) {
	l.t.Helper()
	poll.UntilWithin(l.t, time.Minute, fmt.Sprint(node, " has a condition of ", check), func() bool {
		return slices.ContainsFunc(l.health(node)[0].Conditions, func(c v1.HealthCondition) bool { return c.Check == string(check) })
	})
}

func (l *lab) awaitHealthy() {
	l.t.Helper()
	poll.UntilWithin(l.t, time.Minute, "all nodes are healthy", func() bool {
		return !slices.ContainsFunc(l.health("ALL"), func(n v1.HealthNode) bool { return n.Health != v1.HealthOK })
	})
}
