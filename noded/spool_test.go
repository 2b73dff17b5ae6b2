package noded

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
)

// must fails the test if any of the errors is not nil.
func (s *testNode) must(errs ...error) {
	s.t.Helper()
	if err := errors.Join(errs...); err != nil {
		s.t.Fatal(err)
	}
}

// launchIdle starts a job that waits for the file "go" in the working directory, and returns the
// expansion of word in its script.
func (s *testNode) launchIdle(id uint32, word string, options ...launchOption) string {
	s.t.Helper()
	s.launch(id, `echo "`+word+`"; while [ ! -e go ]; do sleep 0.02; done`, append(options, stdout("idle"))...)
	s.waitForOutput("idle", "\n")
	s.waitUntilActive(id)
	return strings.TrimSpace(s.output("idle"))
}

// endIdle ends the job that launchIdle started.
func (s *testNode) endIdle(id uint32) {
	s.t.Helper()
	s.must(os.WriteFile(filepath.Join(s.work, "go"), nil, 0o644))
	s.waitReleased(id)
}

// recreateAsUser removes dir, as a cleanup would, and puts a directory of the jobs' user in its place.
func (s *testNode) recreateAsUser(dir string) {
	s.t.Helper()
	s.must(os.RemoveAll(dir), os.Mkdir(dir, 0o755), os.Chown(dir, int(s.uid), int(s.gid)))
}

// runTrue runs a step in a job and returns the reason for its failure, or "". The node needs acceptGrants.
func (s *testNode) runTrue(t *testing.T, id job.ID) string {
	t.Helper()
	grant := &api.Grant{Job: id, UID: s.uid, Expires: job.NewTime(time.Now().Add(time.Minute)), Tasks: 1, Nodes: []api.GrantNode{{Name: "n1", Tasks: []uint32{0}}}}
	start := &api.StepStart{Programs: []api.Program{{Args: []string{"/bin/true"}}}, Dir: "/"}
	start.Grant = wire.Encode(nil, grant)
	return runStep(t, stepClient(t, s.node.attempts.Steps.Handler(t.Context())), &pb.StepStreamRequest{Start: wire.Encode(nil, start)})
}

func acceptGrants(c *Config) { c.Verify = func(_, _, _ []byte) error { return nil } }

func withNotifySocket(l *pb.Launch, _ *job.Request) {
	l.Progress = &pb.ProgressWatch{HasSocket: true, Sign: uint32(job.ProgressNotify)}
}

// newVictim returns a file that only the daemon's user can write, and a function that checks that it is
// unchanged.
func newVictim(t *testing.T) (name string, check func()) {
	name = filepath.Join(t.TempDir(), "victim")
	if err := os.WriteFile(name, []byte("intact"), 0o600); err != nil {
		t.Fatal(err)
	}
	return name, func() {
		t.Helper()
		if text, err := os.ReadFile(name); err != nil || string(text) != "intact" {
			t.Errorf("the target of the user's link contains %q (%v)", text, err)
		}
	}
}

func TestSpool_NotUsedOnceUserOwnsIt(t *testing.T) {
	t.Parallel()
	needRoot(t)
	s := newTestNode(t)
	spool := filepath.Dir(filepath.Dir(s.launchIdle(1, "$0")))
	defer os.RemoveAll(spool)
	s.recreateAsUser(spool)
	s.launch(2, "true")
	if r := s.waitReleased(2); !r.NodeFault {
		t.Errorf("reported %v, want a node fault", r)
	}
	s.waitForProblem(spool)
	s.must(os.RemoveAll(spool))
	s.waitForRecovery()
}

func TestSpool_SurvivesCleanupOfSharedMemory(t *testing.T) {
	t.Parallel()
	s := newTestNode(t, acceptGrants)
	script := s.launchIdle(1, "$0")
	if !strings.HasPrefix(script, s.cfg.DataDir+"/") {
		t.Errorf("the script %s is outside the data directory", script)
	}
	own, _ := filepath.Glob("/dev/shm/*" + s.hello.JournalId + "*") // other programs' files must stay
	for _, name := range own {
		s.must(os.RemoveAll(name))
	}
	if reason := s.runTrue(t, 1); reason != "" {
		t.Errorf("step failed: %s", reason)
	}
}

func TestSpool_EmptiedAfterBootOnly(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	left := filepath.Join(s.node.spool.Path, "left")
	s.must(os.WriteFile(left, nil, 0o600))
	for _, boot := range []string{"boot-1", "boot-2"} {
		s.stop()
		s.cfg.BootID = boot
		s.start()
		if _, err := os.Stat(left); (err == nil) != (boot == "boot-1") {
			t.Errorf("after a start in %s: %v", boot, err)
		}
	}
}

func TestJobDir_UserCannotChangeIt(t *testing.T) {
	t.Parallel()
	needRoot(t)
	s := newTestNode(t)
	s.launch(1, `cd "$(dirname "$0")"; exec 2>/dev/null; stat -c '%a %u' "$0"
		for try in 'touch f' 'mkdir d' 'ln -s / l' "mv $0 m" "rm -f $0" 'chmod 777 .' 'ls ..' 'ls ../..'; do $try && echo "$try"; done; true`, stdout("o"))
	s.waitReleased(1)
	if got := s.output("o"); got != "500 65534\n" {
		t.Errorf("got %q, want the script's mode and owner, and no command that succeeded", got)
	}
}

func TestDataDir_UnreadableByOthers(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launchIdle(1, "$0")
	s.must(filepath.WalkDir(s.cfg.DataDir, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.Type() == fs.ModeSymlink {
			return err
		}
		if d.Name() == "gpu-jobs" { // published for dcgm-exporter
			return fs.SkipDir
		}
		if info, err := d.Info(); err == nil && info.Mode()&0o066 != 0 {
			t.Errorf("%s has mode %v", name, info.Mode())
		}
		return nil
	}))
}

func TestDataDir_RefusedBelowWritableDirectory(t *testing.T) {
	t.Parallel()
	parent := t.TempDir()
	if err := os.Chmod(parent, 0o777); err != nil {
		t.Fatal(err)
	}
	_, err := open(Config{Name: "n1", DataDir: filepath.Join(parent, "muster", "data")})
	if err == nil || !strings.Contains(err.Error(), parent+" is writable by other users") {
		t.Errorf("got %v, want an error that names %s", err, parent)
	}
}

func TestDataDir_LongerThanSocketAddress(t *testing.T) {
	t.Parallel()
	s := newTestNode(t, acceptGrants, func(c *Config) { c.DataDir = filepath.Join(c.DataDir, strings.Repeat("d", 120)) })
	conn, err := net.Dial("unixgram", s.launchIdle(1, "$NOTIFY_SOCKET", withNotifySocket))
	s.must(err)
	conn.Close()
	if reason := s.runTrue(t, 1); reason != "" {
		t.Errorf("step failed: %s", reason)
	}
}

func TestNotify_ExtensionFollowsNoLink(t *testing.T) {
	t.Parallel()
	needRoot(t)
	s := newTestNode(t)
	victim, checkVictim := newVictim(t)
	socket := s.launchIdle(1, "$NOTIFY_SOCKET", withNotifySocket)
	defer os.RemoveAll(filepath.Dir(socket))
	conn, err := net.Dial("unixgram", socket)
	s.must(err)
	defer conn.Close()
	// The node saves an extension after it applies it, and before it reads the next message.
	send := func(extension time.Duration, text string) {
		_, err := conn.Write([]byte(text))
		s.must(err)
		s.eventually("the extension", func() (isApplied bool) {
			s.onLoop(func() {
				isApplied = s.node.hangs.Status(&pb.ProgressQuery{Attempt: &pb.Attempt{Job: 1}}).ExtensionMs > extension.Milliseconds()/2
			})
			return isApplied
		})
	}
	send(100*time.Second, "EXTEND_TIMEOUT_USEC=100000000") // connects the relay
	s.eventually("the saved extension", func() bool {
		_, err := os.Stat(socket + ".until")
		return err == nil
	})
	s.recreateAsUser(filepath.Dir(socket))
	s.must(os.Symlink(victim, socket+".until"))
	send(1000*time.Second, "EXTEND_TIMEOUT_USEC=1000000000")
	send(10000*time.Second, "EXTEND_TIMEOUT_USEC=10000000000")
	checkVictim()
}

func TestStageOut_FollowsNoLinkAfterCleanup(t *testing.T) {
	t.Parallel()
	needRoot(t)
	s := newTestNode(t)
	victim, checkVictim := newVictim(t)
	base := scratchBase(t, "")
	dir := filepath.Dir(s.launchIdle(1, "$MUSTER_SCRATCH", withScratch(base), func(l *pb.Launch, _ *job.Request) {
		l.Scratch.Staging = &pb.Staging{Program: []string{"/bin/true"}, TimeoutS: 20, Out: []*pb.Copy{{From: "result", To: "/nowhere"}}}
	}))
	markers, err := os.ReadDir(dir)
	s.must(err)
	s.recreateAsUser(filepath.Dir(dir))
	s.recreateAsUser(dir)
	for _, m := range markers {
		s.must(os.Symlink(victim, filepath.Join(dir, m.Name())))
	}
	s.must(os.Symlink(victim, filepath.Join(dir, "staging.kept")))
	s.endIdle(1)
	checkVictim()
}

// On a node without the batch script, the first step mounts the private directories.
func TestPrivateDirectories_FollowNoLinkAfterCleanup(t *testing.T) {
	t.Parallel()
	needRoot(t)
	s := newTestNode(t, acceptGrants)
	base := scratchBase(t, "")
	victim := t.TempDir()
	s.launch(1, "", withScratch(base, "/var/tmp"), func(l *pb.Launch, _ *job.Request) { l.Batch = false })
	s.waitUntilActive(1)
	s.recreateAsUser(filepath.Join(base, "n1"))
	s.recreateAsUser(filepath.Join(base, "n1", "1.0"))
	s.must(os.Symlink(victim, filepath.Join(base, "n1", "1.0", "_var_tmp")))
	if reason := s.runTrue(t, 1); reason == "" {
		t.Error("the step ran")
	}
	info, err := os.Stat(victim)
	s.must(err)
	if uid := info.Sys().(*syscall.Stat_t).Uid; uid != 0 {
		t.Errorf("the target of the user's link now belongs to uid %d", uid)
	}
}
