// Command load is a submit load generator. It submits individual jobs, each with a unique script
// and environment, over many connections to an agent, and reports throughput and latency. Run it
// with test/bench/run.sh by setting BENCH.
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/user"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"muster/api"
	"muster/job"
	"muster/test/framework/daemons"
)

// gcPercent is the GOGC value of this process. It is high because the live heap is tiny and the
// process shares its CPUs with the cluster being measured.
const gcPercent = 1000

func main() {
	l := &load{}
	flag.IntVar(&l.connections, "connections", 64, "number of connections, each with one submission in flight")
	flag.DurationVar(&l.duration, "for", 10*time.Second, "how long to submit")
	flag.IntVar(&l.jobs, "jobs", 0, "submit this many jobs, ignoring -for")
	flag.IntVar(&l.scriptSize, "script", 2048, "size of each script in bytes")
	flag.IntVar(&l.envSize, "environment", 4096, "size of each environment in bytes")
	flag.BoolVar(&l.hold, "hold", true, "submit jobs held, so that none runs")
	flag.DurationVar(&l.timeout, "patience", time.Minute, "timeout of each submission, including retries")
	flag.DurationVar(&l.pause, "pause", 0, "mean delay between submissions on a connection")
	flag.BoolVar(&l.useSbatch, "sbatch", false, "submit with the sbatch on PATH, so that latency includes process startup")
	as := flag.String("as", "", "submit as this user; requires root")
	binDir := flag.String("programs", os.Getenv("BENCH_BIN"), "directory of the daemon binaries, used to find their processes")
	flag.Parse()
	if err := errors.Join(switchUser(*as), l.run(*binDir)); err != nil {
		fmt.Fprintln(os.Stderr, "load:", err)
		os.Exit(1)
	}
}

// switchUser changes the process credentials to those of the named user, because the agent
// identifies callers by their socket credentials. An empty name is a no-op.
func switchUser(name string) error {
	if name == "" {
		return nil
	}
	u, err := user.Lookup(name)
	if err != nil {
		return err
	}
	uid, _ := strconv.Atoi(u.Uid) // os/user returns numeric IDs on Linux
	gid, _ := strconv.Atoi(u.Gid)
	if err := errors.Join(syscall.Setgroups([]int{gid}), syscall.Setgid(gid), syscall.Setuid(uid)); err != nil {
		return fmt.Errorf("switch to user %s: %w", name, err)
	}
	return nil
}

// load holds the settings and results of a load run.
type load struct {
	connections int
	scriptSize  int // bytes
	envSize     int // bytes
	jobs        int // number of jobs to submit; 0 means submit until duration has passed
	duration    time.Duration
	timeout     time.Duration // per submission
	pause       time.Duration // mean delay between submissions on a connection
	hold        bool
	useSbatch   bool // submit with the sbatch command instead of the API

	scriptPool []byte       // script text from which each job takes a random slice
	baseEnv    []byte       // environment shared by all jobs
	started    atomic.Int64 // submissions started; counted only if jobs > 0

	mu           sync.Mutex      // guards the fields below
	latencies    []time.Duration // latencies of acknowledged submissions
	jobsPerEntry map[uint64]int  // job count by Raft log index
	failures     map[string]int  // count of failed submissions by error text
}

func (l *load) run(binDir string) error {
	l.jobsPerEntry = map[uint64]int{}
	l.failures = map[string]int{}
	for len(l.scriptPool) < 1<<20+l.scriptSize {
		l.scriptPool = fmt.Appendf(l.scriptPool, "srun ./solve --input=run/%08x.in --seed=%d --output=run/%08x.out\n", rand.Uint32(), rand.Uint32(), rand.Uint32())
	}
	for n := range l.envSize/64 + 1 {
		l.baseEnv = fmt.Appendf(l.baseEnv, "SITE_LIBRARY_%d=/opt/site/software/library-%d/%d.%d/lib64:/opt/site/modules/%x\x00", n, n*7919%1000, n%9, n%4, n*2654435761)
	}
	debug.SetGCPercent(gcPercent)
	cpu, memory := daemonUsage(binDir)
	start := time.Now()
	var wg sync.WaitGroup
	for range l.connections {
		wg.Go(func() { l.runConnection(start.Add(l.duration)) })
	}
	wg.Wait()
	elapsed := time.Since(start)
	if len(l.latencies) == 0 {
		return fmt.Errorf("no job was acknowledged: %v", l.failures)
	}
	slices.Sort(l.latencies)
	percentile := func(percent int) string {
		return fmt.Sprintf("%.1f", float64(l.latencies[len(l.latencies)*percent/100].Microseconds())/1000)
	}
	n := len(l.latencies)
	fmt.Printf("%d jobs acknowledged in %.1f s: %.0f jobs/s, %.1f per Raft entry; median %s ms, p95 %s ms, p99 %s ms, max %s ms\n",
		n, elapsed.Seconds(), float64(n)/elapsed.Seconds(), float64(n)/float64(len(l.jobsPerEntry)), percentile(50), percentile(95), percentile(99),
		fmt.Sprintf("%.1f", float64(l.latencies[n-1].Microseconds())/1000))
	for text, count := range l.failures {
		fmt.Printf("rejected %d times: %s\n", count, text)
	}
	cpuAfter, memoryAfter := daemonUsage(binDir)
	for name, ms := range cpuAfter {
		fmt.Printf("%s: %.2f ms CPU per job, %d MB resident, %d MB before\n", name, float64(ms-cpu[name])/float64(n), memoryAfter[name], memory[name])
	}
	return nil
}

// daemonUsage returns the CPU time in milliseconds and the resident memory in MB for each kind of
// daemon.
func daemonUsage(binDir string) (cpu, memory map[string]int) {
	cpu = map[string]int{}
	memory = map[string]int{}
	for _, d := range daemons.Find(binDir) {
		cpu[d.Name] += int(d.CPUTime().Milliseconds())
		memory[d.Name] += d.ResidentMB()
	}
	return cpu, memory
}

// claimNext reports whether the caller should submit another job. With a fixed job count, each
// call uses up one job.
func (l *load) claimNext(deadline time.Time) bool {
	if l.jobs > 0 {
		return l.started.Add(1) <= int64(l.jobs)
	}
	return time.Now().Before(deadline)
}

// runConnection submits jobs sequentially over one connection until the job count or the deadline
// is reached.
func (l *load) runConnection(deadline time.Time) {
	client := api.New(cmp.Or(os.Getenv(api.SocketEnv), api.DefaultSocket))
	defer client.Close()
	client.SetTimeout(l.timeout)
	for l.claimNext(deadline) {
		if l.pause > 0 {
			time.Sleep(time.Duration(rand.Int64N(2 * int64(l.pause))))
		}
		start := time.Now()
		end, err := l.submit(client)
		elapsed := time.Since(start)
		l.mu.Lock()
		if err != nil {
			l.failures[err.Error()]++
		} else {
			l.latencies = append(l.latencies, elapsed)
			l.jobsPerEntry[end.Index]++
		}
		l.mu.Unlock()
	}
}

// submit submits one job. sbatch does not report the Raft index, so a job submitted with it gets a
// random index and counts as an entry of its own.
func (l *load) submit(client *api.Client) (*api.End, error) {
	if !l.useSbatch {
		return client.Do(api.MethodSubmit.NewCall(l.newRequest()), func([]byte) error { return nil })
	}
	out, err := exec.Command("sbatch", "-H", "-D", "/", "-o", "/dev/null", "--wrap", "true").CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("sbatch: %w: %s", err, out)
	}
	return &api.End{Index: rand.Uint64()}, nil
}

// newRequest returns a submit request with a unique script and environment. Environments differ in
// a single variable, as is typical for the jobs of one user.
func (l *load) newRequest() *api.SubmitRequest {
	unique := strconv.FormatUint(rand.Uint64(), 36)
	return &api.SubmitRequest{
		Script:      padTo("#!/bin/sh\n# "+unique+"\n", l.scriptPool[rand.IntN(1<<20):], l.scriptSize),
		Environment: padTo("OWN="+unique+"\x00", l.baseEnv, l.envSize),
		Jobs: []api.SubmitJob{{Hold: l.hold, Request: job.Request{Name: "load", Memory: job.Memory{Per: job.MemoryPerNode, MB: 10},
			Batch: job.Batch{WorkDir: "/", Stdout: "/dev/null"}}}},
	}
}

// padTo returns text extended to size bytes with the start of padding. Longer text is returned
// unchanged.
func padTo(text string, padding []byte, size int) []byte {
	return append([]byte(text), padding[:max(0, size-len(text))]...)
}
