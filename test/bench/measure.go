package main

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"muster/test/framework/daemons"
)

const (
	clients        = 8  // concurrent sbatch commands
	latencySamples = 30 // per measurement of a latency
)

// bench holds the settings, files and results of a benchmark run.
type bench struct {
	jobs          int
	pending       int
	backfillDepth int
	system        string
	binDir        string
	extraDaemons  []daemons.Daemon
	dir           string // temporary directory for scripts and their output
	script        string // path of a job script that does nothing
	nodes         []string
	nodeCPUs      int
	results       []result
}

// workload is a group of measurements that begins and ends with an empty queue.
type workload struct {
	name    string
	measure func(*bench) error
}

// workloads begins with idle, which the cleanup after other workloads would disturb.
var workloads = []workload{
	{"idle", (*bench).measureIdle},
	{"latency", (*bench).measureLatency},
	{"jobs", (*bench).measureJobs},
	{"array", (*bench).measureArray},
	{"queue", (*bench).measureQueue},
	{"chain", (*bench).measureChain},
	{"steps", (*bench).measureManySteps},
	{"data", (*bench).measureData},
	{"backlog", (*bench).measureBacklog},
}

// shortWorkloads are those that run by default.
const shortWorkloads = "latency,jobs,array,queue"

// selectWorkloads returns the workloads in a comma-separated list of names, or all for "all".
func selectWorkloads(names string) ([]workload, error) {
	if names == "all" {
		return workloads, nil
	}
	var selected []workload
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(workloads, func(w workload) bool { return w.name == name })
		if i < 0 {
			return nil, fmt.Errorf("unknown workload %q: choose from %s", name, workloadNames())
		}
		selected = append(selected, workloads[i])
	}
	return selected, nil
}

func workloadNames() string {
	var names []string
	for _, w := range workloads {
		names = append(names, w.name)
	}
	return strings.Join(names, ",")
}

func (b *bench) measureAll(selected []workload) (err error) {
	if err := os.Chmod(b.dir, 0o755); err != nil {
		return err
	}
	if b.script, err = b.writeScript("true", "true"); err != nil {
		return err
	}
	if err := cmp.Or(b.readNodes(), b.measureBaseline()); err != nil {
		return err
	}
	for _, w := range selected {
		if err := w.measure(b); err != nil {
			return fmt.Errorf("workload %s: %w", w.name, err)
		}
	}
	return nil
}

// report prints a result and keeps it.
func (b *bench) report(name string, value float64, u unit) {
	fmt.Printf("%-52s %8s %s\n", name, formatValue(value), u)
	b.results = append(b.results, result{System: b.system, Name: name, Value: value, Unit: u})
}

// reportLatency reports the median of samples.
func (b *bench) reportLatency(name string, samples ...time.Duration) {
	b.report(name, toMillis(median(samples)), milliseconds)
}

func toMillis(d time.Duration) float64 { return d.Seconds() * 1000 }

// writeScript writes an executable shell script and returns its path.
func (b *bench) writeScript(name, body string) (string, error) {
	name = filepath.Join(b.dir, name+".sh")
	return name, os.WriteFile(name, []byte("#!/bin/sh\n"+body+"\n"), 0o755)
}

// measureBaseline measures how fast this host can run the script without a cluster. That bounds
// the throughput, and shows whether the host's speed has changed between runs.
func (b *bench) measureBaseline() error {
	elapsed, err := repeat(b.jobs, b.script)
	if err == nil {
		b.report("scripts without a cluster", float64(b.jobs)/elapsed.Seconds(), perSecond)
	}
	return err
}

// measureLatency submits single jobs to an idle cluster. It measures how long sbatch takes, and
// the time from its return until the script's first line runs. It then measures srun.
func (b *bench) measureLatency() error {
	out := filepath.Join(b.dir, "started")
	script, err := b.writeScript("first", "date +%s%N >"+out)
	if err != nil {
		return err
	}
	var submit, start []time.Duration
	for range latencySamples {
		d, err := timeCommand(sbatch("first", script)...)
		returned := time.Now()
		if err := cmp.Or(err, waitForJobs("first")); err != nil {
			return err
		}
		ns, err := takeNumbers(out, 1)
		if err != nil {
			return err
		}
		submit = append(submit, d)
		start = append(start, time.Unix(0, ns[0]).Sub(returned))
	}
	b.reportLatency("sbatch on an idle cluster", submit...)
	b.reportLatency("from its return to the start of the script", start...)
	return b.measureSteps()
}

// measureSteps measures srun true, as a step of a job and as a job of its own.
func (b *bench) measureSteps() error {
	out := filepath.Join(b.dir, "steps")
	script, err := b.writeScript("steps", fmt.Sprintf(
		"set -e; for i in $(seq %d); do t=$(date +%%s%%N); srun true; echo $(($(date +%%s%%N) - t)); done >%s", latencySamples, out))
	if err != nil {
		return err
	}
	if _, err := timeCommand("salloc", "-n1", script); err != nil {
		return err
	}
	inside, err := takeNumbers(out, latencySamples)
	if err != nil {
		return err
	}
	b.reportLatency("srun true in an allocation", time.Duration(median(inside)))
	return b.measureCommand("srun true outside an allocation", latencySamples, "srun", "true")
}

// measureCommand reports the median run time of a command.
func (b *bench) measureCommand(name string, runs int, argv ...string) (err error) {
	samples := make([]time.Duration, runs)
	for i := range samples {
		if samples[i], err = timeCommand(argv...); err != nil {
			return err
		}
	}
	b.reportLatency(name, samples...)
	return nil
}

// measureJobs measures the throughput of jobs that concurrent clients submit one by one.
func (b *bench) measureJobs() error {
	return b.measureThroughput("jobs", func() (time.Duration, error) { return repeat(b.jobs, sbatch("jobs", b.script)...) })
}

// measureArray measures the throughput of the tasks of one job array.
func (b *bench) measureArray() error {
	const name = "array tasks"
	return b.measureThroughput(name, func() (time.Duration, error) {
		return timeCommand(sbatch(name, "--array=0-"+strconv.Itoa(b.jobs-1), b.script)...)
	})
}

// measureThroughput calls start, which must submit b.jobs jobs with the given name, and waits for
// them to end. It reports their rate and the daemons' CPU time for each.
func (b *bench) measureThroughput(name string, start func() (time.Duration, error)) error {
	before := b.readCPU()
	begin := time.Now()
	if _, err := start(); err != nil {
		return err
	}
	if err := waitForJobs(name); err != nil {
		return err
	}
	b.report(name+" completed", float64(b.jobs)/time.Since(begin).Seconds(), perSecond)
	used := b.cpuSince(before)
	for _, kind := range slices.Sorted(maps.Keys(used)) {
		b.report(name+": CPU time each in "+kind, toMillis(used[kind])/float64(b.jobs), milliseconds)
	}
	return nil
}

// measureQueue submits jobs that stay pending, lists them and cancels them.
func (b *bench) measureQueue() error {
	const name, listings = "queue", 5
	elapsed, err := repeat(b.pending, sbatch(name, "--begin=now+7days", b.script)...)
	if err != nil {
		return err
	}
	b.report("pending jobs submitted", float64(b.pending)/elapsed.Seconds(), perSecond)
	if err := b.measureCommand("squeue on that queue", listings, "squeue"); err != nil {
		return err
	}
	begin := time.Now()
	if err := cancelJobs(name); err != nil {
		return err
	}
	b.reportLatency("canceling that queue", time.Since(begin))
	return nil
}

// readCPU returns the cumulative CPU time of each running daemon.
func (b *bench) readCPU() map[daemons.Daemon]time.Duration {
	list := b.extraDaemons
	if b.binDir != "" {
		list = append(slices.Clip(list), daemons.Find(b.binDir)...)
	}
	times := map[daemons.Daemon]time.Duration{}
	for _, d := range list {
		times[d] = d.CPUTime()
	}
	return times
}

// cpuSince returns the CPU time that each kind of daemon has used since readCPU returned before. It
// omits the processes that have exited.
func (b *bench) cpuSince(before map[daemons.Daemon]time.Duration) map[string]time.Duration {
	used := map[string]time.Duration{}
	for d, total := range b.readCPU() {
		used[d.Name] += max(total-before[d], 0)
	}
	return used
}

// sbatch returns the command that submits a job with the given name and discards its output.
func sbatch(name string, args ...string) []string {
	return append([]string{"sbatch", "-J", name, "-o", "/dev/null"}, args...)
}

// submit submits a job like sbatch, and returns its ID.
func submit(name string, args ...string) (string, error) {
	return output(sbatch(name, append([]string{"--parsable"}, args...)...)...)
}

// output runs a command and returns its output, without surrounding space.
func output(argv ...string) (string, error) {
	var out strings.Builder
	_, err := timeStreams(nil, &out, argv...)
	return strings.TrimSpace(out.String()), err
}

// timeCommand runs a command, discards its output and returns how long it took.
func timeCommand(argv ...string) (time.Duration, error) {
	return timeStreams(nil, nil, argv...)
}

// timeStreams is timeCommand with standard input and output, either of which may be nil.
func timeStreams(stdin io.Reader, stdout io.Writer, argv ...string) (time.Duration, error) {
	var stderr strings.Builder
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, stdout, &stderr
	begin := time.Now()
	if err := cmd.Run(); err != nil {
		return 0, fmt.Errorf("%s: %w: %s", argv[0], err, strings.TrimSpace(stderr.String()))
	}
	return time.Since(begin), nil
}

// repeat runs a command n times from concurrent clients, and returns how long that took.
func repeat(n int, argv ...string) (time.Duration, error) {
	return runAll(slices.Repeat([][]string{argv}, n))
}

// runAll runs commands from concurrent clients, and returns how long that took.
func runAll(commands [][]string) (time.Duration, error) {
	begin := time.Now()
	var errs [clients]error
	var wg sync.WaitGroup
	for client := range clients {
		wg.Go(func() {
			for i := client; i < len(commands) && errs[client] == nil; i += clients {
				_, errs[client] = timeCommand(commands[i]...)
			}
		})
	}
	wg.Wait()
	return time.Since(begin), cmp.Or(errs[:]...)
}

// cancelJobs cancels the jobs with the given name, and waits for them to end.
func cancelJobs(name string) error {
	if _, err := timeCommand("scancel", "-n", name); err != nil {
		return err
	}
	return waitForJobs(name)
}

// waitForJobs waits until no job with the given name is pending or running.
func waitForJobs(name string) error { return waitForCount(name, "PD,R,CG,CF", 0) }

// waitForCount polls squeue, as user scripts do, until n jobs with the given name are in the given
// states.
func waitForCount(name, states string, n int) error {
	return waitUntil(fmt.Sprintf("%d jobs named %s are in the states %s", n, name, states), func() (bool, error) {
		ids, err := listJobs(name, states)
		return len(ids) == n, err
	})
}

// waitUntil polls isMet until it returns true or an error.
func waitUntil(condition string, isMet func() (bool, error)) error {
	const pollInterval, timeout = 100 * time.Millisecond, 10 * time.Minute
	for begin := time.Now(); time.Since(begin) < timeout; time.Sleep(pollInterval) {
		if ok, err := isMet(); ok || err != nil {
			return err
		}
	}
	return fmt.Errorf("waited %v in vain until %s", timeout, condition)
}

// listJobs returns the IDs of the jobs with the given name that are in the given states.
func listJobs(name, states string) ([]string, error) {
	out, err := output("squeue", "-h", "-n", name, "-t", states, "-o", "%i")
	return strings.Fields(out), err
}

// takeNumbers returns the n integers that a job has written to a file, and removes the file.
func takeNumbers(path string, n int) ([]int64, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("read job output: %w", err)
	}
	fields := strings.Fields(string(text))
	if len(fields) != n {
		return nil, fmt.Errorf("job output %q: want %d numbers", text, n)
	}
	numbers := make([]int64, n)
	for i, field := range fields {
		if numbers[i], err = strconv.ParseInt(field, 10, 64); err != nil {
			return nil, fmt.Errorf("parse job output: %w", err)
		}
	}
	return numbers, os.Remove(path)
}
