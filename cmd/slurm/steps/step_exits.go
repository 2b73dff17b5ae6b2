package steps

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"muster/cmd/slurm/cli"
)

// exitBatchDelay is how long srun waits for more tasks on a node to exit the same way, so that
// they share one message.
const exitBatchDelay = 25 * time.Millisecond

// exitReporter batches task exit messages. Tasks on one node that exit the same way at about the
// same time share a line. It is safe for concurrent use.
type exitReporter struct {
	mu      sync.Mutex
	lines   []exitLine
	index   map[[3]string]int // of lines, by node, text and step; valid while timer is set
	timer   *time.Timer
	verbose bool
}

// exitLine is one message about tasks that exited.
type exitLine struct {
	node, text string // text is empty for a successful exit
	step       string
	status     uint32 // in the format of wait(2)
	tasks      []uint32
}

// add queues an exit message. With verbose, flush also prints the raw exit notifications.
func (e *exitReporter) add(in *cli.Invocation, line exitLine, verbose bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.verbose = verbose
	if e.timer == nil {
		e.index = map[[3]string]int{}
		e.timer = time.AfterFunc(exitBatchDelay, func() { e.flush(in) })
	}
	key := [...]string{line.node, line.text, line.step}
	if i, ok := e.index[key]; ok {
		e.lines[i].tasks = append(e.lines[i].tasks, line.tasks...)
		return
	}
	e.index[key] = len(e.lines)
	e.lines = append(e.lines, line)
}

// flush prints the queued messages.
func (e *exitReporter) flush(in *cli.Invocation) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for i := range e.lines {
		slices.Sort(e.lines[i].tasks)
	}
	slices.SortStableFunc(e.lines, func(a, b exitLine) int { return cmp.Compare(a.tasks[0], b.tasks[0]) })
	for i := range e.lines {
		l := &e.lines[i]
		if e.verbose {
			noun := "task"
			if len(l.tasks) > 1 {
				noun = "tasks"
			}
			fmt.Fprintf(in.Stderr, "srun: Received task exit notification for %d %s of %s (status=0x%04x).\n", len(l.tasks), noun, l.step, l.status)
		}
		if l.text != "" {
			in.Errorf("%s", l.String())
		} else {
			fmt.Fprintf(in.Stderr, "srun: %s\n", l.String())
		}
	}
	e.lines = nil
	if e.timer != nil {
		e.timer.Stop()
		e.timer = nil
	}
}

// String formats the line as Slurm does, for example "n1: tasks 0-2,5: Killed".
func (l *exitLine) String() string {
	text := l.text
	if text == "" {
		text = "Completed"
	}
	return l.node + ": " + formatTasks(l.tasks) + ": " + text
}
