package mail

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"muster/api"
	"muster/conf/settings"
	"muster/ctld/leader/task"
	"muster/internal/clock"
	"muster/internal/panics"
	"muster/internal/version"
	"muster/job"
	"muster/state"
	"muster/test/framework/statetest"
)

// site is a cluster in a synctest bubble, in which alice and bob get their messages by mail.
type site struct {
	*statetest.Cluster
	t    *testing.T
	stop func()

	mu       sync.Mutex
	messages []*Message
	deliver  func(context.Context, *Message) error // nil accepts all
	inspect  func(*job.Job) *api.WhyReply
}

func inSite(t *testing.T, test func(s *site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{t: t, Cluster: statetest.NewCluster(t, 1, func(c *settings.Cluster) { c.Mail.Program = "/bin/sh" })}
		s.MustApply(&state.RaiseVersion{To: version.Newest})
		for uid, user := range map[uint32]string{1000: "alice", 1001: "bob"} {
			s.MustApply(&state.ChangeDestination{UID: uid, User: user, Set: &state.Destination{Medium: job.ByMail, LongSeconds: 600}})
		}
		s.lead()
		defer func() { s.stop() }()
		test(s)
	})
}

// lead starts a term of leadership, and ends the previous one.
func (s *site) lead() {
	if s.stop != nil {
		s.stop()
	}
	log := slog.New(slog.NewTextHandler(s.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	sender := &Sender{
		Env:     &task.Env{Core: s, Clock: clock.System{}, Log: log, Guard: panics.NewGuard(log), Commit: s.Commit},
		Explain: func(_ context.Context, e *job.MailEvent) (string, error) { return fmt.Sprintf("Why %d.\n", e.Job), nil },
		Inspect: func(_ context.Context, j *job.Job) (*api.WhyReply, error) { return s.inspect(j), nil },
		Deliver: func(ctx context.Context, m *Message) error {
			if s.deliver != nil {
				if err := s.deliver(ctx, m); err != nil {
					return err
				}
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			s.messages = append(s.messages, m)
			return nil
		},
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { sender.RunDestinations(ctx) })
	s.stop = func() {
		cancel()
		running.Wait()
	}
}

func dependencies(kind job.DependKind, ids ...job.ID) (deps []job.Dependency) {
	for _, id := range ids {
		deps = append(deps, job.Dependency{Kind: kind, On: id, Task: job.NoTask})
	}
	return deps
}

func afterOK(ids ...job.ID) []job.Dependency { return dependencies(job.DependAfterOK, ids...) }

func (s *site) submit(name string, deps []job.Dependency) job.ID {
	return s.MustApply(&state.Submit{Jobs: []state.NewJob{{
		Owner: job.Owner{UID: 1000, User: "alice"}, Request: job.Request{Name: name, Partitions: []string{"main"}}, Deps: deps,
	}}}).Jobs[0]
}

// run runs a pending job for the given time.
func (s *site) run(id job.ID, d time.Duration, code uint32) {
	s.t.Helper()
	s.MustApply(s.StartCommand(id, 1, 1))
	time.Sleep(d)
	s.MustApply(&state.AttemptReport{Job: id, Node: "n1", Ended: true, Released: true, Result: job.Result{ExitCode: code}})
}

// take lets the given time pass, and returns the new messages.
func (s *site) take(wait time.Duration) []*Message {
	time.Sleep(wait)
	s.mu.Lock()
	defer s.mu.Unlock()
	messages := s.messages
	s.messages = nil
	return messages
}

func (s *site) want(subjects ...string) {
	s.t.Helper()
	var got []string
	for _, m := range s.take(20 * time.Second) {
		got = append(got, strings.TrimPrefix(m.Subject, "test: "))
	}
	if !slices.Equal(got, subjects) {
		s.t.Fatalf("got the messages %q, want %q", got, subjects)
	}
}

func (s *site) wantNothingLeft() {
	s.t.Helper()
	s.want()
	for _, e := range s.Snapshot().NewEndings(nil) {
		s.t.Errorf("the ending of job %d is left", e.Job)
	}
	for _, e := range s.Snapshot().Mails() {
		s.t.Errorf("the message %q is left", e.Notice.Subject)
	}
}

func TestDigest_ReportsFailuresAndLongJobs(t *testing.T) {
	inSite(t, func(s *site) {
		s.run(s.submit("short", nil), time.Minute, 0)
		s.want()
		s.run(s.submit("long", nil), 11*time.Minute, 0)
		s.want("job 2 (long) completed")
		s.run(s.submit("bad", nil), time.Second, 1)
		if got := s.take(20 * time.Second); len(got) != 1 || got[0].Body != "Why 3.\nMore: muster why 3\n" {
			s.t.Errorf("got %+v, want the explanation of job 3", got)
		}
		s.wantNothingLeft()
	})
}

func TestDigest_ReportsAResumedPipelineTwice(t *testing.T) {
	for _, hasFailovers := range []bool{false, true} {
		inSite(t, func(s *site) {
			check := func(subjects ...string) {
				s.t.Helper()
				if hasFailovers {
					s.lead()
				}
				s.want(subjects...)
			}
			prepare := s.submit("prepare", nil)
			left, right := s.submit("left", afterOK(prepare)), s.submit("right", afterOK(prepare))
			join := s.submit("join", afterOK(left, right))
			s.run(prepare, 11*time.Minute, 0)
			check()
			s.run(left, time.Minute, 1)
			check("job 2 (left) failed in a pipeline of 4 jobs")
			s.run(right, 11*time.Minute, 0)
			check()
			again := s.submit("left", nil)
			s.MustApply(&state.Update{Target: state.Target{Job: join}, Deps: &state.Dependencies{List: afterOK(again, right)}})
			s.run(again, 11*time.Minute, 0)
			check()
			s.run(join, time.Second, 0)
			check("a pipeline of 5 jobs has finished with job 4 (join), after 1 failure")
			s.wantNothingLeft()
		})
	}
}

func TestDigest_FollowsADependencyThatChangedJustBeforeTheStart(t *testing.T) {
	inSite(t, func(s *site) {
		first := s.submit("first", nil)
		last := s.submit("last", afterOK(first))
		s.run(first, time.Minute, 1)
		s.want("job 1 (first) failed in a pipeline of 2 jobs")
		time.Sleep(passInterval / 2)
		again := s.submit("first", nil)
		s.MustApply(&state.Update{Target: state.Target{Job: last}, Deps: &state.Dependencies{List: afterOK(again)}})
		s.run(again, 0, 0)
		s.run(last, 0, 0)
		s.want("a pipeline of 3 jobs has finished with job 2 (last), after 1 failure")
		s.wantNothingLeft()
	})
}

func TestDigest_ReportsAFailedFanOnce(t *testing.T) {
	inSite(t, func(s *site) {
		root := s.submit("root", nil)
		var leaves []job.ID
		for range 3 {
			leaves = append(leaves, s.submit("leaf", afterOK(root)))
		}
		s.run(root, time.Minute, 0)
		s.run(leaves[0], time.Minute, 1)
		s.want("job 2 (leaf) failed in a pipeline of 4 jobs")
		s.run(leaves[1], time.Minute, 1)
		s.run(leaves[2], time.Minute, 0)
		s.wantNothingLeft()
	})
}

func TestDigest_CompletesDespiteAnUnusedHandlerAndPurgedStages(t *testing.T) {
	inSite(t, func(s *site) {
		root := s.submit("root", nil)
		a, b := s.submit("a", afterOK(root)), s.submit("b", afterOK(root))
		last := s.submit("last", afterOK(b))
		s.submit("handler", dependencies(job.DependAfterNotOK, last))
		for _, id := range []job.ID{root, a, b} {
			s.run(id, time.Minute, 0)
		}
		s.want()
		_, next := s.Snapshot().OutboxRange()
		s.MustApply(&state.AckOutbox{Through: next - 1})
		s.MustApply(&state.Purge{Jobs: []job.ID{root, a, b}})
		s.run(last, time.Minute, 0)
		s.want("a pipeline of 5 jobs has completed with job 4 (last)")
		s.wantNothingLeft()
	})
}

func TestDigest_ASweepCausesNoFloodAndLosesNoFailure(t *testing.T) {
	inSite(t, func(s *site) {
		for range 1000 {
			s.run(s.submit("sweep", nil), 3600*time.Millisecond, 1)
		}
		messages := s.take(16 * time.Minute)
		total := 0
		for _, m := range messages {
			count := 1
			fmt.Sscanf(m.Subject, "test: %d jobs failed", &count)
			total += count
		}
		if len(messages) > 9 || total != 1000 {
			s.t.Errorf("an hour of failures caused %d messages about %d jobs, want at most 9 about 1000", len(messages), total)
		}
		s.t.Logf("%d messages", len(messages))
		s.wantNothingLeft()
	})
}

func TestPipelines_CostIsLinearForAChainAndAFan(t *testing.T) {
	const size = 10_000
	snap := statetest.NewCluster(t, 1, nil).Snapshot()
	for shape, parent := range map[string]func(job.ID) job.ID{"chain": func(id job.ID) job.ID { return id - 1 }, "fan": func(job.ID) job.ID { return 1 }} {
		ps := newPipelines(job.Owner{}, func(uint64) {})
		jobs := make([]*job.Job, size)
		for i := range jobs {
			jobs[i] = &job.Job{ID: job.ID(i + 1), State: job.Pending, Request: &job.Request{}}
			if i > 0 {
				jobs[i].Deps = afterOK(parent(jobs[i].ID))
			}
			ps.update(snap, nil, jobs[i])
		}
		var told []news
		for _, j := range jobs {
			ended := &job.Job{ID: j.ID, State: job.Completed, Request: j.Request}
			ps.update(snap, j, ended)
			ps.noteSuccess(snap, &ending{uint64(j.ID), &job.MailEvent{Job: j.ID}})
			told = append(told, ps.takeCompleted(snap.Now(), 600)...)
			ps.update(snap, ended, nil)
		}
		if len(told) != 1 || told[0].jobs != size || ps.moves > size || len(ps.stages) > 0 {
			t.Errorf("%s: %d messages after %d moves, and %d stages are left", shape, len(told), ps.moves, len(ps.stages))
		}
	}
}

func TestCourier_RetriesForAnHourWithoutDelayingOthers(t *testing.T) {
	inSite(t, func(s *site) {
		var tries atomic.Int32
		s.deliver = func(ctx context.Context, m *Message) error {
			if m.To[0] != "alice" {
				return nil
			}
			tries.Add(1)
			select {
			case <-time.After(10 * time.Second):
			case <-ctx.Done():
			}
			return errors.New("no answer")
		}
		s.run(s.submit("bad", nil), time.Second, 1)
		time.Sleep(8 * time.Second)
		s.MustApply(&state.ChangeDestination{UID: 1001, User: "bob", Test: true})
		if got := s.take(2 * passInterval); len(got) != 1 || tries.Load() != 1 {
			s.t.Fatalf("during try %d for alice, bob got %d messages", tries.Load(), len(got))
		}
		time.Sleep(retryTime + time.Minute)
		if n := tries.Load(); n < 10 || n > 20 || s.Snapshot().Destination(1000, "alice").Failure != "no answer" {
			s.t.Errorf("after %d tries, the destination is %+v", n, s.Snapshot().Destination(1000, "alice"))
		}
		s.wantNothingLeft()
	})
}

func TestCourier_SendsNothingToTheNextUserOfAUID(t *testing.T) {
	inSite(t, func(s *site) {
		s.deliver = func(_ context.Context, m *Message) error {
			if m.To[0] == "alice" {
				return errors.New("no answer")
			}
			return nil
		}
		s.run(s.submit("queued", nil), time.Second, 1)
		s.want()
		s.run(s.submit("gathering", nil), time.Second, 1)
		time.Sleep(2 * passInterval)
		s.MustApply(&state.ChangeDestination{UID: 1000, User: "carol", Set: &state.Destination{Medium: job.ByMail, Address: "carol@example.org"}})
		s.run(s.submit("later", nil), time.Second, 1)
		s.wantNothingLeft()
	})
}

func TestDeadTask_IsReportedOnceAndOnlyIfTheJobRunsOn(t *testing.T) {
	inSite(t, func(s *site) {
		failedAt := s.Now().Add(5 * time.Minute)
		s.inspect = func(*job.Job) *api.WhyReply {
			reply := &api.WhyReply{State: job.Running, Trouble: &api.WhySummary{}}
			if s.Now() >= failedAt {
				reply.Trouble = &api.WhySummary{Cause: "dead_task", Sentence: "Task 1 has failed.", FirstFailure: &api.WhyFailure{At: failedAt}}
			}
			return reply
		}
		id := s.Run(job.Request{Name: "train"}, 2, 1)
		s.MustApply(&state.StepCreate{Job: id, Step: job.Step{Tasks: 2, Nodes: []job.NodeID{1}, Overlap: true, Parts: []job.StepPart{{}}}})
		time.Sleep(5*time.Minute + deadTaskTime/2)
		s.want()
		time.Sleep(time.Minute)
		s.want("job 1 (train) runs on after a task has failed")
		s.lead()
		time.Sleep(10 * time.Minute)
		s.wantNothingLeft()
	})
}
