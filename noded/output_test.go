package noded

import (
	"errors"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"muster/api/pb"
	"muster/job"
)

// stallingFS is a file system on which close(2) blocks while the mutex is held, as if its server
// were unreachable.
type stallingFS struct {
	fuse.RawFileSystem
	sync.Mutex
}

func (s *stallingFS) Flush(<-chan struct{}, *fuse.FlushIn) fuse.Status {
	s.Lock()
	defer s.Unlock()
	return fuse.OK
}

// mountStalling mounts a stallingFS that mirrors source.
func mountStalling(t *testing.T, source string) (dir string, server *stallingFS) {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("needs root: it mounts a file system")
	}
	dir = source + ".mount"
	root, err := fs.NewLoopbackRoot(source)
	if err := errors.Join(err, os.Mkdir(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	server = &stallingFS{RawFileSystem: fs.NewNodeFS(root, &fs.Options{})}
	mount, err := fuse.NewServer(server, dir, &fuse.MountOptions{AllowOther: true, DirectMountStrict: true})
	if err != nil {
		t.Skipf("needs FUSE: %v", err)
	}
	go mount.Serve()
	t.Cleanup(func() { syscall.Unmount(dir, syscall.MNT_FORCE|syscall.MNT_DETACH) })
	return dir, server
}

func cancellation(id uint32) *pb.ToNode {
	return &pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: id}, Termination: &pb.Termination{State: uint32(job.Cancelled)}}}}}
}

func TestOutput_LateStallBlocksOnlyItsJob(t *testing.T) {
	// Not parallel: a hung mount could block the other tests.
	s := newTestNode(t)
	dir, server := mountStalling(t, s.work)
	s.launch(1, "echo up; exec sleep 300", stdout(filepath.Join(dir, "o1")))
	s.waitForOutput("o1", "up")
	s.launch(2, "true", stdout("o2")) // once it ends, the first launch has completed
	s.waitReleased(2)
	func() {
		server.Lock()
		defer server.Unlock()
		s.launch(3, "true", stdout("o3"))
		s.waitReleased(3)
	}()
	s.send(cancellation(1))
	s.waitReleased(1)
}

func TestOutput_MessagesFollowRename(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "mv o moved; echo up; sleep 300", stdout("o"))
	s.waitForOutput("moved", "up")
	s.send(cancellation(1))
	s.waitReleased(1)
	s.waitForOutput("moved", "CANCELLED AT")
}

// A daemon started with nohup ignores SIGHUP; its jobs must not.
func TestLaunch_ResetsIgnoredSignals(t *testing.T) {
	// Not parallel: it changes the signal handling of the process.
	signal.Ignore(syscall.SIGHUP)
	defer signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP) // signal.Reset would leave it ignored in children
	s := newTestNode(t)
	s.launch(1, "kill -HUP $$", stdout("o"))
	if r := s.waitReleased(1); r.ExitSignal != uint32(syscall.SIGHUP) {
		t.Errorf("reported %v", r)
	}
}
