package noded

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/internal/nss"
	"muster/job"
	"muster/test/framework/executable"
	"muster/test/framework/nsstest"
)

// directory is a name service whose users have their home in the node's work directory.
type directory struct {
	nsstest.Directory
	home    string
	skipped atomic.Int64 // how far the clock of the node's cache is ahead
}

func (d *directory) expireCache() { d.skipped.Add(int64(nss.MembershipTTL)) }

func (d *directory) UserByID(ctx context.Context, uid uint32) (nss.User, error) {
	u, err := d.Directory.UserByID(ctx, uid)
	u.Home = d.home
	u.Shell = "/bin/bash"
	return u, err
}

// newSiteNode returns a node that does not know the user of its jobs yet.
func newSiteNode(t *testing.T, change ...func(*Config)) (*testNode, *directory) {
	d := new(directory)
	names := nss.NewResolver(d, func() time.Time { return time.Now().Add(time.Duration(d.skipped.Load())) })
	t.Cleanup(names.Close)
	s := newTestNode(t, append(change, func(c *Config) {
		c.Names = names
		// The user runs the shepherd's helpers, and cannot reach the test binary through the link.
		program, err := os.ReadFile(c.Shepherd)
		if err := errors.Join(err, os.Remove(c.Shepherd), executable.Write(c.Shepherd, program)); err != nil {
			t.Fatal(err)
		}
		d.home = filepath.Join(filepath.Dir(c.DataDir), "work")
	})...)
	return s, d
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
}

func (s *testNode) waitUntilReady() {
	s.t.Helper()
	s.waitFor("a registration without a problem", func() bool { return s.hello != nil && s.hello.Problem == "" })
}

func TestReadiness_NodeWaitsForItsMounts(t *testing.T) {
	t.Parallel()
	const root = "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n"
	s := newTestNode(t, func(c *Config) {
		writeFile(t, filepath.Join(c.HostRoot, "etc/fstab"), "server:/home /nethome nfs defaults\n")
		writeFile(t, filepath.Join(c.HostRoot, "proc/self/mountinfo"), root)
	})
	s.waitFor("the first registration", func() bool { return s.hello != nil })
	s.mu.Lock()
	first := s.hello
	s.mu.Unlock()
	if !strings.Contains(first.Problem, "/nethome") || !first.Starting {
		t.Errorf("registered with the problem %q, starting: %t", first.Problem, first.Starting)
	}
	s.launch(1, "true")
	if r := s.waitReleased(1); !r.Rejected || !strings.Contains(r.Detail, "/nethome") {
		t.Errorf("got %v, want a rejection", r)
	}
	writeFile(t, filepath.Join(s.cfg.HostRoot, "proc/self/mountinfo"), root+"2 1 0:40 / /nethome rw - autofs a rw\n")
	s.waitUntilReady()
	s.launch(2, "true")
	if r := s.waitReleased(2); !r.Ended || r.ExitCode != 0 {
		t.Errorf("got %v, want success", r)
	}
}

func TestReadiness_NodeWaitsForScratch(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.waitUntilReady()
	base := filepath.Join(filepath.Dir(s.cfg.DataDir), "scratch")
	writeFile(t, base, "not a directory")
	s.send(&pb.ToNode{Config: newConfig(100, settings.Node{ScratchDir: base})})
	s.waitForProblem("scratch")
	if err := errors.Join(os.Remove(base), os.MkdirAll(base, 0o755)); err != nil {
		t.Fatal(err)
	}
	s.waitUntilReady()
}

func TestReadiness_NodeWaitsForItsProlog(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.waitUntilReady()
	prolog := filepath.Join(t.TempDir(), "prolog")
	programs := settings.JobPrograms{Prolog: []string{prolog}, Timeout: 20}
	s.send(&pb.ToNode{Config: newConfig(100, settings.Node{Programs: settings.Programs{JobPrograms: programs}})})
	s.waitForProblem("no such program")
	s.launch(1, "true")
	if r := s.waitReleased(1); !r.Rejected || !strings.Contains(r.Detail, prolog) {
		t.Errorf("got %v, want a rejection", r)
	}
	writeFile(t, prolog, "#!/bin/sh\n")
	s.waitForProblem("is not executable")
	if err := os.Chmod(prolog, 0o755); err != nil {
		t.Fatal(err)
	}
	s.waitUntilReady()
}

func TestLaunch_RejectsAUIDThatIsAnotherUsersHere(t *testing.T) {
	t.Parallel()
	s, d := newSiteNode(t)
	d.SetUser(s.uid, "dave")
	s.launch(1, "true")
	if r := s.waitReleased(1); !r.Rejected || !strings.Contains(r.Detail, "which has dave for UID") {
		t.Errorf("got %v, want a rejection", r)
	}
}

func TestLaunch_FailedLookupRejectsOnlyThatJob(t *testing.T) {
	t.Parallel()
	s, d := newSiteNode(t)
	for i, failure := range []error{nss.ErrUnknown, nss.ErrUnavailable, nss.ErrUnknown, nss.ErrUnavailable} {
		d.Fail(failure)
		d.expireCache()
		s.launch(uint32(1+i), "true")
		if r := s.waitReleased(uint32(1 + i)); !r.Rejected || !strings.Contains(r.Detail, failure.Error()) {
			t.Errorf("got %v, want a rejection", r)
		}
	}
	d.Fail(nil)
	d.expireCache()
	d.SetUser(s.uid, s.user)
	s.launch(9, "true")
	if r := s.waitReleased(9); !r.Ended || r.ExitCode != 0 {
		t.Errorf("got %v, want success", r)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.hello.Problem != "" {
		t.Errorf("one user has taken the node out: %s", s.hello.Problem)
	}
}

func TestLaunch_GivesTheCurrentGroups(t *testing.T) {
	t.Parallel()
	needRoot(t)
	s, d := newSiteNode(t)
	var groups []nss.Group
	for i := range uint32(200) {
		groups = append(groups, nss.Group{GID: 80000 + i})
	}
	afterNewgrp := func(l *pb.Launch, _ *job.Request) { l.Gid = 80000 }
	d.SetUser(s.uid, s.user, groups...)
	s.launch(1, "id -G", stdout("member"), afterNewgrp)
	s.waitReleased(1)
	if got := strings.Fields(s.output("member")); len(got) != 201 || got[0] != "80000" {
		t.Errorf("got the groups %v, want 80000 and 200 more", got)
	}
	d.SetUser(s.uid, s.user)
	d.expireCache()
	s.launch(2, `echo "groups: $(id -G)."; until grep -q 'not a member' removed; do sleep 0.05; done`, stdout("removed"), afterNewgrp)
	s.waitReleased(2)
	if got := s.output("removed"); !strings.Contains(got, "groups: 65534.") {
		t.Errorf("after the removal: %q", got)
	}
}

func TestLaunch_MissingDirectoryIsInconclusive(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	mountPoint := filepath.Join(s.work, "unmounted")
	if err := os.Mkdir(mountPoint, 0o555); err != nil {
		t.Fatal(err)
	}
	for i, c := range []struct {
		dir, output  string
		inconclusive bool
	}{{"/dev/no-such-home", "out", true}, {mountPoint, "out", true}, {s.work, "unmounted/out", false}} {
		s.launch(uint32(1+i), "true", stdout(c.output), func(_ *pb.Launch, r *job.Request) { r.Batch.WorkDir = c.dir })
		if r := s.waitReleased(uint32(1 + i)); r.Inconclusive != c.inconclusive || r.ExitSignal != 53 || r.NodeFault {
			t.Errorf("in %s: got %v", c.dir, r)
		}
	}
}

func withLoginEnv(l *pb.Launch, r *job.Request) {
	r.Batch.GetUserEnv = true
	l.Script.EnvironmentData = []byte("GIVEN=job")
}

func TestLoginEnv_ComesFromTheUsersShell(t *testing.T) {
	t.Parallel()
	s, d := newSiteNode(t)
	d.SetUser(s.uid, s.user)
	writeFile(t, filepath.Join(d.home, ".bash_profile"), `
		echo a greeting; sleep 600 &
		module() { echo "loaded $1"; }; export -f module
		export GIVEN=login DISPLAY=:0 SLURM_JOB_ID=99 TEXT='two
lines' OWNER=$(id -u)`)
	s.launch(1, "#!/bin/bash\n"+`module x; echo "$GIVEN $USER [$DISPLAY] $SLURM_JOB_ID $TEXT $OWNER"`, stdout("o"), withLoginEnv)
	if r := s.waitReleased(1); !r.Ended {
		t.Fatalf("got %v", r)
	}
	if got, want := s.output("o"), "loaded x\njob "+s.user+" [] 1 two\nlines "+strconv.Itoa(int(s.uid))+"\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLoginEnv_FailureIsTheJobs(t *testing.T) {
	t.Parallel()
	s, d := newSiteNode(t)
	d.SetUser(s.uid, s.user)
	for i, profile := range []string{"exit 0", "yes"} {
		writeFile(t, filepath.Join(d.home, ".bash_profile"), profile)
		s.launch(uint32(1+i), "true", withLoginEnv)
		if r := s.waitReleased(uint32(1 + i)); !r.Failed || r.NodeFault || !strings.Contains(r.Detail, "the login shell /bin/bash") {
			t.Errorf("%s: got %v", profile, r)
		}
	}
}

func TestLoginEnv_HangEndsWithTheJob(t *testing.T) {
	t.Parallel()
	s, d := newSiteNode(t)
	d.SetUser(s.uid, s.user)
	writeFile(t, filepath.Join(d.home, ".bash_profile"), "echo started >o; exec sleep 600")
	s.launch(1, "true", withLoginEnv)
	s.waitForOutput("o", "started")
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}, Termination: &pb.Termination{State: uint32(job.Cancelled)}}}}})
	s.waitFor("the end of the job", func() bool { return len(s.reports) > 0 })
	s.waitReleased(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.reports[0]; r.ExitSignal != uint32(unix.SIGTERM) || !strings.Contains(r.Detail, "login scripts") {
		t.Errorf("got %v, want SIGTERM and the cause", r)
	}
}
