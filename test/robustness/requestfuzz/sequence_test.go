package requestfuzz

import (
	"encoding/binary"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"muster/api"
	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

// A sequence writes lines with these prefixes to standard output.
const (
	findingPrefix  = "FINDING: " // followed by the kind, a tab and the details
	progressPrefix = "progress: "
)

// exitAborted is the exit status of a sequence that the watchdog has ended.
const exitAborted = 3

const seedVariable = "REQUESTFUZZ_SEED"

// report prints a finding. Findings of the same kind are taken to have the same cause.
func report(kind, format string, args ...any) {
	details := strings.ReplaceAll(fmt.Sprintf(format, args...), "\n", " ")
	fmt.Printf("%s%s\t%.1000s\n", findingPrefix, kind, details)
}

// TestSequence runs the sequence of one seed and prints its steps and findings. TestFuzz runs it
// in a child process and judges the output.
func TestSequence(t *testing.T) {
	text := os.Getenv(seedVariable)
	if text == "" {
		return
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", seedVariable, err)
	}
	if err := syscall.Setrlimit(syscall.RLIMIT_DATA, &syscall.Rlimit{Cur: maxProcessData, Max: maxProcessData}); err != nil {
		t.Fatal(err)
	}
	debug.SetMemoryLimit(maxProcessData / 2)
	debug.SetGCPercent(400)
	runtime.GOMAXPROCS(1)
	slog.SetDefault(slog.New(errorReporter{slog.DiscardHandler}))
	m := &meter{}
	go m.watch(t.Context().Done())
	synctest.Test(t, func(t *testing.T) {
		g := newGenerator(seed)
		clusterTOML := g.clusterTOML()
		_, variable, _ := strings.Cut(clusterTOML, "[limits]")
		fmt.Println("configuration:", strings.Join(strings.Fields(variable), " "))
		s := &sequence{t: t, g: g, controller: newController(t, clusterTOML, m)}
		g.snapshot = s.controller.Snapshot
		plantFault(s.controller, os.Getenv(faultVariable))
		s.run()
	})
}

// sequence drives a controller through the steps of one seed.
type sequence struct {
	t          *testing.T
	g          *generator
	controller *controller
	progress   progress
	previous   request // the most recent request that was committed
}

// progress counts the work done, to show that the requests get past validation.
type progress struct{ Requests, Accepted, Entries, JobsEnded, Steps int }

// request is a generated call.
type request struct {
	production production
	user       user
	message    wire.Message
	tasks      taskRange // of a submitted array
	id         [16]byte
	ageMS      uint64
}

func (s *sequence) run() {
	c := s.controller
	s.startFirstJobs()
	healthy := s.check()
	for step := 1; step <= stepsPerSequence && healthy && !s.isExhausted(); step++ {
		fmt.Printf("%3d ", step)
		sizeBefore := c.checker.snapshotSize
		requestsBefore := s.progress.Accepted
		switch {
		case s.g.IntN(5) == 0:
			s.passTime()
		case s.previous.message != nil && s.g.chance("retry", 8):
			s.retry()
		default:
			s.sendNew()
		}
		healthy = s.check()
		isBulky := s.progress.Accepted == requestsBefore+1 && c.checker.snapshotSize-sizeBefore > bulkyGrowth
		if healthy && isBulky && s.previous.message != nil && s.g.IntN(2) == 0 {
			fmt.Print("    ")
			s.sendRepeatedly(s.previous, oneOf(s.g, 10, 100))
			healthy = s.check()
		}
	}
	if healthy {
		s.cancelAllJobs()
		s.check()
	}
	s.progress.Entries = int(c.Snapshot().Index())
	s.progress.JobsEnded = len(c.ledger.jobs)
	p := s.progress
	fmt.Println(progressPrefix, p.Requests, p.Accepted, p.Entries, p.JobsEnded, p.Steps, fmt.Sprintf("%x", c.Snapshot().Hash()))
}

// bulkyGrowth is the snapshot growth, in bytes, from which a request is worth repeating.
const bulkyGrowth = 50_000

// check concludes a step. It returns false if the state is unfit for further steps.
func (s *sequence) check() bool {
	if !s.controller.checker.checkState(s.controller.Snapshot()) {
		return false
	}
	s.controller.flushOutbox(s.t.Context())
	return true
}

// cancelAllJobs sends whatever the sequence has built up to the ledger.
func (s *sequence) cancelAllJobs() {
	for _, u := range users {
		fmt.Print("    ")
		cancel := &api.CancelRequest{Users: []string{u.name}, Cron: true}
		s.sendRepeatedly(request{production: productionFor(api.MethodCancel.Name), user: u, message: cancel}, 1)
	}
	s.reportFromNodes()
}

// startFirstJobs gives each user a running job, so that the first steps have targets.
func (s *sequence) startFirstJobs() {
	for _, u := range users {
		submit := handlertest.MinimalSubmit()
		r := &submit.Jobs[0].Request
		r.Name = u.marker()
		r.Size.MinNodes = 1 + s.g.Uint32N(2)
		r.Timing.Limit = job.Unlimited
		fmt.Print("    ")
		s.sendRepeatedly(request{production: productionFor(api.MethodSubmit.Name), user: u, message: submit}, 1)
	}
	s.controller.advance(time.Second)
}

func (s *sequence) isExhausted() bool {
	budget := bytesPerSequence
	if s.g.bias("budget", 5) > 0 {
		budget /= 10 // most findings need less, and short sequences find them sooner
	}
	return s.controller.checker.bytesProcessed > budget || s.controller.Snapshot().Index() > entriesPerSequence
}

// generate returns a request of the current user, which may be mutated.
func (s *sequence) generate(p production) request {
	g := s.g
	r := request{production: p, user: g.user}
	r.message = p.generate(g)
	r.tasks = g.tasks
	if g.IntN(10) == 0 || g.chance("mutate "+p.method, 18) {
		for range oneOf(g, 1, 1, 2, 3) {
			g.mutate(r.message)
		}
	}
	return r
}

// sendNew sends a new request, sometimes many times over.
func (s *sequence) sendNew() {
	g := s.g
	g.user = favorite(g, "user", users...)
	r := s.generate(g.production())
	times := 1
	if !api.LookUpMethod(r.production.method).ReadOnly && g.chance("repeat "+r.production.method, 6) {
		times = favorite(g, "repetitions", 5, 20, 100, 100, 1000)
	}
	s.sendRepeatedly(r, times)
}

// sendRepeatedly sends r with a new ID each time, as long as it changes the state.
func (s *sequence) sendRepeatedly(r request, times int) {
	r.ageMS = 0
	fmt.Printf("%s: %d x %s %s\n", r.user.name, times, r.production.method, describe(r.message))
	for i := range times {
		binary.LittleEndian.PutUint64(r.id[:], s.g.Uint64())
		before := s.controller.Snapshot()
		if err := s.send(r); err != nil {
			fmt.Printf("    call %d: %.120q\n", i+1, err)
			break
		}
		if s.controller.Snapshot() == before || s.isExhausted() {
			break
		}
	}
}

// retry reuses the ID of the previous write a few times, for the same request or a different one.
func (s *sequence) retry() {
	g := s.g
	original := s.previous
	g.user = original.user
	fmt.Printf("%s: retries of the last accepted %s\n", original.user.name, original.production.method)
	for range 1 + g.IntN(8) {
		r := original
		switch g.IntN(6) {
		case 0:
		case 1:
			r.message = clone(r.message)
			g.mutate(r.message)
		case 2:
			r = s.generate(g.production())
		default:
			r = s.generate(r.production)
		}
		r.id = original.id
		r.ageMS = oneOf(g, 0, 1000, 1000, 1000, g.boundaryNumber())
		fmt.Printf("    after %d ms: %s %s\n", r.ageMS, r.production.method, describe(r.message))
		if err := s.send(r); err != nil {
			fmt.Printf("    %.120q\n", err)
		}
	}
}

func clone(m wire.Message) wire.Message {
	out := reflect.New(reflect.TypeOf(m).Elem()).Interface().(wire.Message)
	if err := wire.Decode(wire.Encode(nil, m), out); err != nil {
		return m // mutation has made it undecodable, so only the original can represent it
	}
	return out
}

func (s *sequence) send(r request) error {
	call := api.Call{Method: r.production.method, RequestID: r.id, AgeMS: r.ageMS, Version: version.Newest}
	if r.message != nil {
		call.Body = wire.Encode(nil, r.message)
	}
	if len(call.Body) > 0 && s.g.IntN(300) == 0 {
		at := s.g.IntN(len(call.Body))
		call.Body[at] = byte(s.g.Uint32())
		fmt.Printf("    byte %d of the body is corrupted\n", at)
	}
	if len(call.Body) > api.MaxFrame {
		return fmt.Errorf("a body of %d bytes does not fit in a frame", len(call.Body))
	}
	s.progress.Requests++
	s.controller.checker.bytesProcessed += len(call.Body)
	before := s.controller.Snapshot()
	reply, err := s.controller.serve(s.t.Context(), r.user, call)
	if err != nil {
		return err
	}
	s.progress.Accepted++
	if s.controller.Snapshot() != before {
		s.previous = r
	}
	switch call.Method {
	case api.MethodStep.Name:
		s.progress.Steps++
	case api.MethodSubmit.Name, api.MethodAllocate.Name:
		var submitted api.SubmitReply
		if err := wire.Decode(reply, &submitted); err != nil {
			s.t.Fatal(err)
		}
		s.addJobs(r.user, submitted.Jobs, r.tasks)
	case api.MethodSetCrontab.Name:
		var result api.CrontabResult
		if err := wire.Decode(reply, &result); err != nil {
			s.t.Fatal(err)
		}
		s.addJobs(r.user, result.Jobs, taskRange{})
	}
	return nil
}

func (s *sequence) addJobs(owner user, ids []job.ID, tasks taskRange) {
	for _, id := range ids {
		s.g.submitted = append(s.g.submitted, submittedJob{id, owner, tasks})
	}
}

// passTime lets the nodes and the leader's loops work for a while.
func (s *sequence) passTime() {
	rounds := oneOf(s.g, 1, 1, 2, 6)
	interval := favorite(s.g, "interval", time.Second, time.Second, time.Second, time.Minute, 10*time.Minute, 25*time.Hour)
	fmt.Printf("%d x %v pass; the next job ID is %d\n", rounds, interval, s.controller.Snapshot().NextJobID())
	for range rounds {
		s.reportFromNodes()
		s.controller.advance(interval)
	}
}

// reportFromNodes ends some running jobs, and releases the nodes of jobs that have ended.
func (s *sequence) reportFromNodes() {
	g := s.g
	snap := s.controller.Snapshot()
	s.controller.checker.begin("node reports")
	for j := range snap.AllocatedJobs() {
		ends := !j.State.IsActive() || j.Attempt.Cancel != nil || g.chance("jobs end", 10)
		outcome := oneOf(g, state.AttemptReport{Ended: true}, state.AttemptReport{Ended: true}, state.AttemptReport{Ended: true, OOM: true},
			state.AttemptReport{Ended: true, Result: job.Result{ExitCode: 1}})
		for _, share := range j.Alloc.Nodes {
			var r state.AttemptReport
			switch {
			case share.Released:
				continue
			case ends:
				r = outcome
				r.Released = true
			case share.Leaving:
				r.Released = true
			case share.Staging:
				r.Staged = true
			default:
				continue
			}
			r.Job = j.ID
			r.Attempt = j.Attempt.Number
			r.Node = share.Name
			r.At = s.controller.Now()
			s.controller.proposeInternal(s.t.Context(), "a node report", &r)
		}
	}
}
