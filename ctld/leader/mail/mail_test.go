package mail

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/conf/settings"
	"muster/ctld/leader/task"
	"muster/internal/bitset"
	"muster/internal/clock"
	"muster/internal/panics"
	"muster/job"
	"muster/partition"
	"muster/state"
	"muster/test/framework/executable"
)

// fakeCore is a state machine that applies commands immediately.
type fakeCore struct {
	t *testing.T

	mu            sync.Mutex
	m             *state.Machine
	index         uint64
	now           job.Time
	changed       chan struct{}
	failProposals bool // makes proposals fail
	proposals     int  // number of proposals made
}

func newFakeCore(t *testing.T) *fakeCore {
	c := &fakeCore{t: t, m: state.New(), now: 1_700_000_000_000, changed: make(chan struct{})}
	c.apply(&state.Configure{Cluster: settings.Cluster{
		Name: "c", Partitions: []partition.Partition{{Name: "main", NodeList: "ALL", Default: true}},
		Mail:  settings.Mail{Program: "/bin/mail", Domain: "example.org"},
		Nodes: []partition.Node{{Name: "n1", Declared: partition.Hardware{Sockets: 1, CoresPerSocket: 4, ThreadsPerCore: 1, CPUs: 4, MemoryMB: 1000}}},
	}})
	return c
}

func (c *fakeCore) apply(list ...state.Command) []state.Result {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := &state.Entry{Now: c.now}
	for _, cmd := range list {
		e.Commands = append(e.Commands, state.NewEnvelope(cmd, state.Actor{UID: 1000, User: "anna"}, state.RequestID{}))
	}
	c.index++
	res, err := c.m.Apply(c.index, e)
	if err != nil {
		c.t.Error(err)
	}
	close(c.changed)
	c.changed = make(chan struct{})
	return res
}

func (c *fakeCore) Snapshot() *state.Snapshot { return c.m.Snapshot() }
func (c *fakeCore) Now() job.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}
func (c *fakeCore) Changed(r *state.Snapshot) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.m.Snapshot() != r {
		closed := make(chan struct{})
		close(closed)
		return closed
	}
	return c.changed
}

func (c *fakeCore) commit(_ context.Context, list ...state.Command) ([]state.Result, error) {
	c.mu.Lock()
	c.proposals++
	fail := c.failProposals
	c.mu.Unlock()
	if fail {
		return nil, errors.New("no quorum")
	}
	return c.apply(list...), nil
}

// queueMails queues n mails by submitting and cancelling n jobs.
func (c *fakeCore) queueMails(n int) {
	for range n {
		res := c.apply(&state.Submit{Jobs: []state.NewJob{{
			Owner:   job.Owner{UID: 1000, User: "anna"},
			Request: job.Request{Name: "sim", Partitions: []string{"main"}, Mail: job.Mail{Types: job.MailEnd}},
		}}})
		c.apply(&state.Terminate{Targets: []state.Target{{Job: res[0].Jobs[0]}}, FinalState: job.Cancelled})
	}
}

func (c *fakeCore) queued() (n int) {
	for range c.Snapshot().Mails() {
		n++
	}
	return n
}

// waitFor blocks until ok returns true, checking after each state change.
func (c *fakeCore) waitFor(condition string, ok func() bool) {
	c.t.Helper()
	timeout := time.After(20 * time.Second)
	for {
		snap := c.Snapshot()
		if ok() {
			return
		}
		select {
		case <-c.Changed(snap):
		case <-timeout:
			c.t.Fatalf("timed out waiting until %s", condition)
		}
	}
}

// startSender runs s in the background. stop cancels it and waits for it to exit.
func startSender(c *fakeCore, s *Sender) (stop func()) {
	if s.Env == nil {
		s.Env = &task.Env{Clock: clock.NewFake(time.Unix(1_700_000_000, 0))}
	}
	s.Env.Core = c
	s.Env.Commit = c.commit
	s.Env.Log = slog.New(slog.DiscardHandler)
	s.Env.Guard = panics.NewGuard(s.Env.Log)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		s.Run(ctx)
	}()
	return func() {
		cancel()
		<-ended
	}
}

func TestSender_SendsEachMailOnce(t *testing.T) {
	c := newFakeCore(t)
	c.queueMails(30)
	var mu sync.Mutex
	var sent []string
	stop := startSender(c, &Sender{Deliver: func(_ context.Context, m *Message) error {
		mu.Lock()
		defer mu.Unlock()
		sent = append(sent, m.To[0]+" "+m.Subject)
		if len(sent)%3 == 0 {
			return errors.New("the program failed") // must not be retried
		}
		return nil
	}})
	c.waitFor("the first 30 mails are sent", func() bool { return c.queued() == 0 })
	c.queueMails(10)
	c.waitFor("10 more mails are sent", func() bool { return c.queued() == 0 })
	stop()
	slices.Sort(sent)
	if len(sent) != 40 || len(slices.Compact(slices.Clone(sent))) != 40 {
		t.Errorf("got %d mails, want 40 distinct ones: %q", len(sent), sent)
	}
	if want := "anna@example.org Slurm Job_id=1 Name=sim Ended, CANCELLED, ExitCode 0"; !slices.Contains(sent, want) {
		t.Errorf("%q is not among %q", want, sent)
	}
}

// A hung mail program blocks only its own worker, and does not prevent shutdown.
func TestSender_SurvivesHungPrograms(t *testing.T) {
	c := newFakeCore(t)
	c.queueMails(3)
	hung := make(chan struct{}, 3)
	stop := startSender(c, &Sender{Deliver: func(ctx context.Context, m *Message) error {
		if strings.Contains(m.Subject, "Job_id=1 ") || strings.Contains(m.Subject, "Job_id=2 ") || strings.Contains(m.Subject, "Job_id=3 ") {
			hung <- struct{}{}
			<-ctx.Done()
		}
		return nil
	}})
	for range 3 {
		<-hung
	}
	c.queueMails(20)
	c.waitFor("the other mails are sent", func() bool { return c.queued() == 3 })
	stop()
	if c.queued() > 3 {
		t.Errorf("%d mails remain, want at most 3", c.queued())
	}
}

func TestSender_BoundsConcurrency(t *testing.T) {
	c := newFakeCore(t)
	c.queueMails(3 * numWorkers)
	var mu sync.Mutex
	running, peak := 0, 0
	full := make(chan struct{})
	release := make(chan struct{})
	stop := startSender(c, &Sender{Deliver: func(context.Context, *Message) error {
		mu.Lock()
		running++
		if running == numWorkers && peak < numWorkers {
			close(full)
		}
		peak = max(peak, running)
		mu.Unlock()
		<-release
		mu.Lock()
		running--
		mu.Unlock()
		return nil
	}})
	<-full
	close(release)
	c.waitFor("all mails are sent", func() bool { return c.queued() == 0 })
	stop()
	if peak != numWorkers {
		t.Errorf("peak concurrency = %d, want numWorkers", peak)
	}
}

// If removing a sent mail from the state fails, the same leader retries the removal without
// sending the mail again.
func TestSender_RetriesCommit(t *testing.T) {
	c := newFakeCore(t)
	c.failProposals = true
	c.queueMails(1)
	fake := clock.NewFake(time.Unix(1_700_000_000, 0))
	sent := make(chan struct{}, 10)
	stop := startSender(c, &Sender{Env: &task.Env{Clock: fake}, Deliver: func(context.Context, *Message) error {
		sent <- struct{}{}
		return nil
	}})
	<-sent
	for tried := 0; tried == 0; {
		c.mu.Lock()
		tried = c.proposals
		c.mu.Unlock()
	}
	c.mu.Lock()
	c.failProposals = false
	c.mu.Unlock()
	c.waitFor("the mail is removed", func() bool {
		fake.Advance(limitCheckInterval)
		return c.queued() == 0
	})
	stop()
	if len(sent) != 0 {
		t.Error("the mail was sent twice")
	}
}

// Only safe addresses reach the mail program. Without any, mail goes to the job's user.
//
// Verifies: sbatch option mail-user
func TestCompose_Recipients(t *testing.T) {
	snap := newFakeCore(t).Snapshot()
	for given, want := range map[string]string{
		"a@x.org, b@x.org": "a@x.org b@x.org",
		"a@x.org,a@x.org":  "a@x.org",
		"<a@x.org>":        "a@x.org",
		"-oQ/tmp,a@x.org":  "a@x.org",
		"<-oQ@x.org>":      "anna@example.org",
		"$USER@x.org":      "anna@example.org",
		"%u@x.org":         "anna@example.org",
		"<email>":          "anna@example.org",
		"|reboot":          "anna@example.org",
		"a b":              "anna@example.org",
	} {
		m := compose(snap, &job.MailEvent{Event: job.MailEnd, Owner: "anna", Recipient: given})
		if strings.Join(m.To, " ") != want {
			t.Errorf("--mail-user=%q: mail goes to %q, want %q", given, m.To, want)
		}
	}
	if m := compose(snap, &job.MailEvent{Event: job.MailEnd, Owner: "anna@ad.example.org"}); m.To[0] != "anna@ad.example.org" {
		t.Errorf("the mail of a qualified user name goes to %q", m.To)
	}
}

func TestCompose_SharesTheVariablesOfTheEpilog(t *testing.T) {
	c := newFakeCore(t)
	c.apply(&state.NodeRegister{Name: "n1", BootID: "b", Journal: "j"})
	submit := func() job.ID {
		request := job.Request{Name: "sim", Comment: "note", Partitions: []string{"main"}, Mail: job.Mail{Types: job.MailEnd}}
		request.Batch.WorkDir, request.Batch.Stdout = "/data/run", "/data/run/log"
		return c.apply(&state.Submit{Jobs: []state.NewJob{{Owner: job.Owner{UID: 1000, User: "anna"}, Request: request}}})[0].Jobs[0]
	}
	ran, waited := submit(), submit()
	n := c.Snapshot().NodeByName("n1").ID
	c.apply(&state.Start{Job: ran, Task: job.NoTask, Limit: 10, Alloc: job.Allocation{Partition: "main", CPUs: 1, BatchNode: n,
		Nodes: []job.Share{{Node: n, Name: "n1", CPUs: 1, Cores: bitset.Of(0)}}}})
	c.apply(&state.Terminate{Targets: []state.Target{{Job: ran}, {Job: waited}}, FinalState: job.Cancelled})
	const ofRequest = "SLURM_JOB_WORK_DIR=/data/run SLURM_JOB_STDOUT=/data/run/log SLURM_JOB_COMMENT=note SLURM_JOB_PARTITION=main "
	for name, tt := range map[string]struct {
		id           job.ID
		attempt      uint32
		want, absent string
	}{
		"job that ran":    {ran, 0, ofRequest + "SLURM_JOB_NODELIST=n1 SLURM_JOB_EXIT_CODE2=", "SLURM_SCRIPT_CONTEXT="},
		"job that waited": {waited, 0, ofRequest + "SLURM_JOB_END_TIME=", "SLURM_JOB_NODELIST="},
		"another attempt": {ran, 1, ofRequest, "SLURM_JOB_NODELIST= SLURM_JOB_EXIT_CODE2="},
		"purged job":      {99, 0, "SLURM_JOBID=99 SLURM_JOB_UID=1000", "SLURM_JOB_WORK_DIR="},
	} {
		env := strings.Join(compose(c.Snapshot(), &job.MailEvent{Event: job.MailEnd, Job: tt.id, Attempt: tt.attempt, UID: 1000, Owner: "anna"}).Env, "\n")
		for _, variable := range strings.Fields(tt.want + " " + tt.absent) {
			if want := strings.Contains(tt.want, variable); strings.Contains(env, variable) != want {
				t.Errorf("%s: having %s should be %t in\n%s", name, variable, want, env)
			}
		}
	}
}

// The program gets the subject and address as arguments and Slurm's variables in its environment.
// Its output is included in errors, and cancellation kills it and its children.
func TestRunProgram(t *testing.T) {
	dir := t.TempDir()
	script := filepath.Join(dir, "mail")
	write := func(body string) {
		if err := os.WriteFile(script, []byte("#!/bin/sh\n"+body), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	e := &job.MailEvent{Event: job.MailFail, Job: 4, Task: job.NoTask, Name: "a b", Owner: "anna", Recipient: "bert", State: job.Failed, MinStatus: 512, MaxStatus: 512, HasSeconds: true, Seconds: 9}
	m := compose(newFakeCore(t).Snapshot(), e)
	m.Program = script
	write("{ for a in \"$@\"; do echo \"[$a]\"; done; env | grep -e SLURM -e LANG | LC_ALL=C sort; cat; } >" + dir + "/out\n")
	if err := runProgram(context.Background(), m); err != nil {
		t.Fatal(err)
	}
	got, _ := os.ReadFile(dir + "/out")
	want := "[-s]\n[Slurm Job_id=4 Name=a b Failed, Run time 00:00:09, FAILED, ExitCode 2]\n[bert]\nLANG=C.UTF-8\nSLURM_CLUSTER_NAME=c\nSLURM_JOBID=4\nSLURM_JOB_EXIT_CODE_MAX=2\nSLURM_JOB_ID=4\n" +
		"SLURM_JOB_MAIL_TYPE=Failed\nSLURM_JOB_NAME=a b\nSLURM_JOB_RUN_TIME=00:00:09\nSLURM_JOB_STATE=FAILED\nSLURM_JOB_UID=0\nSLURM_JOB_USER=anna\n"
	if string(got) != want {
		t.Errorf("the program received\n%s\nwant\n%s", got, want)
	}
	write("echo no such user >&2; exit 67\n")
	if err := runProgram(context.Background(), m); err == nil || !strings.Contains(err.Error(), "no such user") || !strings.Contains(err.Error(), "67") {
		t.Errorf("failing program: got %v, want its output and exit code", err)
	}
	write("sleep 1000 & echo $! >" + dir + "/child.new; mv " + dir + "/child.new " + dir + "/child; wait\n")
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		for {
			if _, err := os.Stat(dir + "/child"); err == nil {
				cancel()
				return
			}
		}
	}()
	if err := runProgram(ctx, m); !errors.Is(err, context.Canceled) {
		t.Errorf("hanging program: got %v, want context.Canceled", err)
	}
	m.To = []string{"-oops"}
	if err := runProgram(context.Background(), m); err == nil {
		t.Error("an address that looks like an option was passed to the program")
	}
}

func TestRunProgram_PassesNoCommandInTheBody(t *testing.T) {
	script := filepath.Join(t.TempDir(), "mail")
	if err := executable.Write(script, []byte("#!/bin/sh\ncat >\"$0.body\"\n")); err != nil {
		t.Fatal(err)
	}
	long := strings.Repeat("x", maxLineBytes)
	m := &Message{Program: script, To: []string{"anna"}, Env: []string{"PATH=/usr/bin:/bin"}, Body: "~! id\nsee ~/out\n~r /etc/passwd\n\n.\na\r~\x00\xff\n" + long + "~."}
	if err := runProgram(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	want := " ~! id\nsee ~/out\n ~r /etc/passwd\n\n .\na ~ \ufffd\n" + long + "\n ~.\n"
	if got, err := os.ReadFile(script + ".body"); err != nil || string(got) != want {
		t.Errorf("the program received %q (%v), want %q", got, err, want)
	}
}

func TestRunProgram_RefusedRecipientDoesNotStopTheOthers(t *testing.T) {
	script := filepath.Join(t.TempDir(), "mail")
	// Like s-nail, it refuses a list in one argument.
	if err := executable.Write(script, []byte("#!/bin/sh\ncase $3 in *,*|gone) exit 4;; esac\necho \"$# $3\" >>\"$0.out\"\n")); err != nil {
		t.Fatal(err)
	}
	m := compose(newFakeCore(t).Snapshot(), &job.MailEvent{Event: job.MailEnd, Recipient: "anna,gone,zoe"})
	m.Program = script
	err := runProgram(t.Context(), m)
	if got, _ := os.ReadFile(script + ".out"); string(got) != "3 anna\n3 zoe\n" || err == nil || !strings.Contains(err.Error(), "gone") {
		t.Errorf("the program recorded %q, and the error is %v", got, err)
	}
}
