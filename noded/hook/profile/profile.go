// Package profile is the hook for --profile. It appends each usage sample of an attempt to a CSV file beside the
// job's output, as the job's user. Each node has a file of its own, because appends from several hosts to one file are
// not safe on NFS.
package profile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"muster/internal/nss"
	"muster/internal/siteprogram"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/attempt/launch"
	"muster/noded/hook"
	"muster/noded/shepherd"
	"muster/noded/telemetry/jobusage"
)

const (
	// flushInterval is the time between two writes, each of which starts a process.
	flushInterval = 15 * time.Second
	// writeTimeout bounds a write, and with it the delay of the node's release.
	writeTimeout = 5 * time.Second
	// maxPendingBytes bounds the rows that wait for a file system. It lasts for about 12 hours.
	maxPendingBytes = 1 << 20
)

const header = "time,node,attempt,seconds,cpus,memory_mb,io_stall_percent,memory_stall_percent," +
	"read_kb_per_s,written_kb_per_s,network_received_kb_per_s,network_sent_kb_per_s," +
	"gpu_percent,gpu_memory_mb,gpu_watts,gpu_throttled_percent," +
	"gpu_sm_percent,gpu_occupancy_percent,gpu_tensor_percent," +
	"gpu_pcie_received_mb_per_s,gpu_pcie_sent_mb_per_s,gpu_link_received_mb_per_s,gpu_link_sent_mb_per_s\n"

// Provider provides --profile.
type Provider struct {
	Context context.Context // ends all writes
	Node    string          // node name
	Helper  string          // path of muster-shepherd, which writes as the job's user
	Names   *nss.Resolver
	Log     *slog.Logger

	writers hook.Table[*writer]
}

// Bind implements hook.Provider.
func (p *Provider) Bind(a *hook.Attempt) hook.Hook {
	if a.Launch.Profile == nil {
		return nil
	}
	return &writer{provider: p, attempt: a, turn: make(chan struct{}, 1)}
}

// Record adds a sample to the file of an attempt, if it has one. It runs on the event loop.
func (p *Provider) Record(attempt shepherd.Key, s *jobusage.Sample) {
	if w := p.writers[attempt]; w != nil {
		w.add(formatRow(p.Node, attempt.Attempt, s))
	}
}

func formatRow(node string, attempt uint32, s *jobusage.Sample) []byte {
	row := fmt.Appendf(nil, "%s,%s,%d", s.End.UTC().Format(time.RFC3339), node, attempt)
	for _, value := range []float64{s.Seconds, s.CPUs, s.MemoryMB, s.IOStall, s.MemoryStall, s.ReadKB, s.WrittenKB, s.ReceivedKB, s.SentKB} {
		row = strconv.AppendFloat(append(row, ','), value, 'f', 2, 64)
	}
	for _, value := range []float64{s.GPUPercent, s.GPUMemoryMB, s.GPUWatts, s.Throttled} {
		row = append(row, ',')
		if s.GPUSeconds > 0 {
			row = strconv.AppendFloat(row, value, 'f', 2, 64)
		}
	}
	for _, mean := range s.GPUActivity.Means() {
		row = append(row, ',')
		if value := mean.Value(); value != nil {
			row = strconv.AppendUint(row, *value, 10)
		}
	}
	return append(row, '\n')
}

// writer is the hook for one attempt.
type writer struct {
	provider *Provider
	attempt  *hook.Attempt
	turn     chan struct{} // full during a write

	// Only for the event loop.
	runner    hook.Runner
	flushedAt time.Time
	hasWarned bool

	mu      sync.Mutex
	pending []byte // rows that have not been written
}

var _ hook.Observer = (*writer)(nil)

// Attach implements hook.Observer. It sets the path in the launch, so that the launch record preserves it.
func (w *writer) Attach(r hook.Runner) error {
	l := w.attempt.Launch
	if !r.Status().Adopted {
		req := new(job.Request)
		if err := wire.Decode(l.GetInfo().GetRequest(), req); err != nil {
			return fmt.Errorf("decode job request: %w", err)
		}
		name := fmt.Sprintf("slurm-%d.profile-%s.csv", l.Attempt.Job, w.provider.Node)
		l.Profile.Path = []byte(filepath.Join(launch.ReportDir(w.provider.Node, l, &req.Batch), name))
	}
	w.runner = r
	w.provider.writers.Add(w.attempt, w)
	return nil
}

// Observe implements hook.Observer.
func (w *writer) Observe(e hook.Event) {
	if e == hook.Removed {
		delete(w.provider.writers, w.attempt.Key())
	}
}

// Setup implements hook.Hook.
func (w *writer) Setup(context.Context) error { return nil }

// Teardown implements hook.Hook.
func (w *writer) Teardown(ctx context.Context) error { return w.flush(ctx) }

func (w *writer) add(row []byte) {
	w.mu.Lock()
	if len(w.pending) < maxPendingBytes { // the warning below has long been given otherwise
		w.pending = append(w.pending, row...)
	}
	w.mu.Unlock()
	if time.Since(w.flushedAt) < flushInterval {
		return
	}
	w.flushedAt = time.Now()
	w.runner.Go(func() error { return w.flush(w.provider.Context) }, func(err error) {
		if err != nil && !w.hasWarned {
			w.hasWarned = true
			w.provider.Log.Info("failed to write a job's profile", "job", w.attempt.Key().Job, "err", err)
			w.runner.WriteOutput(fmt.Sprintf("muster: warning: --profile: %v; the job continues, and the write will be retried\n", err))
		}
	})
}

// flush writes the pending rows. It gives up on a write that is stuck on a file server, and starts no other meanwhile.
func (w *writer) flush(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	err := errors.New("the file system does not respond")
	select {
	case w.turn <- struct{}{}:
		done := make(chan error, 1)
		go func() { // ends when the helper exits
			defer func() { <-w.turn }()
			done <- w.write(ctx)
		}()
		select {
		case err = <-done:
		case <-ctx.Done():
		}
	case <-ctx.Done():
	}
	if err != nil {
		return fmt.Errorf("write %q: %w", w.attempt.Launch.Profile.Path, err)
	}
	return nil
}

func (w *writer) write(ctx context.Context) error {
	w.mu.Lock()
	rows := slices.Clone(w.pending)
	w.mu.Unlock()
	if len(rows) == 0 {
		return nil
	}
	l := w.attempt.Launch
	account, err := w.provider.Names.NamedAccount(ctx, l.Uid, l.User, nss.LongWait)
	if err != nil {
		return err
	}
	args := shepherd.HelperArgs(w.provider.Helper, shepherd.AppendFileCommand, l.Uid, account.PrimaryGroup(l.Gid), account.GIDs)
	err = siteprogram.Run(ctx, writeTimeout, args, func(cmd *exec.Cmd) {
		cmd.Dir = "/"
		cmd.Env = []string{}
		cmd.Stdin = bytes.NewReader(bytes.Join([][]byte{l.Profile.Path, []byte(header), rows}, []byte{0}))
	})
	if err == nil {
		w.mu.Lock()
		w.pending = slices.Delete(w.pending, 0, len(rows))
		w.mu.Unlock()
	}
	return err
}
