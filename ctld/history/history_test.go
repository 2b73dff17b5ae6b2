package history

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/api/pb"
	"muster/conf/settings"
	"muster/internal/clock"
	"muster/internal/panics"
	"muster/job"
	"muster/state"
	"muster/test/framework/executable"
	"muster/test/framework/statetest"
)

// cluster is the replicated state that several ledgers share. Its tests run in synctest bubbles.
type cluster struct {
	*statetest.Cluster
	t *testing.T
}

func inCluster(t *testing.T, test func(*testing.T, cluster)) {
	t.Parallel() // most of the time is spent waiting for the disk
	synctest.Test(t, func(t *testing.T) { test(t, cluster{statetest.NewCluster(t, 1, nil), t}) })
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open returns an empty ledger.
func (c cluster) open(peers map[string]pb.ControllerClient) *Ledger {
	l, err := Open(Config{
		Name: "c1", Data: c.t.TempDir(), Core: c, Clock: clock.System{}, Log: slog.New(slog.DiscardHandler),
		Peers:    func() []string { return slices.Collect(maps.Keys(peers)) },
		Client:   func(name string) (pb.ControllerClient, bool) { return peers[name], true },
		OnRecord: func(*accounting.Record) {},
		OnDamage: func(path string) { c.t.Errorf("%s is damaged", path) },
	})
	must(c.t, err)
	c.t.Cleanup(func() { l.Close() })
	return l
}

// background calls run until the test ends.
func (c cluster) background(run func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { run(c.t.Context()) })
	c.t.Cleanup(running.Wait)
}

func (c cluster) maintain(l *Ledger) {
	c.background(func(ctx context.Context) {
		if err := l.Run(ctx); err != nil {
			c.t.Error(err)
		}
	})
}

// lead starts the leader's tasks in a cluster with the given number of voters.
func (c cluster) lead(l *Ledger, voters int) *Leader {
	propose := func(ctx context.Context, _ string, commands ...state.Command) bool {
		_, err := c.Commit(ctx, commands...)
		return err == nil
	}
	leader := l.NewLeader(panics.NewGuard(l.cfg.Log), propose, func() int { return voters })
	c.background(leader.Run)
	return leader
}

// finish adds the record of a new job to the outbox, a minute from now.
func (c cluster) finish() job.ID {
	time.Sleep(time.Minute)
	id := c.Submit(job.Request{})[0]
	c.Cancel(id)
	return id
}

// store copies the outbox to a ledger.
func (c cluster) store(l *Ledger) { must(c.t, l.appendFromOutbox(c.Snapshot())) }

func (c cluster) trim(l *Ledger) { c.MustApply(&state.AckOutbox{Through: l.Last()}) }

func (c cluster) configure(edit func(*settings.Cluster)) {
	time.Sleep(time.Minute)
	config := *c.Snapshot().Cluster()
	edit(&config)
	c.MustApply(&state.Configure{Cluster: config})
}

// settle lets the background tasks catch up.
func settle() {
	time.Sleep(10 * time.Second)
	synctest.Wait()
}

func (c cluster) wantJobs(l *Ledger, from, to job.Time, want ...job.ID) {
	c.t.Helper()
	var got []job.ID
	err := l.Scan(c.t.Context(), l.cfg.Core.Snapshot(), accounting.Scan{From: from, To: to}, func(j *job.Job) bool {
		got = append(got, j.ID)
		return true
	})
	if slices.Sort(got); err != nil || !slices.Equal(got, want) {
		c.t.Errorf("got the jobs %v and error %v, want %v", got, err, want)
	}
}

// A record is first in the outbox, then also in the ledger, and then only there.
func TestQueries_SameAnswerWhereverRecordsAre(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		l := c.open(nil)
		ids := []job.ID{c.finish(), c.finish(), c.finish()}
		first, second, third := c.Snapshot().Job(ids[0]), c.Snapshot().Job(ids[1]), c.Snapshot().Job(ids[2])
		for _, move := range []func(*Ledger){func(*Ledger) {}, c.store, c.trim} {
			move(l)
			c.wantJobs(l, 0, 0, ids...)
			c.wantJobs(l, first.Times.End, third.Times.Submit+1, ids...) // the narrowest range with all
			if got, err := l.JobIDs(t.Context(), []uint64{second.SLUID}); err != nil || !slices.Equal(got, ids[1:2]) {
				t.Errorf("by SLUID: got %v and error %v, want job %d", got, err, second.ID)
			}
		}
		calls := 0
		must(t, l.Jobs(t.Context(), accounting.Lookup{IDs: append(ids, c.finish())}, func(*job.Job) bool {
			calls++
			return false
		}))
		if calls != 1 {
			t.Errorf("a query that stops at the first job got %d", calls)
		}
	})
}

func TestQueries_JobStoredMeanwhileAppearsOnce(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		l := c.open(nil)
		c.finish()
		storeThenRead := func(yield func(uint64, *job.Job) bool) error {
			c.store(l)
			return l.file.Scan(t.Context(), accounting.Scan{}, l.Last(), func(j *job.Job) bool { return yield(0, j) })
		}
		calls := 0
		must(t, l.read(t.Context(), func(*job.Job) bool { return true }, storeThenRead, func(uint64, *job.Job) bool {
			calls++
			return true
		}))
		if calls != 1 {
			t.Errorf("got the job %d times", calls)
		}
	})
}

func TestQueries_ApplyCorrectionsThatAreNotStoredYet(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		l := c.open(nil)
		stored := c.finish()
		c.store(l)
		ids := []job.ID{stored, c.finish()}
		correction := accounting.Correction{CorrectedFields: accounting.CorrectedFields{Comment: new("fixed"), WCKey: new("key")}}
		for _, id := range ids {
			correction.Attempts = append(correction.Attempts, accounting.AttemptOf(c.Snapshot().Job(id)))
		}
		c.MustApply(&state.AmendHistory{Correction: correction})
		found := 0
		must(t, l.Scan(t.Context(), c.Snapshot(), accounting.Scan{Hints: accounting.Hints{WCKeys: []string{"key"}}}, func(*job.Job) bool {
			found++
			return true
		}))
		if found != len(ids) {
			t.Errorf("found %d jobs by their new WCKey, want %d", found, len(ids))
		}
		var comments []string
		must(t, l.Jobs(t.Context(), accounting.Lookup{IDs: ids}, func(j *job.Job) bool {
			comments = append(comments, j.Request.Comment)
			return true
		}))
		if !slices.Equal(comments, []string{"fixed", "fixed"}) {
			t.Errorf("got the comments %q", comments)
		}
	})
}

// peer is a controller that serves its ledger. alter, if set, changes each chunk.
type peer struct {
	pb.ControllerClient
	ledger *Ledger
	alter  func(*pb.LedgerChunk)
}

// chunkStream yields prepared chunks.
type chunkStream struct {
	grpc.ClientStream
	chunks []*pb.LedgerChunk
}

func (s *chunkStream) Recv() (*pb.LedgerChunk, error) {
	if len(s.chunks) == 0 {
		return nil, io.EOF
	}
	first := s.chunks[0]
	s.chunks = s.chunks[1:]
	return first, nil
}

func (p peer) Ledger(ctx context.Context, req *pb.LedgerRequest, _ ...grpc.CallOption) (grpc.ServerStreamingClient[pb.LedgerChunk], error) {
	stream := &chunkStream{}
	err := p.ledger.ReadEncoded(ctx, req.First, req.Last, func(first uint64, records [][]byte) error {
		chunk := &pb.LedgerChunk{First: first}
		for _, r := range records {
			chunk.Records = append(chunk.Records, slices.Clone(r))
		}
		if p.alter != nil {
			p.alter(chunk)
		}
		stream.chunks = append(stream.chunks, chunk)
		return nil
	})
	return stream, err
}

// wantUnavailable checks that queries fail instead of returning a part of the history.
func (c cluster) wantUnavailable(l *Ledger) {
	c.t.Helper()
	ctx := c.t.Context()
	_, usageErr := l.UsageRollup(ctx, 0, c.Now(), rollup.AllLive)
	for query, err := range map[string]error{
		"jobs":   l.Scan(ctx, l.cfg.Core.Snapshot(), accounting.Scan{}, func(*job.Job) bool { return true }),
		"audits": l.Audits(ctx, 0, 0, func(*accounting.Audit) bool { return true }),
		"usage":  usageErr,
	} {
		if e, ok := errors.AsType[*api.Error](err); !ok || e.Kind != api.ErrUnavailable {
			c.t.Errorf("%s: got error %v, want one that makes agents try another controller", query, err)
		}
	}
}

func TestCatchUp_FetchesTrimmedRecordsFromPeer(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		complete := c.open(nil)
		trimmed := c.finish()
		c.store(complete)
		c.trim(complete)
		recent := c.finish()
		behind := c.open(map[string]pb.ControllerClient{"c2": peer{ledger: complete}})
		c.wantUnavailable(behind)
		c.maintain(behind)
		settle()
		c.trim(behind)
		c.wantJobs(behind, 0, 0, trimmed, recent)
	})
}

// A faulty peer must neither stop this controller nor get anything into its ledger.
func TestCatchUp_WaitsForConsentIfNoPeerHelps(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		complete := c.open(nil)
		c.finish()
		c.store(complete)
		c.trim(complete)
		recent := c.finish()
		behind := c.open(map[string]pb.ControllerClient{
			"gap":     peer{ledger: complete, alter: func(chunk *pb.LedgerChunk) { chunk.First++ }},
			"empty":   peer{ledger: complete, alter: func(chunk *pb.LedgerChunk) { chunk.Records = nil }},
			"garbage": peer{ledger: complete, alter: func(chunk *pb.LedgerChunk) { chunk.Records[0] = []byte{0xff} }},
		})
		c.maintain(behind)
		settle()
		c.wantUnavailable(behind)

		must(t, os.WriteFile(behind.acceptLossPath(), nil, 0o600))
		time.Sleep(time.Minute)
		c.wantJobs(behind, 0, 0, recent)
		if _, err := os.Stat(behind.acceptLossPath()); err == nil {
			t.Error("the consent also covers the next loss")
		}
	})
}

func TestLeader_TrimsOnlyWhatAllVotersHaveStored(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		l := c.open(nil)
		c.finish()
		c.finish()
		c.store(l)
		leader := c.lead(l, 3)
		leader.Report("c2", l.Last())
		for _, stored := range []uint64{0, l.Last() - 1, l.Last()} {
			if stored > 0 {
				leader.Report("c3", stored)
			}
			settle()
			if first, _ := c.Snapshot().OutboxRange(); first != stored+1 {
				t.Errorf("the outbox begins at record %d although c3 has %d", first, stored)
			}
		}
	})
}

// wantLines compares the jobs in a completion file. A line that is not JSON counts as job 0.
func (c cluster) wantLines(path string, want ...job.ID) {
	c.t.Helper()
	settle()
	text, _ := os.ReadFile(path) // a missing file has no lines
	var got []job.ID
	for line := range strings.Lines(string(text)) {
		var completion struct {
			Job job.ID `json:"job_id"`
		}
		json.Unmarshal([]byte(line), &completion)
		got = append(got, completion.Job)
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("%s has the jobs %v, want %v", filepath.Base(path), got, want)
	}
}

func TestCompletionFile_LosesNoJob(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		dir := filepath.Join(t.TempDir(), "missing")
		path := filepath.Join(dir, "jobs")
		c.maintain(c.open(nil))
		c.finish() // before the file is configured
		c.configure(func(config *settings.Cluster) { config.Completion.File = path })
		unwritable := c.finish()
		c.wantLines(path)
		must(t, os.Mkdir(dir, 0o700))
		c.wantLines(path, unwritable, c.finish())

		must(t, os.Rename(path, path+".1"))
		must(t, os.WriteFile(path, []byte(`{"record":`), 0o600)) // as after a crash
		c.wantLines(path, 0, c.finish())
	})
}

func TestCompletionProgram_GetsJobsAgainAfterFailure(t *testing.T) {
	inCluster(t, func(t *testing.T, c cluster) {
		program := filepath.Join(t.TempDir(), "program")
		must(t, executable.Write(program, []byte("#!/bin/sh\ncat >>$0.in\n[ -e $0.failed ] && exit\n: >$0.failed\nexit 1\n")))
		l := c.open(nil)
		c.finish() // before the program is configured
		c.configure(func(config *settings.Cluster) { config.Completion.Program = program })
		first := c.finish()
		c.store(l)
		c.maintain(l)
		c.lead(l, 1)
		c.wantLines(program+".in", first, first)
		c.wantLines(program+".in", first, first, c.finish())
	})
}
