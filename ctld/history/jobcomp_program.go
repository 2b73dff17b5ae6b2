package history

import (
	"bytes"
	"context"
	"os/exec"
	"time"

	"muster/internal/retry"
	"muster/internal/siteprogram"
	"muster/state"
)

const (
	// maxProgramBatch is the maximum number of records per run of the job completion program.
	maxProgramBatch = 1000
	// programTimeout is the time limit for one run.
	programTimeout = time.Minute
	// minProgramBackoff and maxProgramBackoff bound the delay before a failed run is retried. The
	// delay doubles with each failure.
	minProgramBackoff, maxProgramBackoff = time.Second, 5 * time.Minute
)

// completionProgramLoop feeds finished jobs to the job completion program on its standard input
// while this controller is the leader. A newly configured program starts with the jobs that end
// after it was set.
//
// The cursor is replicated, so the next leader resumes from it. Delivery is at least once: a job
// is repeated only if the program fails or leadership is lost before the cursor is committed.
func (l *Leader) completionProgramLoop(ctx context.Context) {
	grown := l.ledger.Watch()
	defer l.ledger.Unwatch(grown)
	backoff := retry.Backoff{Min: minProgramBackoff, Max: maxProgramBackoff}
	for ctx.Err() == nil {
		snap := l.ledger.cfg.Core.Snapshot()
		program := snap.Cluster().Completion.Program
		next := snap.JobCompCursor()
		switch {
		case (program == "") != (next == 0):
			from := uint64(0)
			if program != "" {
				last, err := l.ledger.lastRecordBefore(ctx, snap.Configuration().At)
				if err != nil {
					l.ledger.cfg.Log.Error("failed to find the first ledger record to send to the job completion program", "err", err)
				}
				from = last + 1
			}
			if !l.propose(ctx, "set job completion cursor", &state.SetJobCompCursor{Next: from}) {
				l.ledger.sleep(ctx, minProgramBackoff)
			}
			continue
		case program != "" && next <= l.ledger.Last():
			through, err := l.deliverBatch(ctx, program, next)
			if err == nil && l.propose(ctx, "advance job completion cursor", &state.SetJobCompCursor{Next: through + 1}) {
				backoff.Reset()
				continue
			}
			delay := backoff.Next()
			if err != nil && ctx.Err() == nil {
				l.ledger.cfg.Log.Error("job completion program failed; will retry with the same jobs", "program", program, "backoff", delay, "err", err)
			}
			l.ledger.sleep(ctx, delay)
			continue
		}
		select {
		case <-ctx.Done():
		case <-grown:
		case <-l.ledger.cfg.Core.Changed(snap): // rarely a configuration change, so rate-limit the check
			l.ledger.sleep(ctx, batchDelay)
		}
	}
}

// deliverBatch runs the program on the records starting at next and returns the number of the last
// one covered.
func (l *Leader) deliverBatch(ctx context.Context, program string, next uint64) (through uint64, err error) {
	var lines []byte
	through = min(l.ledger.Last(), next+maxProgramBatch-1)
	err = l.ledger.file.ReadEncoded(ctx, next, through, func(first uint64, records [][]byte) (err error) {
		lines, err = l.ledger.appendCompletions(lines, first, records)
		return err
	})
	if err != nil || len(lines) == 0 {
		return through, err
	}
	return through, runProgram(ctx, program, lines)
}

// runProgram runs program with lines on its standard input and waits for it.
func runProgram(ctx context.Context, program string, lines []byte) error {
	return siteprogram.Run(ctx, programTimeout, []string{program}, func(cmd *exec.Cmd) {
		cmd.Env = []string{siteprogram.PathEnv()}
		cmd.Dir = "/"
		cmd.Stdin = bytes.NewReader(lines)
	})
}
