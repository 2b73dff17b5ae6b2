//go:build full

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/api"
	"muster/job"
	"muster/partition"
	"muster/slurm"
	"muster/state"
	"muster/test/bench/schedbench"
	"muster/test/framework/fakenodes/swarm"
)

// Probe jobs have a partition of their own, in which each takes a whole node and more are always
// pending. Every end of a probe job can thus be followed by a start at once, which is not true
// of other jobs: the resources that they free may be too few, or reserved.
const (
	probePartition = "probe"
	probeNodes     = 100
	probeBacklog   = 200
)

const (
	submitters      = 256             // concurrent submissions
	maxJoining      = 200             // nodes that register at once
	jobsPerShape    = 5               // as in schedbench.FullSize
	quietPeriod     = 5 * time.Second // without a launch, after which the cluster counts as full
	registerTimeout = 10 * time.Minute
	firstAskerUID   = 50_000
	whyRuns         = 3 // per position in the queue
)

// benchmark drives one cluster.
type benchmark struct {
	settings settings
	cluster  *cluster
	nodes    *swarm.Swarm
	recorder *recorder

	mu       sync.Mutex // guards workload
	workload *schedbench.Workload
}

// newBenchmark configures the cluster and connects the simulated nodes, which run until ctx is
// canceled.
func newBenchmark(ctx context.Context, c *cluster, s settings) (*benchmark, error) {
	begin := time.Now()
	workload := schedbench.NewWorkload(schedbench.Size{Nodes: s.nodes, Shapes: max(1, s.pending/jobsPerShape)})
	probes := newProbeNodes()
	probeTables := schedbench.NodeTable(probes) +
		fmt.Sprintf("[[partition]]\nname = %q\nnodes = \"%s[1-%d]\"\n", probePartition, probePartition, probeNodes)
	if err := c.extendConfig(workload.ClusterTables() + probeTables); err != nil {
		return nil, err
	}
	for _, args := range workload.AccountCommands(s.guarantee) {
		if _, err := c.command("sacctmgr", append([]string{"--immediate"}, args...)...); err != nil {
			return nil, err
		}
	}

	b := &benchmark{settings: s, cluster: c, recorder: newRecorder(), workload: workload}
	specs := slices.Concat(workload.Nodes(), probes)
	nodes, err := swarm.New(c.dir, specs, func(l swarm.Launch) { b.recorder.launched(l, time.Now()) })
	if err != nil {
		return nil, err
	}
	b.nodes = nodes
	nodes.ReportLoad = s.web
	nodes.AwaitTurn = limitJoining()
	if err := connectNodes(ctx, nodes, len(specs)); err != nil {
		return nil, err
	}
	fmt.Printf("%d nodes and %d probe nodes registered after %.0f s; controllers: %d\n", s.nodes, probeNodes, time.Since(begin).Seconds(), s.controllers)
	return b, nil
}

// limitJoining lets maxJoining nodes connect at a time, and probe nodes at once. The nodes share this process's CPUs, so after
// an outage, thousands of concurrent handshakes would all time out on their side.
func limitJoining() func(node string) (done func()) {
	slots := make(chan struct{}, maxJoining)
	return func(node string) func() {
		if isProbeNode(node) {
			return func() {}
		}
		slots <- struct{}{}
		return func() { <-slots }
	}
}

// connectNodes runs the simulated nodes until ctx is canceled, and returns once count of them have
// registered.
func connectNodes(ctx context.Context, nodes *swarm.Swarm, count int) error {
	begin := time.Now()
	go nodes.Run(ctx, maxJoining)
	for nodes.Stats().Connected < int64(count) {
		if stats := nodes.Stats(); time.Since(begin) > registerTimeout {
			return fmt.Errorf("only %d of %d nodes registered", stats.Connected, count)
		}
		if err := sleep(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
	return nil
}

func newProbeNodes() []partition.Node {
	size := partition.Hardware{Sockets: 1, CoresPerSocket: 1, ThreadsPerCore: 1, CPUs: 1, MemoryMB: 2000}
	nodes := make([]partition.Node, probeNodes)
	for i := range nodes {
		nodes[i] = partition.Node{Name: fmt.Sprint(probePartition, i+1), Weight: 1, Declared: size}
	}
	return nodes
}

// nextJob returns a job of the mix, or a probe job.
func (b *benchmark) nextJob(probe bool) state.NewJob {
	b.mu.Lock()
	defer b.mu.Unlock()
	j := b.workload.NextJob()
	if !probe {
		return j
	}
	for !schedbench.IsUnlimited(&j) {
		j = b.workload.NextJob()
	}
	j.Request = job.Request{Name: probePartition, Partitions: []string{probePartition}, Timing: job.Timing{Limit: j.Request.Timing.Limit}}
	return j
}

// submit submits one job. The mix has some requests that no node can satisfy, which are replaced.
func (b *benchmark) submit(ctx context.Context, probe bool) error {
	const maxTries = 20
	var err error
	for range maxTries {
		err = b.cluster.submit(ctx, b.nextJob(probe))
		if _, rejected := errors.AsType[*api.Error](err); !rejected {
			break
		}
	}
	return err
}

// submitMany submits n jobs concurrently.
func (b *benchmark) submitMany(ctx context.Context, n int, probe bool) error {
	errs := make([]error, submitters)
	var wg sync.WaitGroup
	for worker := range submitters {
		wg.Go(func() {
			for i := worker; i < n && errs[worker] == nil; i += submitters {
				errs[worker] = b.submit(ctx, probe)
			}
		})
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// fillQueue submits jobs until no more start and the given number is pending.
func (b *benchmark) fillQueue(ctx context.Context, size int) error {
	begin := time.Now()
	if running, _ := b.recorder.progress(); running == 0 {
		if err := b.submitMany(ctx, probeNodes+probeBacklog, true); err != nil {
			return fmt.Errorf("submit probe jobs: %w", err)
		}
	}
	lastSubmit := time.Now()
	for {
		var stats api.StatsReply
		err := invoke(b.cluster, api.MethodStats, &stats)
		if err != nil {
			return err
		}
		running, lastLaunch := b.recorder.progress()
		quiet := min(time.Since(lastLaunch), time.Since(lastSubmit))
		switch missing := size - int(stats.Jobs.Pending); {
		case missing > 0:
			err = b.submitMany(ctx, missing, false)
			lastSubmit = time.Now()
		case quiet < quietPeriod:
			err = sleep(ctx, min(quietPeriod-quiet, time.Second))
		default:
			fmt.Printf("%d jobs running and %d pending after %.0f s\n", running, stats.Jobs.Pending, time.Since(begin).Seconds())
			return nil
		}
		if err != nil {
			return fmt.Errorf("fill the queue: %w", err)
		}
	}
}

// churn ends random jobs and submits one job for each, until done is closed. Ends arrive as a
// Poisson process, so that they cannot synchronize with scheduling cycles, and do not wait for
// the controller.
func (b *benchmark) churn(ctx context.Context, done <-chan struct{}) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	failed := make(chan error, 1)
	for probe := true; ; probe = !probe {
		gap := time.Duration(rand.ExpFloat64() / b.settings.endsPerSec * float64(time.Second))
		select {
		case <-time.After(gap):
		case err := <-failed:
			return fmt.Errorf("submit a job: %w", err)
		case <-done:
			return ctx.Err()
		}
		batch, ok := b.recorder.endRandom(probe, time.Now())
		if !ok {
			continue
		}
		wg.Go(func() {
			b.nodes.Finish(ctx, batch)
			if err := b.submit(ctx, isProbeNode(batch.Node)); err != nil {
				select {
				case failed <- err:
				default: // the first error is enough
				}
			}
		})
	}
}

// measureStarts reports the time from a job's end to the next start.
func (b *benchmark) measureStarts(ctx context.Context) error {
	if _, err := b.cluster.command("sdiag", "--reset"); err != nil {
		return err
	}
	period, cancel := context.WithTimeout(ctx, b.settings.duration)
	defer cancel()
	if err := b.churn(ctx, period.Done()); err != nil {
		return err
	}
	diag, err := b.cluster.command("sdiag")
	if err != nil {
		return err
	}
	if err := sleep(ctx, quietPeriod); err != nil {
		return err
	}
	probes, others := b.recorder.waits(time.Now())
	fmt.Println("end to next start, probe jobs:", summarize(probes))
	fmt.Println("end to next start, other jobs:", summarize(others))
	cycles := regexp.MustCompile(`(Total cycles|Mean cycle|Max cycle):\s*\d+`).FindAllString(diag, 3)
	fmt.Println("full cycles (sdiag, microseconds):", strings.Join(strings.Fields(strings.Join(cycles, ", ")), " "))
	return nil
}

// measureWhy reports the run time of muster why while jobs keep ending and starting.
func (b *benchmark) measureWhy(ctx context.Context) (err error) {
	period, cancel := context.WithCancel(ctx)
	churned := make(chan error)
	go func() { churned <- b.churn(ctx, period.Done()) }()
	defer func() {
		cancel()
		err = errors.Join(err, <-churned)
	}()
	pending, err := b.cluster.pendingJobs()
	if err != nil {
		return err
	}
	tail := slices.Clone(pending)
	slices.Reverse(tail)
	for _, position := range []struct {
		name string
		jobs []string
	}{{"head", pending}, {"middle", pending[len(pending)/2:]}, {"tail", tail}} {
		times, err := b.timeWhy(position.jobs)
		if err != nil {
			return err
		}
		fmt.Printf("muster why, %s of the queue: %s\n", position.name, summarize(times))
	}
	return nil
}

// measureAskers reports the time from a job's end to the next start while many users ask about random pending jobs.
func (b *benchmark) measureAskers(ctx context.Context) error {
	pending, err := b.cluster.pendingJobs()
	if err != nil {
		return err
	}
	refs := make([]api.JobRef, len(pending))
	for i, id := range pending {
		if refs[i], err = slurm.ParseOneJobRef(id); err != nil {
			return err
		}
	}
	period, cancel := context.WithCancel(ctx)
	times := make([][]time.Duration, b.settings.askers)
	errs := make([]error, b.settings.askers)
	var askers sync.WaitGroup
	for i := range times {
		caller := &api.Caller{UID: uint32(firstAskerUID + i), User: fmt.Sprint("asker", i)}
		askers.Go(func() {
			for errs[i] == nil && sleep(period, rand.N(time.Second)) == nil {
				begin := time.Now()
				errs[i] = b.cluster.call(ctx, caller, api.MethodWhy.NewCall(&api.WhyRequest{Job: refs[rand.N(len(refs))]}))
				times[i] = append(times[i], time.Since(begin))
			}
		})
	}
	b.recorder.resetWaits()
	err = b.measureStarts(ctx)
	cancel()
	askers.Wait()
	fmt.Printf("muster why, %d users at once: %s\n", len(times), summarize(slices.Concat(times...)))
	return errors.Join(err, cmp.Or(errs...))
}

// timeWhy runs muster why on the first whyRuns of the jobs that are still pending.
func (b *benchmark) timeWhy(jobs []string) ([]time.Duration, error) {
	var times []time.Duration
	for _, id := range jobs {
		begin := time.Now()
		out, err := b.cluster.command("muster", "why", id)
		if err != nil {
			return nil, err
		}
		if strings.Contains(out, "is pending") {
			times = append(times, time.Since(begin))
		}
		if len(times) == whyRuns {
			break
		}
	}
	return times, nil
}
