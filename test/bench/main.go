// Command bench measures submit latency, job throughput and daemon CPU time per job. It uses only
// the Slurm commands found on PATH, so it can also measure Slurm itself. test/bench/run.sh runs it
// on a temporary Muster cluster.
package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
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

func main() {
	b := &bench{}
	flag.IntVar(&b.jobs, "jobs", 1000, "number of jobs per measurement")
	flag.StringVar(&b.binDir, "programs", "", "directory of the daemon binaries, used to find their processes")
	pids := flag.String("pids", "", "additional daemons to measure, as name:pid,name:pid")
	flag.Parse()
	if err := b.run(*pids); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// bench holds the settings and files of a benchmark run.
type bench struct {
	jobs         int
	binDir       string
	extraDaemons []daemons.Daemon
	dir          string // temporary directory for scripts and their output
	script       string // path of a job script that does nothing
}

func (b *bench) run(pids string) error {
	var err error
	if b.extraDaemons, err = daemons.Parse(pids); err != nil {
		return err
	}
	if b.dir, err = os.MkdirTemp("", "bench."); err != nil {
		return err
	}
	defer os.RemoveAll(b.dir)
	if err := os.Chmod(b.dir, 0o755); err != nil {
		return err
	}
	if b.script, err = b.writeScript("true", "true"); err != nil {
		return err
	}
	for _, m := range []func() error{b.measureBaseline, b.measureLatency, b.measureOneClient, b.measureEightClients, b.measureArray, b.measureHugeArray} {
		if err := m(); err != nil {
			return err
		}
	}
	return nil
}

// writeScript writes an executable shell script and returns its path.
func (b *bench) writeScript(name, body string) (string, error) {
	name = filepath.Join(b.dir, name+".sh")
	return name, os.WriteFile(name, []byte("#!/bin/sh\n"+body+"\n"), 0o755)
}

// measureBaseline measures how fast this host can run the script without a cluster, which is an
// upper bound on job throughput.
func (b *bench) measureBaseline() error {
	const workers = 4
	begin := time.Now()
	var errs [workers]error
	var wg sync.WaitGroup
	for w := range workers {
		wg.Go(func() {
			for range b.jobs / workers {
				errs[w] = errors.Join(errs[w], exec.Command(b.script).Run())
			}
		})
	}
	wg.Wait()
	fmt.Printf("baseline without a cluster: %.0f script starts/s\n", float64(b.jobs)/time.Since(begin).Seconds())
	return errors.Join(errs[:]...)
}

// measureLatency submits single jobs to an idle cluster. It measures how long sbatch takes, and
// the time from its return until the script's first line runs.
func (b *bench) measureLatency() error {
	var submit, start []time.Duration
	for i := range 50 {
		out := filepath.Join(b.dir, "first"+strconv.Itoa(i))
		script, err := b.writeScript("first", "date +%s%N > "+out)
		if err != nil {
			return err
		}
		d, err := sbatch("-J", "first", script)
		if err != nil {
			return err
		}
		returned := time.Now()
		submit = append(submit, d)
		if err := waitForJobs("first"); err != nil {
			return err
		}
		text, err := os.ReadFile(out)
		if err != nil {
			return fmt.Errorf("read job output: %w", err)
		}
		ns, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		if err != nil {
			return fmt.Errorf("parse job output %q: %w", text, err)
		}
		start = append(start, time.Unix(0, ns).Sub(returned))
	}
	fmt.Printf("idle cluster: sbatch %s; from sbatch return to script start %s\n", formatLatencies(submit), formatLatencies(start))
	return nil
}

// measureOneClient measures throughput with one client that submits sequentially.
func (b *bench) measureOneClient() error {
	n := b.jobs / 5
	return b.measure("one client", n, func(name string) (string, error) {
		begin := time.Now()
		times, err := b.submit(name, n, 1)
		return fmt.Sprintf("sbatch %s, %.0f submits/s", formatLatencies(times), float64(n)/time.Since(begin).Seconds()), err
	})
}

// measureEightClients measures throughput with eight concurrent clients.
func (b *bench) measureEightClients() error {
	return b.measure("eight clients", b.jobs, func(name string) (string, error) {
		begin := time.Now()
		times, err := b.submit(name, b.jobs, 8)
		return fmt.Sprintf("sbatch %s, %.0f submits/s", formatLatencies(times), float64(b.jobs)/time.Since(begin).Seconds()), err
	})
}

// measureArray measures throughput for the tasks of a single job array.
func (b *bench) measureArray() error {
	return b.measure("array", b.jobs, func(name string) (string, error) {
		d, err := sbatch("-J", name, "--array=0-"+strconv.Itoa(b.jobs-1), b.script)
		return "sbatch " + formatMillis(d), err
	})
}

// measureHugeArray measures submitting and canceling a held array of the maximum size. A rejected
// submission is reported but is not an error.
func (b *bench) measureHugeArray() error {
	d, err := sbatch("-J", "huge", "--hold", "--array=0-999999", b.script)
	if err != nil {
		fmt.Printf("held array of 1,000,000 tasks: %v\n", err)
		return nil
	}
	begin := time.Now()
	if err := exec.Command("scancel", "-n", "huge").Run(); err != nil {
		return fmt.Errorf("scancel: %w", err)
	}
	fmt.Printf("held array of 1,000,000 tasks: sbatch %s, scancel %s\n", formatMillis(d), formatMillis(time.Since(begin)))
	return waitForJobs("huge")
}

// measure calls submit, waits for the n jobs to finish, and prints the throughput and the daemons'
// CPU time. submit must give its jobs the name it is passed, and returns text for the report.
func (b *bench) measure(label string, n int, submit func(name string) (string, error)) error {
	before := b.cpuByDaemon()
	begin := time.Now()
	name := strings.ReplaceAll(label, " ", "")
	details, err := submit(name)
	if err != nil {
		return err
	}
	if err := waitForJobs(name); err != nil {
		return err
	}
	elapsed := time.Since(begin)
	fmt.Printf("%s: %d jobs, %s; end to end %.0f jobs/s; %s\n", label, n, details, float64(n)/elapsed.Seconds(), formatCPUPerJob(before, b.cpuByDaemon(), n))
	return nil
}

// submit submits n jobs from concurrent clients and returns the latency of each sbatch call.
func (b *bench) submit(name string, n, clients int) ([]time.Duration, error) {
	var mu sync.Mutex
	var times []time.Duration
	var errs []error
	var wg sync.WaitGroup
	for range clients {
		wg.Go(func() {
			for range n / clients {
				d, err := sbatch("-J", name, b.script)
				mu.Lock()
				times = append(times, d)
				errs = append(errs, err)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return times, errors.Join(errs...)
}

// sbatch submits a job whose output is discarded and returns how long sbatch took.
func sbatch(args ...string) (time.Duration, error) {
	begin := time.Now()
	out, err := exec.Command("sbatch", append([]string{"-o", "/dev/null"}, args...)...).CombinedOutput()
	if err != nil {
		return 0, fmt.Errorf("sbatch: %w: %s", err, bytes.TrimSpace(out))
	}
	return time.Since(begin), nil
}

// waitForJobs polls squeue, as user scripts do, until no job with the given name is pending or
// running.
func waitForJobs(name string) error {
	const pollInterval, timeout = 50 * time.Millisecond, 10 * time.Minute
	for begin := time.Now(); time.Since(begin) < timeout; time.Sleep(pollInterval) {
		out, err := exec.Command("squeue", "-h", "-n", name, "-t", "PD,R,CG,CF", "-o", "%i").Output()
		if err != nil {
			return fmt.Errorf("squeue: %w", err)
		}
		if len(bytes.TrimSpace(out)) == 0 {
			return nil
		}
	}
	return fmt.Errorf("jobs named %s did not finish within %v", name, timeout)
}

// formatLatencies formats the median and 95th percentile of list, which it sorts.
func formatLatencies(list []time.Duration) string {
	slices.Sort(list)
	return fmt.Sprintf("%s (p95: %s)", formatMillis(list[len(list)/2]), formatMillis(list[len(list)*95/100]))
}

func formatMillis(d time.Duration) string {
	return fmt.Sprintf("%.1f ms", float64(d.Microseconds())/1000)
}

// cpuByDaemon returns the cumulative CPU time in milliseconds for each kind of daemon.
func (b *bench) cpuByDaemon() map[string]int {
	list := b.extraDaemons
	if b.binDir != "" {
		list = append(slices.Clip(list), daemons.Find(b.binDir)...)
	}
	sum := map[string]int{}
	for _, d := range list {
		sum[d.Name] += d.CPUMillis()
	}
	return sum
}

// formatCPUPerJob formats the CPU time per job between two cpuByDaemon samples, in total and for
// each kind of daemon.
func formatCPUPerJob(before, after map[string]int, jobs int) string {
	var parts []string
	sum := 0
	for _, name := range slices.Sorted(maps.Keys(after)) {
		ms := after[name] - before[name]
		sum += ms
		parts = append(parts, fmt.Sprintf("%s %.2f", name, float64(ms)/float64(jobs)))
	}
	return fmt.Sprintf("%.2f ms CPU per job in all daemons (%s)", float64(sum)/float64(jobs), strings.Join(parts, ", "))
}
