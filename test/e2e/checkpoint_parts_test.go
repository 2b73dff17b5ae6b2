package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/test/framework/checkout"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// guideServer answers until it gets TERM, on which it quits like most servers, or until the file "stop-server" appears.
const guideServer = `import os, signal, socket, sys
signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
listener = socket.create_server(("127.0.0.1", 0))
listener.settimeout(0.05)
open("port.tmp", "w").write(str(listener.getsockname()[1]))
os.rename("port.tmp", "port" + os.environ.get("SLURM_RESTART_COUNT", "0"))
while not os.path.exists("stop-server"):
    try:
        listener.accept()[0].sendall(b"!")
    except TimeoutError:
        pass
os.remove("stop-server")
`

// guideTrainer needs the server in order to save. A later attempt finishes once the server has answered.
const guideTrainer = `import os, signal, socket, sys, time
attempt, warned = os.environ.get("SLURM_RESTART_COUNT", "0"), []
signal.signal(signal.SIGTERM, lambda *_: warned.append(1))
assert os.environ["SERVER_HOST"]
def note(text):
    assert socket.create_connection(("127.0.0.1", int(open("port" + attempt).read()))).recv(1) == b"!"
    open("log", "a").write(text + " ")
while not os.path.exists("port" + attempt):
    time.sleep(0.05)
note("start" + attempt)
while attempt == "0" and not warned:
    if os.path.exists("stop-trainer"):
        sys.exit(3)
    time.sleep(0.05)
if warned:
    time.sleep(1)  # the rest of a step, in which a warned server would have quit
    note("saved")
`

// jobDir is the working directory of a job.
type jobDir string

func newJobDir(t *testing.T, files map[string]string) jobDir {
	dir := jobDir(t.TempDir())
	for name, text := range files {
		dir.write(t, name, text)
	}
	return dir
}

func (d jobDir) write(t *testing.T, name, text string) {
	if err := os.WriteFile(filepath.Join(string(d), name), []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
}

// read returns the text of a file, or "" if it does not exist yet.
func (d jobDir) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(string(d), name))
	return strings.TrimSpace(string(text))
}

func upForParts(t *testing.T) *cluster.Cluster {
	return cluster.Up(t, "--controllers=1", "--nodes=4", "--cpus=16", "--mem=8000", "--gres=gpu:4")
}

// Verifies: srun option no-checkpoint-signal
func TestGuide_TrainerAndServerStopAndRestartTogether(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("python3 is not installed")
	}
	page, err := os.ReadFile(filepath.Join(checkout.Root(t), "docs/user/trainer-and-server.md"))
	if err != nil {
		t.Fatal(err)
	}
	blocks := strings.Split(string(page), "```bash\n")
	shared := upForParts(t)
	for kind, block := range map[string]string{"heterogeneous": blocks[1], "one node": blocks[2]} {
		script, _, _ := strings.Cut(block, "```")
		for _, test := range []struct{ event, omitted, wantLog, wantState string }{
			{"drain", "", "start0 saved start1", "COMPLETED"},
			{"time limit", "", "start0 saved start1", "COMPLETED"},
			{"stop-server", "", "start0 start1", "COMPLETED"},
			{"stop-trainer", "", "start0 start1", "COMPLETED"},
			{"stop-server", "--restart-on-failure", "start0", "FAILED"},
		} {
			t.Run(kind+"/"+test.event+test.omitted, func(t *testing.T) {
				c := shared.For(t)
				dir := newJobDir(t, map[string]string{"server.py": guideServer, "train.py": guideTrainer, "job.sh": strings.Replace(script, test.omitted, "", 1)})
				defer func() { t.Log(dir.read("train.out")) }()
				run := func(name string, args ...string) string {
					return strings.TrimSpace(c.MustRun(string(dir), name, args...))
				}
				id := run("sbatch", "--parsable", "job.sh")
				poll.Until(t, "the trainer runs", func() bool { return dir.read("log") != "" })
				switch test.event {
				case "drain":
					nodes := strings.Fields(run("squeue", "-h", "-j", id, "--sort=i", "-o", "%N"))
					serverNode := "NodeName=" + nodes[len(nodes)-1]
					run("scontrol", "update", serverNode, "State=DRAIN", "Reason=test")
					defer run("scontrol", "update", serverNode, "State=RESUME")
				case "time limit":
					run("scontrol", "update", "JobId="+id, "TimeLimit=2")
				default:
					dir.write(t, test.event, "")
				}
				poll.Until(t, "the job has left the queue", func() bool { return run("squeue", "-h") == "" })
				for state := range strings.FieldsSeq(run("sacct", "-nXP", "-j", id, "-o", "state")) {
					if state != test.wantState {
						t.Errorf("the job is %s, want %s", state, test.wantState)
					}
				}
				if got := dir.read("log"); got != test.wantLog {
					t.Errorf("the trainer has logged %q, want %q", got, test.wantLog)
				}
			})
		}
	}
}

func TestCheckpoint_ScriptThatSubmitsItselfDoesNotMultiply(t *testing.T) {
	t.Parallel()
	c := upForParts(t)
	const script = `#!/bin/bash
#SBATCH --output=out --open-mode=append --mem=100 --checkpoint-signal=USR1@600
[ "$1" = evaluate ] && exit
submit() {
	sbatch --parsable job.sh again
	sbatch --parsable "$0"
	echo '# edited' >>job.sh
	sbatch --parsable ./job.sh
	sbatch --quiet --job-name=same-script job.sh evaluate
	sbatch --quiet --job-name="$SLURM_JOB_NAME" --mem=100 --output=/dev/null --wrap=true
}
trap 'submit >ids' USR1
./train 0 &
wait
`
	dir := newJobDir(t, map[string]string{"train": trainer, "job.sh": script})
	defer func() { t.Log(dir.read("out")) }()
	run := func(name string, args ...string) string {
		return strings.TrimSpace(c.MustRun(string(dir), name, args...))
	}
	id := run("sbatch", "--parsable", "--job-name=run7", "job.sh")
	poll.Until(t, "the trainer runs", func() bool { _, err := os.Stat(filepath.Join(string(dir), "ready")); return err == nil })
	run("scontrol", "update", "NodeName="+run("squeue", "-h", "-o", "%N"), "State=DRAIN", "Reason=test")
	poll.Until(t, "the job has completed", func() bool { return run("sacct", "-nXP", "-j", id, "-o", "state") == "COMPLETED" })
	if got, want := dir.read("ids"), id+"\n"+id+"\n"+id; got != want {
		t.Errorf("sbatch has printed %q, want %q", got, want)
	}
	// sacct orders by the second of submission, which a requeue renews.
	names := strings.Fields(run("sacct", "-nXP", "-o", "jobname"))
	if got, want := slices.Sorted(slices.Values(names)), []string{"run7", "run7", "same-script"}; !slices.Equal(got, want) {
		t.Errorf("got the jobs %q, want %q", got, want)
	}
	if !strings.Contains(dir.read("out"), "no copy was submitted") {
		t.Error("the output does not say that no copy was submitted")
	}
}
