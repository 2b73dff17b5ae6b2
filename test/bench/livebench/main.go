//go:build full

// Command livebench measures how quickly real controllers react on a large, full cluster with a
// long queue. It starts a development cluster, adds the nodes of test/bench/schedbench as simulated
// nodes, submits that package's job mix, and then ends random jobs while it replaces them in the
// queue. It reports the time from a job's end to the next start, the controllers' resource use,
// and the run time of muster why.
// With -faults, it measures the cost of health monitoring and the response to a storm of faults.
// With -web, it measures the web UI and its effect on scheduling.
// With -curve, it measures how commands, memory, snapshots and outages grow with the queue.
//
// docs/performance.md defines the measurements. Run it with make bench-live.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// settings holds the command's flags.
type settings struct {
	bin         string
	controllers int
	nodes       int
	pending     int
	curve       []int // ascending numbers of pending jobs
	endsPerSec  float64
	duration    time.Duration
	defaults    string
	guarantee   uint64
	heartbeat   time.Duration
	scrape      bool
	faults      int
	askers      int
	web         bool
	screenshots string
}

func main() {
	var s settings
	flag.StringVar(&s.bin, "bin", "bin", "directory of the Muster binaries")
	flag.IntVar(&s.controllers, "controllers", 1, "number of controllers")
	flag.IntVar(&s.nodes, "nodes", 10_000, "number of simulated nodes, a multiple of 100")
	flag.IntVar(&s.pending, "pending", 100_000, "number of pending jobs")
	flag.Func("curve", "instead of -pending, grow the queue through these comma-separated sizes, and print a table row for each", s.setCurve)
	flag.Float64Var(&s.endsPerSec, "ends", 20, "jobs that end per second, half of them probe jobs")
	flag.DurationVar(&s.duration, "for", 2*time.Minute, "how long to measure starts")
	flag.StringVar(&s.defaults, "defaults", "recommended", "the cluster's defaults: recommended or slurm")
	flag.Uint64Var(&s.guarantee, "guarantee", 0, "guarantee each account this many GPUs")
	flag.DurationVar(&s.heartbeat, "heartbeat", 0, "heartbeat interval of the nodes; 0 is the default of cluster.toml")
	flag.BoolVar(&s.scrape, "scrape", false, "measure scrapes of the metrics endpoints instead of starts")
	flag.IntVar(&s.faults, "faults", 0, "instead of starts, measure the health monitoring, with a fault on this many nodes at once")
	flag.IntVar(&s.askers, "askers", 0, "measure starts again while this many users each ask muster why every second")
	flag.BoolVar(&s.web, "web", false, "measure the web UI's views in Chromium, and starts with and without 100 browsers")
	flag.StringVar(&s.screenshots, "screenshots", "", "with -web, save each view in both themes in this directory")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, s); err != nil {
		fmt.Fprintln(os.Stderr, "livebench:", err)
		os.Exit(1)
	}
}

// setCurve parses the value of -curve.
func (s *settings) setCurve(list string) error {
	for item := range strings.SplitSeq(list, ",") {
		size, err := strconv.Atoi(item)
		if err != nil {
			return err
		}
		s.curve = append(s.curve, size)
	}
	slices.Sort(s.curve)
	return nil
}

func run(ctx context.Context, s settings) (err error) {
	if s.nodes < 100 || s.nodes%100 != 0 {
		return fmt.Errorf("-nodes %d: want a multiple of 100", s.nodes)
	}
	if len(s.curve) > 0 {
		if os.Getuid() != 0 {
			return errors.New("-curve needs root, who submits jobs and takes backups")
		}
		s.pending = slices.Max(s.curve)
	}
	if s.pending < 1 || s.endsPerSec <= 0 {
		return errors.New("-pending and -ends must be positive")
	}
	if s.faults < 0 || s.faults > s.nodes {
		return fmt.Errorf("-faults %d: want 0 to %d", s.faults, s.nodes)
	}
	printLoad("before")
	c, err := startCluster(s)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.stop()) }()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	b, err := newBenchmark(ctx, c, s)
	if err != nil {
		return err
	}
	if s.faults > 0 {
		return b.measureHealth(ctx)
	}
	if len(s.curve) > 0 {
		defer printLoad("after")
		return b.measureCurve(ctx)
	}
	if err := b.fillQueue(ctx, s.pending); err != nil {
		return err
	}
	if s.web {
		defer printLoad("after")
		return b.measureWeb(ctx)
	}
	if s.scrape {
		defer printLoad("after")
		return b.measureScrapes(ctx)
	}
	usage, err := newUsageMeter(c.dir)
	if err != nil {
		return err
	}
	if err := b.measureStarts(ctx); err != nil {
		return err
	}
	if err := usage.print(); err != nil {
		return err
	}
	if err := b.measureWhy(ctx); err != nil {
		return err
	}
	if s.askers > 0 {
		if err := b.measureAskers(ctx); err != nil {
			return err
		}
	}
	if err := usage.print(); err != nil { // explanations have a view and caches of their own
		return err
	}
	fmt.Printf("broken node streams: %d\n", b.nodes.Stats().BrokenStreams)
	printLoad("after")
	return nil
}

// printLoad prints the load average, because the results are meaningful only on an idle host.
func printLoad(when string) {
	if text, err := os.ReadFile("/proc/loadavg"); err == nil {
		fmt.Printf("load average %s: %s\n", when, strings.Fields(string(text))[0])
	}
}

// summarize formats the number, median, 99th percentile and maximum of the samples.
func summarize(samples []time.Duration) string {
	if len(samples) == 0 {
		return "no samples"
	}
	ms := func(p int) int64 { return percentile(samples, p).Milliseconds() }
	return fmt.Sprintf("%d samples, p50 %d ms, p99 %d ms, max %d ms", len(samples), ms(50), ms(99), ms(100))
}

// percentile returns the smallest sample that p percent of them do not exceed. There must be at least one.
func percentile(samples []time.Duration, p int) time.Duration {
	return slices.Sorted(slices.Values(samples))[(len(samples)*p+99)/100-1]
}

// sleep waits for d, or returns ctx's error if it is canceled first.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
