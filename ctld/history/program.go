package history

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"syscall"
	"time"

	"muster/accounting/jobcomp"
	"muster/accounting/ledger"
	"muster/job"
	"muster/state"
)

const (
	// tellMost is how many records the program for ended jobs hears of at once.
	tellMost = 1000
	// tellTime is how long it may take.
	tellTime = time.Minute
	// tellWait and tellWaitMost are how long a program that failed is left alone: twice
	// as long each time.
	tellWait, tellWaitMost = time.Second, 5 * time.Minute
)

// tell gives the program for ended jobs their lines, on standard input, while this
// controller leads. How far it has got is in the state, so that the next leader goes on
// there: a job comes at least once, and again only if the leader is lost, or the program
// fails, before that is known. The program begins with the jobs that end after it was set.
func (l *Leader) tell(ctx context.Context) {
	grown := l.ledger.Watch()
	defer l.ledger.Unwatch(grown)
	wait := tellWait
	for ctx.Err() == nil {
		snap := l.ledger.cfg.Core.Snapshot()
		program := snap.Cluster().Policy.CompletionProgram
		next := snap.TellNext()
		switch {
		case (program == "") != (next == 0):
			from := uint64(0)
			if program != "" {
				last, err := l.ledger.before(ctx, snap.Configuration().At)
				if err != nil {
					l.ledger.cfg.Log.Error("from where on the program for ended jobs hears is not known", "err", err)
				}
				from = last + 1
			}
			if !l.propose(ctx, "from where on a program hears of ended jobs", &state.SetJobCompCursor{Next: from}) {
				l.ledger.pause(ctx, tellWait)
			}
			continue
		case program != "" && next <= l.ledger.Last():
			through, err := l.tellSome(ctx, program, next)
			if err == nil && l.propose(ctx, "the program for ended jobs has heard", &state.SetJobCompCursor{Next: through + 1}) {
				wait = tellWait
				continue
			}
			if err != nil && ctx.Err() == nil {
				l.ledger.cfg.Log.Error("the program for ended jobs failed; it is run again with the same lines", "program", program, "after", wait, "err", err)
			}
			l.ledger.pause(ctx, wait+time.Duration(rand.Int64N(int64(wait))))
			wait = min(2*wait, tellWaitMost)
			continue
		}
		select {
		case <-ctx.Done():
		case <-grown:
		case <-l.ledger.cfg.Core.Changed(snap): // maybe the configuration; most often not, so not each time
			l.ledger.pause(ctx, gatherTime)
		}
	}
}

// tellSome runs the program with the lines of the next records, and gives back the
// number of the last of them.
func (l *Leader) tellSome(ctx context.Context, program string, next uint64) (through uint64, err error) {
	var lines []byte
	through = min(l.ledger.Last(), next+tellMost-1)
	cluster := l.ledger.cfg.Core.Snapshot().Cluster().Name
	err = l.ledger.file.Encoded(ctx, next, through, func(first uint64, records [][]byte) error {
		for i, b := range records {
			r, err := ledger.Decode(b)
			if err != nil {
				return fmt.Errorf("record %d: %w", first+uint64(i), err)
			}
			if r.Job == nil || r.Job.Imported || r.Job.Flags&job.Resizing != 0 {
				continue
			}
			if lines, err = jobcomp.Append(lines, cluster, first+uint64(i), r.Job); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil || len(lines) == 0 {
		return through, err
	}
	return through, runWithLines(ctx, program, lines)
}

// runWithLines runs a program and waits. When its time is over it is killed with all that
// it started.
func runWithLines(ctx context.Context, program string, lines []byte) error {
	ctx, cancel := context.WithTimeout(ctx, tellTime)
	defer cancel()
	c := exec.CommandContext(ctx, program)
	var said bytes.Buffer
	c.Env = []string{"PATH=/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin"}
	c.Dir = "/"
	c.Stdin = bytes.NewReader(lines)
	c.Stderr = &limited{to: &said}
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	c.Cancel = func() error { return syscall.Kill(-c.Process.Pid, syscall.SIGKILL) }
	c.WaitDelay = time.Second // a child that keeps its standard error open is not waited for
	if err := c.Run(); err != nil {
		return fmt.Errorf("%w: %s", cmp.Or(ctx.Err(), err), bytes.TrimSpace(said.Bytes()))
	}
	return nil
}

// limited keeps the first 1000 bytes of what is written to it.
type limited struct{ to *bytes.Buffer }

func (l *limited) Write(b []byte) (int, error) {
	l.to.Write(b[:min(len(b), 1000-l.to.Len())])
	return len(b), nil
}
