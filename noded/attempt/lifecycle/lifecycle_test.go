package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
)

func TestAdvance(t *testing.T) {
	legal := []string{
		"preparing>transferring", "preparing>starting", "preparing>holding", "preparing>finishing",
		"preparing>checking", "checking>starting", "checking>holding", "checking>finishing",
		"transferring>starting", "transferring>holding", "transferring>finishing",
		"starting>running", "starting>finishing", "running>finishing", "holding>finishing", "finishing>released",
	}
	for from := Preparing; from <= Released; from++ {
		for to := Preparing; to <= Released; to++ {
			want := from
			isLegal := slices.Contains(legal, fmt.Sprintf("%s>%s", from, to))
			if isLegal {
				want = to
			}
			p := from
			if err := p.Advance(to); (err == nil) != isLegal || p != want {
				t.Errorf("from %s to %s: got %s, %v", from, to, p, err)
			}
		}
	}
}

const startMS = 1_000_000

// sim drives Deadlines as package attempt does, and logs the actions as "SECOND: ACTION, ...".
type sim struct {
	d        Deadlines
	f        Facts
	hasTasks bool
	log      []string
}

func (s *sim) do(actions []Action) {
	var names []string
	for _, a := range actions {
		if a != LimitSet {
			names = append(names, string(a))
		}
	}
	if names != nil {
		s.log = append(s.log, fmt.Sprintf("%g: %s", float64(s.f.NowMS-startMS)/1000, strings.Join(names, ", ")))
	}
	switch {
	case slices.Contains(actions, ReportLimit):
		s.terminate(&pb.Termination{State: uint32(job.Timeout)})
	case slices.Contains(actions, ReportGraceEnd):
		s.terminate(&pb.Termination{State: uint32(job.Preempted)})
	case slices.Contains(actions, FinishHolding):
		s.enter(Finishing)
	}
}

func (s *sim) enter(path ...Phase) {
	for _, p := range path {
		from := s.f.Phase
		if err := s.f.Phase.Advance(p); err != nil {
			panic(err)
		}
		s.do(s.d.Enter(s.f, from))
	}
}

// until lets the time pass until the given second.
func (s *sim) until(second int64) {
	for next := s.d.Next(); next != 0 && next <= startMS+second*1000; next = s.d.Next() {
		s.f.NowMS = max(s.f.NowMS, next)
		s.do(s.d.Expire(s.f))
	}
	s.f.NowMS = startMS + second*1000
}

// restart keeps what the launch record keeps, and adopts the attempt.
func (s *sim) restart() {
	encoded := wire.Encode(nil, &s.d)
	s.d = Deadlines{}
	if err := wire.Decode(encoded, &s.d); err != nil {
		panic(err)
	}
	s.f.Phase = Preparing
	s.run()
}

func (s *sim) run()                        { s.enter(Starting, Running) }
func (s *sim) limit(second int64)          { s.d.EndMS = startMS + second*1000 }
func (s *sim) terminate(e *pb.Termination) { s.do(s.d.Terminate(s.f, e, s.hasTasks)) }
func (s *sim) cancel()                     { s.terminate(&pb.Termination{State: uint32(job.Cancelled)}) }
func (s *sim) kill()                       { s.terminate(&pb.Termination{Immediate: true}) }
func (s *sim) preempt()                    { s.terminate(&pb.Termination{State: uint32(job.Preempted), GraceS: 60}) }
func (s *sim) written()                    { s.do(s.d.MessageWritten(s.f)) }
func (s *sim) suspend(catches bool)        { s.do(s.d.Suspend(s.f, func() bool { return catches })) }
func (s *sim) resume()                     { s.do(s.d.Resume(s.f)) }

func TestDeadlines(t *testing.T) {
	warning := &pb.WarningSignal{Number: 10, BeforeS: 60}
	for _, c := range []struct {
		name   string
		events func(s *sim)
		want   []string
	}{
		{"no limit", (*sim).run, nil},
		{"time limit with warning and hanging output", func(s *sim) {
			s.f.Warning = warning
			s.limit(100)
			s.run()
		}, []string{"40: send warning, save", "100: save, report limit", "100: announce end, write message", "101: term job, save", "131: kill job"}},
		{"limit passes while noded is stopped", func(s *sim) {
			s.limit(100)
			s.f.NowMS += 120_000
			s.f.EarliestLimitMS = s.f.NowMS + 10_000
			s.enter(Holding)
		}, []string{"130: save, report limit", "130: kill steps, finish holding"}},
		{"limit is raised while noded is stopped", func(s *sim) {
			s.f.Warning = warning
			s.limit(100)
			s.f.NowMS += 120_000
			s.f.EarliestLimitMS = s.f.NowMS + 10_000
			s.enter(Holding)
			s.until(121)
			s.do(s.d.SetLimit(s.f, startMS+600_000))
		}, []string{"121: save", "540: send warning, save", "600: save, report limit", "600: kill steps, finish holding"}},
		{"warning waits for the leader after a restart", func(s *sim) {
			s.f.Warning = warning
			s.limit(100)
			s.f.NowMS += 50_000
			s.f.EarliestWarningMS = s.f.NowMS + 5000
			s.enter(Holding)
		}, []string{"55: send warning, save", "100: save, report limit", "100: kill steps, finish holding"}},
		{"limit applies during transfers", func(s *sim) {
			s.limit(100)
			s.enter(Transferring)
		}, []string{"100: save, report limit", "100: cancel launch"}},
		{"another node enforces the limit", func(s *sim) {
			s.f.Warning = warning
			s.f.EnforcesLimit = false
			s.limit(100)
			s.enter(Holding)
		}, []string{"40: send warning, save"}},
		{"raised limit repeats no warning", func(s *sim) {
			s.f.Warning = warning
			s.limit(100)
			s.enter(Holding)
			s.until(50)
			s.do(s.d.SetLimit(s.f, startMS+200_000))
			s.do(s.d.SetLimit(s.f, startMS+200_000))
		}, []string{"40: send warning, save", "50: save", "200: save, report limit", "200: kill steps, finish holding"}},
		{"removed limit", func(s *sim) {
			s.limit(100)
			s.run()
			s.do(s.d.SetLimit(s.f, 0))
		}, []string{"0: save"}},
		{"repeated cancel", func(s *sim) {
			s.limit(10)
			s.run()
			s.cancel()
			s.written()
			s.written()
			s.cancel()
		}, []string{"0: announce end, write message", "0: term job, save", "30: kill job"}},
		{"immediate request cuts KillWait short", func(s *sim) {
			s.run()
			s.cancel()
			s.until(5)
			s.kill()
			s.kill()
			s.enter(Finishing)
		}, []string{"0: announce end, write message", "1: term job, save", "5: kill job"}},
		{"restart repeats neither SIGTERM nor KillWait", func(s *sim) {
			s.run()
			s.cancel()
			s.written()
			s.until(20)
			s.restart()
			s.cancel()
		}, []string{"0: announce end, write message", "0: term job, save", "30: kill job"}},
		{"cancel while preparing", (*sim).preempt, []string{"0: cancel launch"}},
		{"cancel while the start hangs", func(s *sim) {
			s.enter(Starting)
			s.cancel()
		}, []string{"30: abort start"}},
		{"cancel while starting applies once running", func(s *sim) {
			s.enter(Starting)
			s.cancel()
			s.until(10)
			s.enter(Running)
			s.written()
		}, []string{"10: announce end, write message", "10: term job, save", "40: kill job"}},
		{"holding with tasks", func(s *sim) {
			s.hasTasks = true
			s.enter(Holding)
			s.cancel()
		}, []string{"0: announce end, term job, save", "30: finish holding"}},
		{"grace time survives a restart", func(s *sim) {
			s.run()
			s.preempt()
			s.until(20)
			s.restart()
			s.preempt()
			s.until(60)
			s.enter(Finishing)
		}, []string{"0: term grace time, save", "60: report grace end", "60: announce end, write message"}},
		{"grace time ends at the limit", func(s *sim) {
			s.limit(10)
			s.enter(Holding)
			s.preempt()
		}, []string{"0: term grace time, save", "10: report grace end", "10: kill steps, finish holding"}},
		{"grace time thaws and sends the user's signal once", func(s *sim) {
			s.f.Warning = warning
			s.f.SendsUserSignal = true
			s.enter(Holding)
			s.suspend(false)
			s.preempt()
		}, []string{"0: save, freeze", "0: thaw, send warning, save", "60: report grace end", "60: kill steps, finish holding"}},
		{"hook announces the grace time", func(s *sim) {
			s.f.HookWarns = true
			s.run()
			s.terminate(&pb.Termination{GraceS: 60})
			s.enter(Finishing)
		}, []string{"0: warn of preempt, save"}},
		{"fenced attempt gets no grace time and no SIGTERM", func(s *sim) {
			s.run()
			s.f.Fenced = true
			s.preempt()
			s.written()
		}, []string{"0: announce end, write message", "0: kill job"}},
		{"suspended attempt gets no warning and no SIGTERM", func(s *sim) {
			s.f.Warning = warning
			s.limit(100)
			s.run()
			s.suspend(false)
		}, []string{"0: save, freeze", "100: save, report limit", "100: announce end, write message", "101: kill job"}},
		{"handler delays the freeze", func(s *sim) {
			s.run()
			s.suspend(true)
			s.suspend(true)
			s.until(5)
			s.resume()
			s.resume()
		}, []string{"0: save, send stop", "2: freeze", "5: thaw, save, send continue", "5: thaw"}},
		{"resume cancels the freeze", func(s *sim) {
			s.run()
			s.suspend(true)
			s.resume()
		}, []string{"0: save, send stop", "0: thaw, save, send continue"}},
		{"restart freezes without a second SIGTSTP", func(s *sim) {
			s.run()
			s.suspend(true)
			s.restart()
			s.suspend(true)
		}, []string{"0: save, send stop", "0: freeze"}},
		{"suspend during the launch", func(s *sim) {
			s.suspend(false)
			s.until(3)
			s.run()
			s.do(s.d.SuspendStarted(s.f, func() bool { return false }))
		}, []string{"3: save, freeze"}},
		{"resume during the launch replaces a saved suspension", func(s *sim) {
			s.suspend(false)
			s.do(s.d.SetLimit(s.f, startMS+100_000))
			s.until(1)
			s.resume()
		}, []string{"0: save", "1: save"}},
		{"resume waits for the lease", func(s *sim) {
			s.run()
			s.suspend(false)
			s.f.Fenced = true
			s.resume()
			s.do(s.d.Unfence(s.f, false))
			s.until(5)
			s.f.Fenced = false
			s.do(s.d.Unfence(s.f, false))
			s.do(s.d.Unfence(s.f, false))
		}, []string{"0: save, freeze", "5: thaw, save, send continue"}},
		{"a frozen attempt outlasts its limit until the leader postpones that", func(s *sim) {
			s.limit(60)
			s.run()
			s.f.Fenced = true
			s.until(100)
			s.f.Fenced = false
			s.f.EarliestLimitMS = startMS + 110_000
			s.do(s.d.Unfence(s.f, true))
			s.until(101)
			s.f.EarliestLimitMS = 0
			s.do(s.d.SetLimit(s.f, startMS+140_000))
		}, []string{"101: save", "140: save, report limit", "140: announce end, write message", "141: term job, save", "171: kill job"}},
		{"steps outlive the script", func(s *sim) {
			s.limit(100)
			s.enter(Starting, Running, Finishing)
			s.do(s.d.TerminateSteps(s.f))
			s.do(s.d.TerminateSteps(s.f))
			s.cancel()
		}, []string{"0: term steps, save"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := &sim{f: Facts{NowMS: startMS, KillWait: 30 * time.Second, EnforcesLimit: true}}
			c.events(s)
			s.until(1000)
			if diff := cmp.Diff(c.want, s.log); diff != "" {
				t.Errorf("actions (-want +got):\n%s", diff)
			}
		})
	}
}

func TestExpire_DoesNothingEarly(t *testing.T) {
	d := Deadlines{EndMS: startMS + 1}
	f := Facts{NowMS: startMS, Phase: Holding, EnforcesLimit: true}
	d.Enter(f, Preparing)
	if actions := d.Expire(f); actions != nil || d.Next() != startMS+1 {
		t.Errorf("got %q and the next deadline %d", actions, d.Next())
	}
}

// --signal=B:USR1@60 in a one-minute job must not kill the shell before it sets its trap.
func TestWarnSignalDelay(t *testing.T) {
	for _, x := range []struct{ left, before, want time.Duration }{
		{time.Hour, time.Minute, 59 * time.Minute}, {time.Minute, time.Minute, 5 * time.Second}, {time.Minute, time.Hour, 5 * time.Second}, {2 * time.Second, time.Minute, time.Second},
	} {
		if got := warnSignalDelay(x.left, x.before, 0); got != x.want {
			t.Errorf("warnSignalDelay(%v, %v) = %v, want %v", x.left, x.before, got, x.want)
		}
	}
}
