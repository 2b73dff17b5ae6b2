package scenarios

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"muster/job"
	"muster/state"
)

// What every job of a life gets on each node.
const (
	cpusPerNode    = 2
	memoryPerNode  = 1024
	billingPerNode = 12
	perNodeOptions = "--ntasks-per-node=2 --gres=gpu:1"
)

// stretch is what the test knows of one period, from its own actions and clock. Times are Unix seconds.
type stretch struct {
	id                         job.ID
	account, state             string
	restarts, exit             int64
	allocation                 int // counts the job's requeues
	start, end, suspended      int64
	requested, workers, spares int64 // nodes
	isFinal                    bool
	// The last stretch of an attempt that reported its usage has that, and the run time and the node counts of all.
	usedSeconds, usedMB                            int64
	attemptSeconds, attemptNodeSeconds, attemptMax int64
}

func (s *stretch) nodes() int64   { return s.workers + s.spares }
func (s *stretch) elapsed() int64 { return s.end - s.start - s.suspended }

// lives leads jobs through random events, one life at a time, and keeps a tally.
type lives struct {
	t       *testing.T
	random  *rand.Rand
	cluster *cluster
	host    *loginHost
	tally   []stretch
}

func (l *lives) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *lives) now() int64              { return l.cluster.controller.Time.Unix() }
func (l *lives) job(s *stretch) *job.Job { return l.cluster.controller.Snapshot().Job(s.id) }

// output runs a command as root.
func (l *lives) output(format string, args ...any) string {
	l.t.Helper()
	line := fmt.Sprintf(format, args...)
	out, code, err := l.host.run("root", strings.Fields(line)...)
	if code != 0 || err != nil {
		l.t.Fatalf("%s: exit code %d, error %v: %s", line, code, err, out)
	}
	return strings.TrimSpace(out)
}

// do is output for a command to which the cluster reacts.
func (l *lives) do(format string, args ...any) string {
	l.t.Helper()
	out := l.output(format, args...)
	l.must(l.cluster.settle())
	return out
}

// pass lets a random time go by, and returns its seconds.
func (l *lives) pass() int64 {
	seconds := 700 + l.random.Int64N(5000)
	l.must(l.cluster.advance(job.Time(l.now()+seconds) * 1000))
	return seconds
}

// awaitAttempt waits until a job runs the given attempt.
func (l *lives) awaitAttempt(s *stretch, number int64) {
	l.t.Helper()
	for range 1000 {
		if j := l.job(s); j.State == job.Running && int64(j.Attempt.Number) == number {
			return
		}
		l.must(l.cluster.advance(job.Time(l.now()+1) * 1000))
	}
	l.t.Fatalf("attempt %d does not start: %s", number, l.output("scontrol show job %d", s.id))
}

func (l *lives) submit(nodes int64, options string) *stretch {
	s := &stretch{account: []string{"p1", "p2", "solo"}[l.random.IntN(3)], requested: nodes, workers: nodes, start: l.now()}
	lines := strings.Fields(l.do("sbatch --parsable -A %s -N%d %s %s", s.account, nodes, perNodeOptions, options))
	id, err := strconv.Atoi(lines[len(lines)-1])
	l.must(err)
	s.id = job.ID(id)
	return s
}

// record ends a stretch now, and begins the next.
func (l *lives) record(s *stretch, state string) {
	s.state = state
	s.end = l.now()
	s.attemptSeconds += s.elapsed()
	s.attemptNodeSeconds += s.elapsed() * s.nodes()
	s.attemptMax = max(s.attemptMax, s.nodes())
	l.tally = append(l.tally, *s)
	s.start = s.end
	s.suspended = 0
}

// nextAttempt waits for a job's next attempt.
func (l *lives) nextAttempt(s *stretch) {
	l.awaitAttempt(s, s.restarts+1)
	*s = stretch{id: s.id, account: s.account, restarts: s.restarts + 1, allocation: s.allocation, start: l.now(),
		requested: s.requested, workers: s.workers, spares: s.spares}
}

func (l *lives) requeued(s *stretch) {
	l.nextAttempt(s)
	s.allocation++
	s.workers = s.requested - s.spares
}

// restarted records an attempt that keeps its nodes until the next one starts.
func (l *lives) restarted(s *stretch, state string) {
	l.awaitAttempt(s, s.restarts+1)
	l.record(s, state)
	l.nextAttempt(s)
}

// exit reports that a job's script has exited.
func (l *lives) exit(s *stretch, code int64) {
	s.exit = code
	s.usedSeconds = 1 + l.random.Int64N(700)
	s.usedMB = 1 + l.random.Int64N(memoryPerNode)
	usage := job.Usage{UserUS: uint64(s.usedSeconds) * 1e6, MaxRSSKB: uint64(s.usedMB) << 10}
	j := l.job(s)
	l.cluster.controller.commit(&state.AttemptReport{Job: s.id, Attempt: j.Attempt.Number, Node: j.Alloc.NodeName(j.Alloc.BatchNode),
		Ended: true, Result: job.Result{ExitCode: uint32(code), Usage: usage}})
}

func (l *lives) finish(s *stretch, state string) {
	l.must(l.cluster.settle())
	s.isFinal = true
	l.record(s, state)
}

func (l *lives) complete(s *stretch) {
	l.pass()
	l.exit(s, 0)
	l.finish(s, "COMPLETED")
}

func (l *lives) suspend(s *stretch) {
	l.do("scontrol suspend %d", s.id)
	s.suspended += l.pass()
	l.checkLive(s, 0)
	l.do("scontrol resume %d", s.id)
	l.checkLive(s, 0)
}

func (l *lives) failNode(s *stretch) (repair func()) {
	node := l.job(s).Alloc.Nodes[l.random.Int64N(s.workers)].Name
	l.do("scontrol update node=%s state=down reason=test", node)
	return func() { l.do("scontrol update node=%s state=resume", node) }
}

// events lets a few of the given events happen.
func (l *lives) events(events ...func()) {
	for range 1 + l.random.IntN(5) {
		l.pass()
		events[l.random.IntN(len(events))]()
	}
}

func (l *lives) plainJob() {
	s := l.submit(1+l.random.Int64N(3), "")
	l.events(func() { l.suspend(s) }, func() {
		l.do("scontrol requeue %d", s.id)
		l.record(s, "REQUEUED")
		l.requeued(s)
	}, func() {
		defer l.failNode(s)()
		s.exit = 1
		l.record(s, "NODE_FAIL")
		l.requeued(s)
	}, func() {
		urgent := l.submit(4, "-p high")
		l.record(s, "PREEMPTED")
		l.complete(urgent)
		l.requeued(s)
	}, func() {
		if s.workers > 1 {
			l.do("scontrol update job %d NumNodes=%d", s.id, s.workers-1)
			l.record(s, "RESIZING")
			s.workers--
			l.checkLive(s, 0) // the node has not cleaned up yet
		}
	})
	switch l.pass(); l.random.IntN(3) {
	case 0:
		l.complete(s)
	case 1:
		l.exit(s, 3)
		l.finish(s, "FAILED")
	case 2:
		l.do("scancel %d", s.id)
		l.finish(s, "CANCELLED")
	}
}

func (l *lives) recoveringJob() {
	s := l.submit(2, "--spare-nodes=1 --on-node-fail=restart-job --restart-on-failure")
	s.spares = 1
	s.requested = 3
	l.checkLive(s, 0)
	l.events(func() { l.suspend(s) }, func() {
		l.exit(s, 3)
		l.checkLive(s, 0)
		l.restarted(s, "REQUEUED")
	}, func() {
		defer l.failNode(s)()
		s.exit = 1
		l.restarted(s, "NODE_FAIL")
	})
	l.complete(s)
}

// waitingJob loses a node for which there is no spare. It pays for the node's place while it waits.
func (l *lives) waitingJob() {
	s := l.submit(4, "--spare-wait=10m --on-node-fail="+[]string{"continue", "restart-step", "restart-job"}[l.random.IntN(3)])
	l.pass()
	node := l.job(s).Alloc.Nodes[1+l.random.IntN(3)].Name
	l.do("scontrol update node=%s state=down reason=test", node)
	l.checkLive(s, 1)
	l.must(l.cluster.advance(job.Time(l.now()+20) * 1000))
	l.checkLive(s, 1)
	l.do("scancel %d", s.id)
	l.finish(s, "CANCELLED")
	l.do("scontrol update node=%s state=resume", node)
}

func (l *lives) elasticJob() {
	s := l.submit(1, "--elastic -N1-4 --checkpoint-signal=none@60")
	s.workers = 4
	resize := func(workers int64) {
		l.checkLive(s, 0)
		l.exit(s, job.ExitSaved)
		l.checkLive(s, 0)
		l.must(l.cluster.settle())
		l.restarted(s, "RESIZING")
		s.workers = workers
		l.checkLive(s, 0)
	}
	l.events(func() { l.suspend(s) }, func() {
		urgent := l.submit(1+l.random.Int64N(3), "-p high")
		resize(4 - urgent.workers)
		l.complete(urgent)
		resize(4)
	})
	l.complete(s)
}

// twin returns the stretch of the job that was submitted together with s.
func twin(s *stretch) *stretch {
	other := *s
	other.id++
	return &other
}

func (l *lives) array() {
	s := l.submit(2, "--array=1-2")
	l.complete(twin(s))
	l.complete(s)
}

func (l *lives) heterogeneousJob() {
	s := l.submit(2, ": -N2 "+perNodeOptions)
	component := twin(s)
	l.complete(s)
	l.finish(component, "COMPLETED")
}

func (l *lives) stagingJob() {
	s := l.submit(1, "--stage-out=results:/out")
	l.pass()
	l.exit(s, 0)
	l.cluster.controller.Time += 90_000
	l.finish(s, "COMPLETED")
}

func (l *lives) cronEntry() {
	model := l.submit(1, "")
	s := twin(model)
	l.complete(model)
	j := l.job(model)
	request := *j.Request
	request.Cron.Spec = "* * * * *"
	l.cluster.controller.commit(&state.SetCrontab{Table: state.Crontab{Text: "* * * * * true"},
		Jobs: []state.NewJob{{Owner: *j.Owner, Request: request, Account: j.Account, QOS: j.QOS}}})
	l.must(l.cluster.settle())
	s.start = l.now()
	l.complete(s)
	l.events(func() {
		l.cluster.controller.commit(&state.Requeue{Targets: []state.Target{{Job: s.id}}, OnlyCron: true})
		l.requeued(s)
		l.complete(s)
	})
}
