package noded

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/internal/nss"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/container"
	"muster/noded/data/transfer"
	"muster/noded/shepherd"
	"muster/noded/shepherd/launcher"
)

// TestMain lets the test binary act as the shepherd when it is executed under that name.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == shepherd.LoginEnvCommand {
		os.Exit(shepherd.LoginEnvMain(os.Args[2:]))
	}
	if filepath.Base(os.Args[0]) == "muster-shepherd" {
		if len(os.Args) > 1 && os.Args[1] == shepherd.AsUserCommand {
			os.Exit(shepherd.AsUserMain(os.Args[2:]))
		}
		if err := launcher.Main(os.Args[1:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		if len(os.Args) > 1 && os.Args[1] == shepherd.ProbeCommand {
			syscall.Exit(0) // probes run one at a time, and the race detector delays a normal exit by a second
		}
		return
	}
	if len(os.Args) == 2 && os.Args[1] == transfer.Command {
		if err := transfer.Main(context.Background(), os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	if filepath.Base(os.Args[0]) == container.Program { // it would otherwise run the tests until noded kills it
		fmt.Fprintln(os.Stderr, "the test program does not implement", os.Args)
		os.Exit(1)
	}
	if len(os.Args) == 2 && os.Args[1] == countHugePagesArg {
		fmt.Println(countHugePages())
		return
	}
	os.Exit(m.Run())
}

// fakeLeader is a controller that sends whatever the test tells it to and records the node's
// messages. It acknowledges reports if ack is set.
type fakeLeader struct {
	pb.UnimplementedControllerServer
	t    testing.TB
	addr string

	mu             sync.Mutex
	cond           *sync.Cond
	stream         pb.Controller_SyncServer
	hello          *pb.Hello
	hellos         int
	reports        []*pb.Report
	health         []byte        // most recent health report
	healthAtReport []byte        // health report that preceded the most recent job report
	heartbeat      *pb.Heartbeat // most recent heartbeat
	signals        map[uint64]string
	results        []*pb.NodeCommandResult
	blobs          map[[16]byte][]byte
	blobRequests   int // number of Blob calls
	ack            bool
	full           *pb.DesiredState     // sent on each new stream
	launched       []*pb.DesiredAttempt // since the daemon started; it may register again at any time, and keeps these
	index          uint64
}

func newFakeLeader(t testing.TB) *fakeLeader {
	l := &fakeLeader{t: t, ack: true, full: &pb.DesiredState{Full: true}, blobs: map[[16]byte][]byte{}, signals: map[uint64]string{}}
	l.cond = sync.NewCond(&l.mu)
	s := grpc.NewServer()
	pb.RegisterControllerServer(s, l)
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.addr = lis.Addr().String()
	go s.Serve(lis)
	t.Cleanup(s.Stop)
	return l
}

// newConfig returns a configuration with the settings s, and short timers unless s has some.
func newConfig(serial uint64, s settings.Node) *pb.NodeConfig {
	if s.Timers == (settings.Timers{}) {
		s.Timers = settings.Timers{HeartbeatInterval: 200, KillWait: 1, SampleInterval: 30}
	}
	return &pb.NodeConfig{Serial: serial, Settings: wire.Encode(nil, &s)}
}

func (l *fakeLeader) Sync(s pb.Controller_SyncServer) error {
	for {
		m, err := s.Recv()
		if err != nil {
			return nil
		}
		l.mu.Lock()
		switch {
		case m.Hello.GetAnnouncesAbsence():
			s.Send(&pb.ToNode{Absence: &pb.Absence{}})
		case m.Hello != nil:
			l.stream = s
			l.hello = m.Hello
			l.hellos++
			l.health = m.Hello.Health
			full := proto.CloneOf(l.full)
			if full != nil {
				for _, a := range l.launched {
					if !slices.ContainsFunc(full.Attempts, func(other *pb.DesiredAttempt) bool { return proto.Equal(other.Attempt, a.Attempt) }) {
						full.Attempts = append(full.Attempts, a)
					}
				}
			}
			l.sendLocked(&pb.ToNode{Config: newConfig(0, settings.Node{}), Desired: full})
		case m.Report != nil:
			l.reports = append(l.reports, m.Report)
			l.healthAtReport = l.health
			if l.ack {
				l.sendLocked(&pb.ToNode{ReportAcks: []uint64{m.Report.Number}})
			}
		case m.Health != nil:
			l.health = m.Health
		case m.Heartbeat != nil:
			l.heartbeat = m.Heartbeat
			l.sendLocked(new(pb.ToNode)) // keeps the stream, and renews nothing
		case m.CommandResult != nil:
			l.results = append(l.results, m.CommandResult)
		case m.SignalResult != nil:
			l.signals[m.SignalResult.Id] = m.SignalResult.Error
		}
		l.cond.Broadcast()
		l.mu.Unlock()
	}
}

func (l *fakeLeader) Blob(r *pb.BlobRequest, s pb.Controller_BlobServer) error {
	l.mu.Lock()
	d, ok := l.blobs[[16]byte(r.Hash)]
	l.blobRequests++
	l.cond.Broadcast()
	l.mu.Unlock()
	if !ok {
		return fmt.Errorf("no blob %x", r.Hash)
	}
	for len(d) > 0 {
		n := min(len(d), 7)
		if err := s.Send(&pb.BlobChunk{Data: d[:n]}); err != nil {
			return err
		}
		d = d[n:]
	}
	return nil
}

// sendLocked sends a message to the node. The caller must hold l.mu.
func (l *fakeLeader) sendLocked(m *pb.ToNode) {
	m.Term = max(m.Term, 1)
	m.LeaderTimeMs = time.Now().UnixMilli()
	if m.Desired != nil {
		l.index++
		m.Index = l.index
	}
	if err := l.stream.Send(m); err != nil {
		l.t.Logf("send to the node: %v", err)
	}
}

func (l *fakeLeader) send(m *pb.ToNode) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, launch := range m.GetDesired().GetLaunch() {
		l.launched = append(l.launched, &pb.DesiredAttempt{Attempt: launch.Attempt, EndMs: launch.EndMs, AwaitsInput: true})
	}
	l.sendLocked(m)
}

// waitFor blocks until ok, which is called with l.mu held, returns true.
func (l *fakeLeader) waitFor(what string, ok func() bool) {
	l.t.Helper()
	late := time.AfterFunc(30*time.Second, func() {
		l.mu.Lock()
		l.cond.Broadcast()
		l.mu.Unlock()
	})
	defer late.Stop()
	end := time.Now().Add(30 * time.Second)
	l.mu.Lock()
	defer l.mu.Unlock()
	for !ok() {
		if time.Now().After(end) {
			l.t.Fatalf("timed out after 30s waiting for %s; reports: %v", what, l.reports)
		}
		l.cond.Wait()
	}
}

// waitReleased waits until a job is released and returns the report of its end, which may precede
// the release report.
func (l *fakeLeader) waitReleased(id uint32) *pb.Report {
	l.t.Helper()
	var out *pb.Report
	l.waitFor(fmt.Sprintf("end of job %d", id), func() bool {
		var ended *pb.Report
		for _, r := range l.reports {
			if r.Attempt.Job != id {
				continue
			}
			if r.Ended || r.Failed {
				ended = r
			}
			if r.Released {
				out = ended
				if out == nil {
					out = r
				}
				return true
			}
		}
		return false
	})
	return out
}

// testNode is a node under test, with its fake leader and a directory for job output.
type testNode struct {
	*fakeLeader
	cfg  Config
	node *Node  // the running daemon
	work string // working directory of the jobs
	uid  uint32
	user string
	gid  uint32
	stop func() // stops the daemon but not its jobs
}

func newTestNode(t testing.TB, change ...func(*Config)) *testNode {
	t.Helper()
	dir, err := os.MkdirTemp("", "noded-test-")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	s := &testNode{fakeLeader: newFakeLeader(t), work: filepath.Join(dir, "work"), uid: uint32(os.Getuid()), gid: uint32(os.Getgid())}
	if os.Getuid() == 0 {
		// Run jobs as the user nobody.
		s.uid = 65534
		s.gid = 65534
	}
	account, err := nss.System{}.UserByID(t.Context(), s.uid)
	if err != nil {
		t.Fatal(err)
	}
	s.user = account.Name
	prog := filepath.Join(dir, "muster-shepherd")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(self, prog); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(s.work, 0o777); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(s.work, 0o777); err != nil {
		t.Fatal(err)
	}
	s.cfg = Config{
		Name: "n1", DataDir: filepath.Join(dir, "data"), Controllers: []string{s.addr}, Shepherd: prog,
		Socket: filepath.Join(dir, "agent.sock"), Dial: dialInsecure, BootID: "boot-1",
		HostRoot: filepath.Join(dir, "host"), // the faults of the real machine are not the node's
		Log:      slog.New(slog.NewTextHandler(testLog{t}, &slog.HandlerOptions{Level: slog.LevelWarn})),
	}
	s.cfg.Names = nss.NewResolver(nss.System{}, time.Now)
	t.Cleanup(s.cfg.Names.Close)
	for _, f := range change {
		f(&s.cfg)
	}
	s.start()
	t.Cleanup(func() {
		s.stop()
		s.killShepherd()
		removeCgroups(s.cfg.DataDir)
		killProcessesIn(s.work)
		os.RemoveAll(dir)
	})
	return s
}

type testLog struct{ t testing.TB }

func (l testLog) Write(b []byte) (int, error) {
	l.t.Logf("%s", b)
	return len(b), nil
}

func dialInsecure(addr string) (pb.ControllerClient, io.Closer, error) {
	c, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, nil, err
	}
	return pb.NewControllerClient(c), c, nil
}

// opening serializes the starts of daemons, each of which moves this process on a host with cgroup v2.
var opening sync.Mutex

// start starts the daemon and waits for its hello.
func (s *testNode) start() {
	s.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	s.mu.Lock()
	before := s.hellos
	s.launched = nil
	s.mu.Unlock()
	opening.Lock()
	n, err := open(s.cfg)
	opening.Unlock()
	if err != nil {
		s.t.Fatal(err)
	}
	s.node = n
	go func() { done <- n.run(ctx) }()
	s.stop = func() {
		cancel()
		if err := <-done; err != nil {
			s.t.Errorf("node daemon: %v", err)
		}
		s.stop = func() {}
	}
	s.waitFor("hello", func() bool { return s.hellos > before })
}

func (s *testNode) shepherdPID() int {
	b, err := os.ReadFile(filepath.Join(s.cfg.DataDir, "shepherd.pid"))
	if err != nil {
		s.t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil {
		s.t.Fatal(err)
	}
	return pid
}

func (s *testNode) killShepherd() { syscall.Kill(s.shepherdPID(), syscall.SIGKILL) }

// removeCgroups kills any processes left in a node's cgroups and removes the cgroups.
func removeCgroups(dataDir string) {
	b, _ := os.ReadFile(filepath.Join(dataDir, "cgroups"))
	lines := strings.Split(strings.TrimSpace(string(b)), "\n")
	slices.Reverse(lines) // v2 is listed last and supports cgroup.kill
	for _, line := range lines {
		kind, dir, ok := strings.Cut(line, " ")
		if !ok || kind == "daemon" { // this process is in the daemon cgroup
			continue
		}
		os.WriteFile(filepath.Join(dir, "cgroup.kill"), []byte("1"), 0o600)
		tasks, _ := filepath.Glob(filepath.Join(dir, "job_*", "step_*", "task_*"))
		steps, _ := filepath.Glob(filepath.Join(dir, "job_*", "step_*"))
		jobs, _ := filepath.Glob(filepath.Join(dir, "job_*"))
		for _, group := range slices.Concat(tasks, steps, jobs, []string{dir}) {
			for end := time.Now().Add(5 * time.Second); syscall.Rmdir(group) == syscall.EBUSY && time.Now().Before(end); {
				time.Sleep(2 * time.Millisecond) // a killed process takes a moment to exit
			}
		}
	}
}

// killProcessesIn kills the processes whose working directory is dir. Without cgroups, nothing else ends the jobs that a
// test leaves running.
func killProcessesIn(dir string) {
	links, _ := filepath.Glob("/proc/[0-9]*/cwd") // the pattern is valid
	for _, link := range links {
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(link)))
		if cwd, _ := os.Readlink(link); err == nil && cwd == dir {
			syscall.Kill(pid, syscall.SIGKILL)
		}
	}
}

// launchOption modifies a launch or its request before it is sent.
type launchOption func(*pb.Launch, *job.Request)

// launch tells the node to run script as job id.
func (s *testNode) launch(id uint32, script string, options ...launchOption) {
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Launch: []*pb.Launch{s.newLaunch(id, script, options...)}}})
}

func (s *testNode) newLaunch(id uint32, script string, options ...launchOption) *pb.Launch {
	body := []byte("#!/bin/sh\n" + script + "\n")
	if strings.HasPrefix(script, "#!") {
		body = []byte(script + "\n")
	}
	sum := sha256.Sum256(body)
	req := &job.Request{Name: "test", Batch: job.Batch{WorkDir: s.work, Umask: 0o022}}
	l := &pb.Launch{
		Attempt: &pb.Attempt{Job: id}, BootId: s.hello.BootId, JournalId: s.hello.JournalId, Batch: true,
		Uid: s.uid, Gid: s.gid, User: s.user, Info: &pb.JobInfo{Name: "test", ArrayTask: job.NoTask},
		Script: &pb.BatchScript{ScriptHash: sum[:16], ScriptData: body, EnvironmentData: []byte("PATH=/usr/bin:/bin\x00MYVAR=x y")},
		Nodes:  []*pb.AllocatedNode{{Name: "n1", Cpus: 1, Tasks: 1}}, Resources: &pb.NodeResources{Cpus: 1, MemoryMb: 200},
		StartMs: time.Now().UnixMilli(),
	}
	for _, f := range options {
		f(l, req)
	}
	l.Info.Request = wire.Encode(nil, req)
	return l
}

// output returns the contents of a file in the jobs' working directory.
func (s *testNode) output(name string) string {
	s.t.Helper()
	b, err := os.ReadFile(filepath.Join(s.work, name))
	if err != nil {
		s.t.Fatal(err)
	}
	return string(b)
}

// waitUntilActive waits until the node knows that job id has started. The job's script can write
// output before that.
func (s *testNode) waitUntilActive(id uint32) {
	s.t.Helper()
	s.eventually(fmt.Sprintf("job %d to become active", id), func() (active bool) {
		s.onLoop(func() {
			a, ok := s.node.attempts.Find(&pb.Attempt{Job: id})
			active = ok && a.Status.Phase.IsActive()
		})
		return active
	})
}

// waitForOutput waits until the named file in the working directory contains text.
func (s *testNode) waitForOutput(name, text string) {
	s.t.Helper()
	for end := time.Now().Add(30 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		b, _ := os.ReadFile(filepath.Join(s.work, name))
		if strings.Contains(string(b), text) {
			return
		}
		if time.Now().After(end) {
			s.t.Fatalf("timed out waiting for %s to contain %q; got %q", name, text, b)
		}
	}
}

func stdout(name string) launchOption {
	return func(_ *pb.Launch, r *job.Request) { r.Batch.Stdout = name }
}
