//go:build full

package outages

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// scripts are the programs of the jobs. They write what happens to files, which is all that the checks trust.
var scripts = map[string]string{
	// job records the start and the end of a command.
	"job": `id=${SLURM_ARRAY_JOB_ID:-$SLURM_JOB_ID}${SLURM_ARRAY_TASK_ID:+_$SLURM_ARRAY_TASK_ID}
echo start $id $EPOCHREALTIME $(scontrol show hostnames) >>proof
eval "$1"; status=$?
echo end $id $EPOCHREALTIME >>proof; exit $status`,
	"till":  `until [ -e $1 ]; do nap 0.5; done`,
	"steps": `until [ -e stop ]; do srun true || exit; nap 4; done`,
	"train": `until [ -e stop ]; do echo ${SLURM_RESTART_COUNT:-0} $SLURM_PROCID $EPOCHREALTIME >>ticks; nap 0.25; done`,
	"stream": `for ((i = 0; ; i++)); do
	[ ! -e stop ] || exit 0
	printf -v line '%s %s %03000d' $SLURM_PROCID $i $RANDOM
	echo $line; echo $line >>stream.$SLURM_PROCID; nap 0.25
done`,
	"serve": `mkdir -p www; exec python3 -m http.server -d www $MUSTER_PORT 2>/dev/null`,
}

// writeScripts puts the scripts into the user's home. Their nap sleeps without starting a process.
func (l *lab) writeScripts() {
	for name, text := range scripts {
		l.write(name, "#!/bin/bash\nexec 9<> <(:)\nnap() { read -t $1 -u 9; :; }\n"+text+"\n")
	}
}

// command is the record of a command or an HTTP request.
type command struct {
	cluster.Output
	from, to time.Time
}

// workload is what a few users do at the same time: long jobs of each kind, a service, and a stream of short jobs and queries.
type workload struct {
	*lab
	stop    context.CancelFunc
	running sync.WaitGroup

	mu        sync.Mutex
	commands  map[string][]command // by kind
	jobs      map[string]string    // the names of the acknowledged jobs and array tasks, by ID
	dependsOn map[string]string    // by ID
	missing   []string             // acknowledged jobs that a later query has not listed
}

// The kinds of commands that wait for the job named gate, which ends when the file "gate" appears.
var gatedKinds = []string{"sbatch --wait", "queued srun"}

// startWorkload returns once the long jobs run and the service answers.
func startWorkload(l *lab) *workload {
	ctx, stop := context.WithCancel(context.Background())
	w := &workload{lab: l, stop: stop, commands: map[string][]command{}, jobs: map[string]string{}, dependsOn: map[string]string{}}
	l.t.Cleanup(stop)
	l.writeScripts()
	l.mustUser("muster service create web --replicas=2 serve")
	request := w.newRequester(l.mustUser("muster service key create web k"))
	w.submit("train", "-N2 --on-node-fail=restart-job", "srun ./train")
	w.submit("wide", "-N3", "srun ./till stop")
	w.submit("steps", "-N2", "./steps")
	w.submit("plain", "-w n2", "./till stop")
	gate := w.submit("gate", "-w n1", "./till gate")
	w.running.Go(func() { w.do("streaming srun", "srun -N2 -w n1,n2 ./stream") })
	w.running.Go(func() { w.do("queued srun", "srun -w n1 -d afterany:"+gate+" true") })
	for range 3 { // so that each controller serves one
		w.running.Go(func() { w.do("sbatch --wait", "sbatch -W -w n1 -o /dev/null ./till gate") })
	}
	poll.Until(l.t, "the start of the workload", func() bool {
		return l.read("ticks") != "" && l.read("stream.1") != "" && request().Code == 0 &&
			strings.Contains(l.user(login, "muster service show web").Stdout, "2 of 2 ready")
	})
	w.repeat(ctx, 2*time.Second, w.submitShortJobs)
	w.repeat(ctx, 3*time.Second, func(int) { w.query() })
	w.repeat(ctx, 500*time.Millisecond, func(int) { w.record("request", request()) })
	return w
}

// repeat starts f at intervals until ctx is canceled, without waiting for it.
func (w *workload) repeat(ctx context.Context, interval time.Duration, f func(round int)) {
	w.running.Go(func() {
		for round := 0; ctx.Err() == nil; round++ {
			w.running.Go(func() { f(round) })
			time.Sleep(interval)
		}
	})
}

func (w *workload) record(kind string, c command) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.commands[kind] = append(w.commands[kind], c)
}

func (w *workload) do(kind, script string) cluster.Output {
	from := time.Now()
	out := w.user(login, script)
	w.record(kind, command{out, from, time.Now()})
	return out
}

// submit submits a command as a job, or as an array with the given tasks. It returns "" if sbatch fails.
func (w *workload) submit(name, options, script string, tasks ...string) (id string) {
	out := w.do("sbatch", fmt.Sprintf("sbatch --parsable -J %[1]s -o %[1]s.out --open-mode=append %s job '%s'", name, options, script))
	if out.Code != 0 {
		return ""
	}
	id = strings.TrimSpace(out.Stdout)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, task := range tasks {
		w.jobs[id+"_"+task] = name
	}
	if tasks == nil {
		w.jobs[id] = name
	}
	return id
}

func (w *workload) submitShortJobs(round int) {
	if round%5 == 0 {
		w.submit("short", "-a 0-2", "nap 1", "0", "1", "2")
		return
	}
	first := w.submit("short", "", "nap 1")
	if round%5 != 1 || first == "" {
		return
	}
	if second := w.submit("short", "-d afterok:"+first, "nap 1"); second != "" {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.dependsOn[second] = first
	}
}

// query checks that squeue or sacct knows each job that was acknowledged before.
func (w *workload) query() {
	w.mu.Lock()
	var known []string
	for id := range w.jobs {
		known = append(known, id)
	}
	w.mu.Unlock()
	out := w.do("query", "squeue -hr -o %i; sacct -nXP --array -o jobid")
	listed := strings.Fields(out.Stdout)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range known {
		if out.Code == 0 && !slices.Contains(listed, id) {
			w.missing = append(w.missing, id)
		}
	}
}

// newRequester returns a function that calls the service through the gateway.
func (w *workload) newRequester(key string) func() command {
	dial := func(context.Context, string, string) (conn net.Conn, err error) {
		err = w.inNetwork(login, func() error {
			conn, err = net.Dial("tcp4", "127.0.0.1:443")
			return err
		})
		return conn, err
	}
	client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	return func() command {
		c := command{from: time.Now()}
		request, _ := http.NewRequest(http.MethodGet, fmt.Sprintf("http://l1/web-%d/", userID), nil) // the URL is valid
		request.Header.Set("Authorization", "Bearer "+key)
		response, err := client.Do(request)
		c.to = time.Now()
		if err != nil {
			c.Output = cluster.Output{Code: 1, Stderr: err.Error()}
			return c
		}
		response.Body.Close()
		if response.StatusCode != http.StatusOK {
			c.Output = cluster.Output{Code: 1, Stderr: response.Status}
		}
		return c
	}
}

// finish ends the long jobs and the service, and waits for all commands and jobs.
func (w *workload) finish() {
	w.stop()
	w.write("stop", "")
	w.running.Wait()
	w.mustUser("muster service delete web")
	// A requeued job waits for two minutes.
	if !poll.Happens(3*time.Minute, func() bool { return w.user(login, "sleep 1; squeue -h") == cluster.Output{} }) {
		w.t.Errorf("jobs are left:\n%s", w.user(login, "squeue; sinfo -R").Stdout)
	}
}
