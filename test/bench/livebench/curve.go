//go:build full

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"muster/api"
	"muster/internal/wire"
	"muster/state"
)

const (
	// commandRuns is how often sbatch and squeue are timed, and so the number of the small user's jobs.
	commandRuns = 21
	// eventTimeout bounds each wait for the cluster.
	eventTimeout = 10 * time.Minute
)

// curvePoint holds the measurements at one length of the queue. Memory is the leader's, and sizes are in bytes.
type curvePoint struct {
	sbatch, squeue       []time.Duration
	starts               []time.Duration // from the end of a probe job to the next start
	otherStarts          []time.Duration // the same for the other jobs, which are mostly backfilled
	jobs                 float64         // records in memory
	liveHeap, peakMemory float64
	snapshotTime         time.Duration
	snapshotSize         int
	failover, coldStart  outage
}

// outage holds the times from the beginning of an outage until a submission succeeds and until a job starts.
type outage struct{ submit, start time.Duration }

func (o outage) String() string {
	if o == (outage{}) {
		return "-"
	}
	return fmt.Sprintf("%.1f, %.1f", o.submit.Seconds(), o.start.Seconds())
}

// measureCurve grows the queue through the sizes of -curve, and prints a row of a Markdown table for each.
// The heap for each job is the growth since the queue was empty, so it leaves out the nodes.
func (b *benchmark) measureCurve(ctx context.Context) error {
	var empty curvePoint
	if err := b.measureMemory(ctx, &empty); err != nil {
		return err
	}
	fmt.Printf("live heap without jobs: %.0f MB\n", empty.liveHeap/1e6)
	fmt.Println("| Nodes | Controllers | Pending | sbatch, ms | squeue --me, ms | End to start: median, 99th percentile, ms | Other starts " +
		"| Live heap, MB | For each job, kB | Peak memory, MB | Snapshot, s | Snapshot, MB " +
		"| Failover: submission, start, s | Cold start: submission, start, s |")
	for _, pending := range b.settings.curve {
		if err := b.fillQueue(ctx, pending); err != nil {
			return err
		}
		var p curvePoint
		for _, measure := range []func(context.Context, *curvePoint) error{
			b.measureProbes, b.measureCommands, b.measureSnapshot, b.measureMemory, b.measureOutages,
		} {
			if err := measure(ctx, &p); err != nil {
				return fmt.Errorf("with %d pending jobs: %w", pending, err)
			}
		}
		ms := func(samples []time.Duration, p int) float64 { return 1000 * percentile(samples, p).Seconds() }
		fmt.Printf("| %d | %d | %d | %.1f | %.1f | %.0f, %.0f | %s | %.0f | %.1f | %.0f | %.2f | %.1f | %s | %s |\n",
			b.settings.nodes, b.settings.controllers, pending, ms(p.sbatch, 50), ms(p.squeue, 50), ms(p.starts, 50), ms(p.starts, 99), summarize(p.otherStarts),
			p.liveHeap/1e6, (p.liveHeap-empty.liveHeap)/p.jobs/1e3, p.peakMemory/1e6,
			p.snapshotTime.Seconds(), float64(p.snapshotSize)/1e6, p.failover, p.coldStart)
	}
	return nil
}

// measureProbes ends jobs for a while, and times the starts that follow.
func (b *benchmark) measureProbes(ctx context.Context, p *curvePoint) error {
	b.recorder.resetWaits()
	period, cancel := context.WithTimeout(ctx, b.settings.duration)
	defer cancel()
	if err := b.churn(ctx, period.Done()); err != nil {
		return err
	}
	if err := await(ctx, b.recorder.checkProbesRun); err != nil {
		return err
	}
	if p.starts, p.otherStarts = b.recorder.waits(time.Now()); len(p.starts) == 0 {
		return errors.New("no probe job has ended; raise -for or -ends")
	}
	return nil
}

// measureCommands times the commands of a user who has few jobs.
func (b *benchmark) measureCommands(_ context.Context, p *curvePoint) error {
	for range commandRuns {
		begin := time.Now()
		if err := b.cluster.sbatch(); err != nil {
			return err
		}
		p.sbatch = append(p.sbatch, time.Since(begin))
	}
	for range commandRuns {
		begin := time.Now()
		if _, err := b.cluster.command("squeue", "--me"); err != nil {
			return err
		}
		p.squeue = append(p.squeue, time.Since(begin))
	}
	_, err := b.cluster.command("scancel", "--me")
	return err
}

// sbatch submits a job of this program's user. It needs a whole node, so that it waits in the queue.
func (c *cluster) sbatch() error {
	_, err := c.command("sbatch", "--partition=all", "--exclusive", "--time=2-0", "--nice=1000000", "--output=/dev/null", "--wrap=true")
	return err
}

// measureSnapshot times the writing of a snapshot and the check that follows it. Controllers take Raft snapshots when
// they choose, so it uses the one in a backup.
func (b *benchmark) measureSnapshot(_ context.Context, p *curvePoint) error {
	client := api.New(b.cluster.socket)
	defer client.Close()
	client.SetTimeout(eventTimeout)
	var snapshot bytes.Buffer
	var writeTime time.Duration
	begin := time.Now()
	_, err := client.Do(api.MethodBackup.NewCall(nil), func(data []byte) error {
		var part api.BackupPart
		err := wire.Decode(data, &part)
		if part.Kind == api.BackupState {
			snapshot.Write(part.Data)
			writeTime = time.Since(begin)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("back up the cluster: %w", err)
	}
	p.snapshotSize = snapshot.Len()
	begin = time.Now()
	err = state.VerifySnapshot(&snapshot)
	p.snapshotTime = writeTime + time.Since(begin)
	return err
}

// measureMemory reads the leader's live heap, and its peak memory since it was last started.
func (b *benchmark) measureMemory(ctx context.Context, p *curvePoint) error {
	leader, err := b.cluster.leader()
	if err != nil {
		return err
	}
	running, err := newUsageMeter(b.cluster.dir)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(running.controllers, func(c meteredController) bool { return c.name == leader.Name })
	if i < 0 {
		return fmt.Errorf("the leader %s is not running", leader.Name)
	}
	process := running.controllers[i].process

	// A controller collects its garbage before it writes this profile.
	profile := filepath.Join(running.controllers[i].dataDir, "heap.pprof")
	if err := errors.Join(os.RemoveAll(profile), syscall.Kill(process.PID, syscall.SIGUSR2)); err != nil {
		return err
	}
	if err := await(ctx, func() error { return errorOf(os.Stat(profile)) }); err != nil {
		return err
	}
	metrics, _, err := scrape(ctx, fmt.Sprintf("http://127.0.0.1:%d", leader.HTTPPort))
	if err != nil {
		return err
	}
	if p.liveHeap = metrics["go_gc_heap_live_bytes"]; p.liveHeap == 0 {
		return errors.New("the leader does not export go_gc_heap_live_bytes")
	}
	p.jobs = metrics["muster_job_records"]
	status, err := process.NewStatus()
	p.peakMemory = float64(status.VmHWM)
	return err
}

// measureOutages times a failover, unless there is only one controller, and a start after all controllers have crashed.
func (b *benchmark) measureOutages(ctx context.Context, p *curvePoint) (err error) {
	c := b.cluster
	if b.settings.controllers > 1 {
		begin := time.Now()
		if _, err := c.command("muster", "dev", "kill", "--dir", c.dir, "ctld/leader"); err != nil {
			return err
		}
		if p.failover, err = b.awaitRecovery(ctx, begin); err != nil {
			return fmt.Errorf("failover: %w", err)
		}
	}
	running, err := newUsageMeter(c.dir)
	if err != nil {
		return err
	}
	for _, controller := range running.controllers {
		if _, err := c.command("muster", "dev", "kill", "--dir", c.dir, "ctld/"+controller.name); err != nil {
			return err
		}
	}
	started := make(chan error, 1)
	begin := time.Now()
	go func() { started <- errorOf(c.command("muster", "dev", "start", "--dir", c.dir)) }()
	p.coldStart, err = b.awaitRecovery(ctx, begin)
	// muster dev start fails if the start takes long, which matters only if the cluster never recovers.
	if startErr := <-started; err != nil {
		return fmt.Errorf("cold start: %w", errors.Join(err, startErr))
	}
	return c.dial()
}

// awaitRecovery ends a probe job during an outage, and measures the outage. It returns when all nodes are back.
func (b *benchmark) awaitRecovery(ctx context.Context, begin time.Time) (outage, error) {
	b.recorder.resetWaits()
	probe, ok := b.recorder.endRandom(true, begin)
	if !ok {
		return outage{}, errors.New("no probe job is running")
	}
	b.nodes.Finish(ctx, probe)
	if err := await(ctx, b.cluster.sbatch); err != nil {
		return outage{}, err
	}
	submit := time.Since(begin)
	if err := await(ctx, b.recorder.checkProbesRun); err != nil {
		return outage{}, err
	}
	starts, _ := b.recorder.waits(time.Now())
	return outage{submit, starts[0]}, await(ctx, func() error {
		if missing := int64(b.settings.nodes+probeNodes) - b.nodes.Stats().Connected; missing > 0 {
			return fmt.Errorf("%d nodes have not reconnected", missing)
		}
		return nil
	})
}

// await calls check until it succeeds. After eventTimeout it returns the last error.
func await(ctx context.Context, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, eventTimeout)
	defer cancel()
	for {
		err := check()
		if err == nil || sleep(ctx, 20*time.Millisecond) != nil {
			return err
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }
