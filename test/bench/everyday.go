package main

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// settleTime lets the daemons finish the work that earlier requests have caused.
	settleTime = 2 * time.Second
	idleWindow = 10 * time.Second
)

// measureIdle measures what the daemons cost while nobody makes requests, without and with running
// jobs.
func (b *bench) measureIdle() error {
	const name = "sleeping"
	b.measureIdleCPU("without jobs")
	jobs := min(200, len(b.nodes)*b.nodeCPUs)
	started := filepath.Join(b.dir, name)
	if _, err := submit(name, "--mem=10", fmt.Sprint("--array=1-", jobs), "--wrap=echo >>"+started+"; exec sleep 3000"); err != nil {
		return err
	}
	// A job is listed as running before its node has launched it.
	err := waitUntil("the jobs have started", func() (bool, error) {
		info, err := os.Stat(started)
		if errors.Is(err, fs.ErrNotExist) {
			return false, nil
		}
		return err == nil && info.Size() == int64(jobs), err
	})
	if err != nil {
		return err
	}
	b.measureIdleCPU(fmt.Sprintf("with %d sleeping jobs", jobs))
	return cancelJobs(name)
}

// measureIdleCPU reports the CPU time that all daemons together use in a second without requests.
func (b *bench) measureIdleCPU(condition string) {
	time.Sleep(settleTime)
	before := b.readCPU()
	time.Sleep(idleWindow)
	var total time.Duration
	for _, used := range b.cpuSince(before) {
		total += used
	}
	b.report("idle CPU time "+condition, toMillis(total)/idleWindow.Seconds(), millisecondsPerSecond)
}

// measureChain measures jobs that each depend on the one before, from the release of the first
// until the last one runs.
func (b *bench) measureChain() error {
	const name, length = "chain", 20
	out := filepath.Join(b.dir, name)
	script, err := b.writeScript(name, "date +%s%N >>"+out)
	if err != nil {
		return err
	}
	ids := make([]string, length)
	condition := "--hold"
	for i := range ids {
		if ids[i], err = submit(name, condition, script); err != nil {
			return err
		}
		condition = "--dependency=afterok:" + ids[i]
	}
	begin := time.Now()
	if _, err := timeCommand("scontrol", "release", ids[0]); err != nil {
		return err
	}
	if err := waitForJobs(name); err != nil {
		return err
	}
	starts, err := takeNumbers(out, length)
	if err != nil {
		return err
	}
	b.reportLatency(fmt.Sprintf("a chain of %d dependent jobs", length), time.Unix(0, starts[length-1]).Sub(begin))
	return nil
}

// measureManySteps measures steps that share an allocation, first as many at a time as it has CPUs
// and then more, which must wait. It also measures steps of many tasks.
func (b *bench) measureManySteps() error {
	cpus := min(16, b.nodeCPUs)
	for _, width := range []int{cpus, 8 * cpus} {
		script := fmt.Sprintf("seq 300 | xargs -P%d -I@ srun -Q -n1 --exact true", width)
		name := fmt.Sprintf("300 steps on %d CPUs, %d srun at a time", cpus, width)
		if err := b.measureCommand(name, 1, "salloc", "-N1", fmt.Sprint("-n", cpus), "--mem-per-cpu=30", "sh", "-c", script); err != nil {
			return err
		}
	}
	return b.measureCommand(fmt.Sprintf("10 steps of %d tasks", b.largestJob()), 1,
		"salloc", "-N1", fmt.Sprint("-n", b.largestJob()), "--mem=500", "sh", "-ec", "for i in $(seq 10); do srun true; done")
}

// measureBacklog measures backfilling and queries while the queue grows. Long jobs hold most of each
// node, so that only small jobs can start.
func (b *bench) measureBacklog() error {
	const name, shallow, deep = "backlog", 800, 5000
	for _, node := range b.nodes {
		if _, err := submit(name, "-w", node, fmt.Sprint("-c", b.nodeCPUs*7/8), "--mem=10", "-t600", "--wrap=sleep 3000"); err != nil {
			return err
		}
	}
	if err := waitForCount(name, "R", len(b.nodes)); err != nil {
		return err
	}
	if err := b.measureBackfill(0); err != nil {
		return err
	}
	if _, err := runAll(b.unlikeJobs(name, shallow)); err != nil {
		return err
	}
	if err := b.measureBackfill(shallow); err != nil {
		return err
	}
	elapsed, err := runAll(b.unlikeJobs(name, deep-shallow))
	if err != nil {
		return err
	}
	b.report("unlike jobs submitted", (deep-shallow)/elapsed.Seconds(), perSecond)
	b.measureIdleCPU(fmt.Sprintf("with %d pending jobs", deep))
	if err := b.measureBackfill(deep); err != nil {
		return err
	}
	if err := b.measureQueries(name, deep); err != nil {
		return err
	}
	// The pending jobs go first, or they would start.
	if _, err := timeCommand("scancel", "-n", name, "-t", "PD"); err != nil {
		return err
	}
	return cancelJobs(name)
}

// unlikeJobs returns the commands that submit n jobs of various sizes and time limits, the same in
// every run. None fits into an eighth of a node of up to 256 CPUs.
func (b *bench) unlikeJobs(name string, n int) [][]string {
	random := rand.New(rand.NewPCG(1, uint64(n)))
	between := func(low, high int) string { return strconv.Itoa(low + random.IntN(high-low+1)) }
	commands := make([][]string, n)
	for i := range commands {
		commands[i] = sbatch(name, "-c", between(b.largestJob()/2+1, b.largestJob()), "--mem", between(10, 500), "-t", between(10, 600), b.script)
	}
	return commands
}

// measureBackfill measures short jobs of one CPU, behind the given number of pending jobs.
func (b *bench) measureBackfill(pending int) error {
	const name, runs, tasks = "short", 5, 96
	if b.backfillDepth != 0 && pending > b.backfillDepth {
		return nil
	}
	condition := fmt.Sprintf("behind %d jobs", pending)
	time.Sleep(settleTime)
	if err := b.measureCommand("backfilled srun true "+condition, runs, "srun", "-t1", "--mem=20", "true"); err != nil {
		return err
	}
	begin := time.Now()
	if _, err := submit(name, "-t1", "--mem=10", fmt.Sprint("--array=1-", tasks), b.script); err != nil {
		return err
	}
	if err := waitForJobs(name); err != nil {
		return err
	}
	b.reportLatency(fmt.Sprintf("%d backfilled tasks %s", tasks, condition), time.Since(begin))
	return nil
}

// measureQueries measures queries from concurrent clients, while the given number of jobs with the
// given name are pending.
func (b *bench) measureQueries(name string, pending int) error {
	const runs = 100
	ids, err := listJobs(name, "PD")
	if err != nil {
		return err
	}
	if len(ids) != pending {
		return fmt.Errorf("squeue lists %d pending jobs, want %d", len(ids), pending)
	}
	for _, query := range []string{"squeue", "squeue -j ID", "squeue -t R", "squeue --start", "sinfo", "scontrol show job ID"} {
		elapsed, err := repeat(runs, strings.Fields(strings.Replace(query, "ID", ids[pending-1], 1))...)
		if err != nil {
			return err
		}
		b.reportLatency(fmt.Sprintf("%d times %s with %d jobs", runs, query, pending), elapsed)
	}
	return nil
}

// largestJob returns the CPUs of the largest job, which are the same on one large node as on four small ones.
func (b *bench) largestJob() int { return min(64, b.nodeCPUs) }

// readNodes reads the names of the nodes and the CPUs of one. The nodes must be alike.
func (b *bench) readNodes() error {
	out, err := output("sinfo", "-h", "-N", "-o", "%N")
	if err != nil {
		return err
	}
	if b.nodes = slices.Compact(strings.Fields(out)); len(b.nodes) == 0 {
		return errors.New("sinfo lists no nodes")
	}
	if out, err = output("sinfo", "-h", "-n", b.nodes[0], "-o", "%c"); err != nil {
		return err
	}
	b.nodeCPUs, err = strconv.Atoi(out)
	return err
}
