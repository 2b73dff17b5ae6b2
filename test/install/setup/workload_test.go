package setup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	v1 "muster/api/v1"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// taskScript prints numbered lines that identify its process and end with the target of the link "round". Without the link,
// it prints a last line and exits.
const taskScript = `$| = 1;
for ($n = 0; $round ne "end"; $n++) {
	select undef, undef, undef, 0.05;
	$round = readlink("round") // "end";
	print "$ENV{SLURM_PROCID} $ENV{SLURM_JOB_ID}.$ENV{SLURM_STEP_ID}/$$ $n $round\n";
}`

// The IDs that the workload's jobs get in a new cluster. The replica follows them.
const (
	batchJob = "1"
	srunJob  = "2"
)

// workload is what an ordinary user runs from the login host of a site: a step on both nodes in a batch job, another whose
// srun is on the login host, an SSH session in the batch job, a service, and an salloc that waits for all of these to end.
type workload struct {
	t     *testing.T
	site  *site
	dir   string
	round int // counts the checks

	srun, ssh, salloc *userProcess
	sshInput          io.WriteCloser
	sshOutput         string // what the session must have printed
	sshShell          string // its process ID

	request *http.Request // for the service
	answer  string        // of its replica
	queue   string        // as listQueue printed it at first
}

// userProcess is a command that runs in the background, with its standard output in the file NAME.out of the workload.
type userProcess struct {
	name string
	cmd  *exec.Cmd
	done chan struct{}
}

func (w *workload) launch() {
	t, s := w.t, w.site
	must(t, errors.Join(os.WriteFile(w.path("task.pl"), []byte(taskScript), 0o644), os.WriteFile(w.path("replica"), []byte(cluster.ReplicaScript), 0o644)))
	w.setRound()

	w.run("sbatch", "-N2", "--mem=200", "-o", "batch.out", "-e", "batch.err", "--wrap", s.hosts["n1"].bin+"/srun perl task.pl")
	w.srun = w.start("srun", w.command(t.Context(), "srun", "-N2", "--mem=200", "perl", "task.pl"))
	w.awaitSteps("0")

	ssh := w.command(t.Context(), "muster", "ssh", "--node", "n2", batchJob, "echo $$; while read -r line; do echo $$ $line; done")
	var err error
	w.sshInput, err = ssh.StdinPipe()
	must(t, err)
	w.ssh = w.start("ssh", ssh)
	w.await("the SSH session starts", func() bool { return strings.HasSuffix(w.read("ssh.out"), "\n") })
	w.sshOutput = w.read("ssh.out")
	w.sshShell = strings.TrimSpace(w.sshOutput)

	w.startService()
	w.salloc = w.start("salloc", w.command(t.Context(), "salloc", "-N2", "--mem=1G", "srun", "printenv", "SLURM_JOB_ID"))
	w.await("salloc waits", func() bool { return w.run("squeue", "-h", "-t", "pending") != "" })
	w.queue = w.listQueue()
	w.check()
}

// abandon reports on the workload of a test that has failed, and ends it as far as the cluster still works.
func (w *workload) abandon() {
	for _, name := range []string{"batch", "srun", "ssh", "salloc"} {
		w.t.Logf("standard error of %s:\n%s", name, w.read(name+".err"))
	}
	login := w.site.hosts["login1"]
	history, _ := login.try("sacct", "--allusers", "--duplicates")
	w.t.Logf("sacct:\n%s", history)
	ctx, cancel := context.WithTimeout(w.t.Context(), poll.Timeout)
	defer cancel()
	w.command(ctx, "muster", "service", "delete", "chat").Run()
	w.command(ctx, "scancel", "--user", cluster.OrdinaryUser(w.t)).Run()
	poll.Happens(poll.Timeout, func() bool {
		queue, err := login.try("squeue", "-h")
		return err != nil || queue == ""
	})
}

func (w *workload) startService() {
	w.run("muster", "service", "create", "chat", "--replicas=1", "--ready=/", "replica")
	var service v1.Service
	must(w.t, json.Unmarshal([]byte(w.run("muster", "service", "show", "chat", "--json")), &service))
	request, err := http.NewRequest(http.MethodGet, service.URL, nil)
	must(w.t, err)
	request.URL.Host = fmt.Sprintf("%s:%d", loopback, w.site.gatewayPort) // the Host header keeps the name
	request.Header.Set("Authorization", "Bearer "+w.run("muster", "service", "key", "create", "chat", "test"))
	w.request = request
	w.answer = w.callService()
}

// check fails the test unless all parts of the workload have gone on without a break, and respond now.
func (w *workload) check() {
	w.round++
	w.setRound()
	round := strconv.Itoa(w.round)
	_, err := fmt.Fprintln(w.sshInput, round)
	w.sshOutput += w.sshShell + " " + round + "\n"
	w.awaitSteps(round)
	must(w.t, err)
	w.await("the SSH session answers", func() bool { return len(w.read("ssh.out")) >= len(w.sshOutput) })
	w.wantText("the output of the SSH session", w.read("ssh.out"), w.sshOutput)
	w.wantText("the answer of the service", w.callService(), w.answer)
	w.wantText("the queue", w.listQueue(), w.queue)
	w.run("srun", "--jobid", srunJob, "--overlap", "-N2", "true") // new steps start too
}

// finish ends the running work, and checks that it has succeeded and that salloc gets its nodes.
func (w *workload) finish() {
	waiting := w.run("squeue", "-h", "-t", "pending", "-o", "%i")
	ssh, srun, salloc := w.ssh, w.srun, w.salloc
	w.ssh, w.srun, w.salloc = nil, nil, nil // they may end now
	must(w.t, w.sshInput.Close())
	w.awaitSuccess(ssh)
	must(w.t, os.Remove(w.path("round")))
	w.awaitSteps("end")
	w.awaitSuccess(srun)
	w.run("muster", "service", "delete", "chat")
	w.awaitSuccess(salloc)
	w.wantText("the output of salloc", w.read("salloc.out"), waiting+"\n"+waiting+"\n")

	w.await("the queue is empty", func() bool { return w.run("squeue", "-h") == "" })
	history := w.run("sacct", "--noheader", "--parsable2", "--duplicates", "--format=jobid,state", "--jobs", batchJob+","+srunJob+","+waiting)
	for _, id := range []string{batchJob, batchJob + ".0", batchJob + ".1", srunJob, srunJob + ".0", waiting} {
		if strings.Count("\n"+history, "\n"+id+"|") != 1 || !strings.Contains("\n"+history, "\n"+id+"|COMPLETED") {
			w.t.Errorf("want one completed record of %s, got:\n%s", id, history)
		}
	}
}

// listQueue returns the jobs, and the steps of the batch job, with what a restart of any would change.
func (w *workload) listQueue() string {
	return w.run("squeue", "-h", "--sort=i", "-O", "jobid,state,submittime,restartcnt,nodelist") + "\n" + w.run("squeue", "-h", "--steps", "-j", batchJob, "-o", "%i %S %N")
}

// awaitSteps waits until all tasks of both steps have printed round.
func (w *workload) awaitSteps(round string) {
	w.t.Helper()
	for _, name := range []string{"batch", "srun"} {
		w.await(fmt.Sprintf("%s.out reaches round %s", name, round), func() bool {
			if text := w.read(name + ".err"); strings.Contains(text, "error") {
				w.t.Fatalf("%s reports an error:\n%s", name, text)
			}
			rounds, err := lastRounds(w.read(name + ".out"))
			if err != nil {
				w.t.Fatalf("%s.out: %v", name, err)
			}
			return rounds == [2]string{round, round}
		})
	}
}

// lastRounds returns the round that each task of a step has printed last. It fails if a line is missing, repeated or from
// another process.
func lastRounds(output string) (rounds [2]string, err error) {
	var (
		processes [2]string
		counts    [2]int
	)
	for line := range strings.Lines(output[:strings.LastIndex(output, "\n")+1]) {
		var (
			task, number   int
			process, round string
		)
		if _, err := fmt.Sscanf(line, "%d %s %d %s\n", &task, &process, &number, &round); err != nil {
			return rounds, fmt.Errorf("line %q: %w", line, err)
		}
		if counts[task] == 0 {
			processes[task] = process
		}
		if process != processes[task] || number != counts[task] {
			return rounds, fmt.Errorf("got %q, want line %d of %s", line, counts[task], processes[task])
		}
		counts[task]++
		rounds[task] = round
	}
	return rounds, nil
}

// callService returns the answer of the service. It retries, because the gateway or the node may just have restarted.
func (w *workload) callService() (answer string) {
	w.t.Helper()
	must(w.t, poll.Succeeds(patience, func() (err error) {
		answer, err = fetch(w.request)
		return err
	}))
	return answer
}

// fetch returns the body of a response with the status 200.
func fetch(request *http.Request) (string, error) {
	client := http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("GET %s: %s: %s", request.Host, response.Status, body)
	}
	return string(body), err
}

func (w *workload) setRound() {
	must(w.t, errors.Join(os.Symlink(strconv.Itoa(w.round), w.path("next")), os.Rename(w.path("next"), w.path("round"))))
}

func (w *workload) path(name string) string { return filepath.Join(w.dir, name) }

// read returns the content of a file, or "" until it exists.
func (w *workload) read(name string) string {
	text, err := os.ReadFile(w.path(name))
	if !errors.Is(err, os.ErrNotExist) {
		must(w.t, err)
	}
	return string(text)
}

func (w *workload) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	login := w.site.hosts["login1"]
	cmd := exec.CommandContext(ctx, filepath.Join(login.bin, program), args...)
	cmd.Dir = w.dir
	cmd.Env = []string{"PATH=" + login.bin + ":/usr/bin:/bin", "HOME=" + w.dir, "SHELL=/bin/sh", "MUSTER_SOCKET=" + login.path("agent.sock")}
	cmd.SysProcAttr = cluster.AsUser(w.t, cluster.OrdinaryUser(w.t))
	return cmd
}

// run runs a command that must succeed, and returns its standard output without surrounding space.
func (w *workload) run(program string, args ...string) string {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), patience)
	defer cancel()
	cmd := w.command(ctx, program, args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		w.t.Fatalf("%s %s: %v\n%s%s", program, strings.Join(args, " "), err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

func (w *workload) start(name string, cmd *exec.Cmd) *userProcess {
	stdout, outErr := os.Create(w.path(name + ".out"))
	stderr, errErr := os.Create(w.path(name + ".err"))
	must(w.t, errors.Join(outErr, errErr))
	defer stdout.Close()
	defer stderr.Close()
	cmd.Stdout, cmd.Stderr = stdout, stderr
	must(w.t, cmd.Start())
	p := &userProcess{name: name, cmd: cmd, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		cmd.Wait() // ProcessState has the result
	}()
	return p
}

func (p *userProcess) hasEnded() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// await waits for an event, and fails at once if a command ends that should go on.
func (w *workload) await(event string, happened func() bool) {
	w.t.Helper()
	poll.UntilWithin(w.t, patience, event, func() bool {
		for _, p := range []*userProcess{w.srun, w.ssh, w.salloc} {
			if p != nil && p.hasEnded() {
				w.t.Fatalf("%s has ended: %v\n%s", p.name, p.cmd.ProcessState, w.read(p.name+".err"))
			}
		}
		return happened()
	})
}

func (w *workload) awaitSuccess(p *userProcess) {
	w.t.Helper()
	w.await(p.name+" ends", p.hasEnded)
	if !p.cmd.ProcessState.Success() {
		w.t.Fatalf("%s has failed: %v\n%s", p.name, p.cmd.ProcessState, w.read(p.name+".err"))
	}
}

func (w *workload) wantText(what, got, want string) {
	w.t.Helper()
	if got != want {
		w.t.Fatalf("%s is\n%s\nwant\n%s", what, got, want)
	}
}
