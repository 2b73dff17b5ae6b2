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
)

// stallingFS is a file system on which close(2) waits while it is locked, as on one whose server is away.
type stallingFS struct {
	fuse.RawFileSystem
	sync.Mutex
}

func (s *stallingFS) Flush(<-chan struct{}, *fuse.FlushIn) fuse.Status {
	s.Lock()
	defer s.Unlock()
	return fuse.OK
}

// mountStalling shows a directory at a new place.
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
	return &pb.ToNode{Desired: &pb.Desired{Ending: []*pb.Ending{{Attempt: &pb.Attempt{Job: id}, Why: "CANCELLED"}}}}
}

func TestOutputThatHangsLaterHoldsUpItsOwnJobOnly(t *testing.T) {
	s := newSite(t)
	dir, server := mountStalling(t, s.work)
	s.launch(1, "echo up; exec sleep 300", stdout(filepath.Join(dir, "o1")))
	s.appears("o1", "up")
	s.launch(2, "true", stdout("o2")) // by its end the first launch is through
	s.released(2)
	func() {
		server.Lock()
		defer server.Unlock()
		s.launch(3, "true", stdout("o3"))
		s.released(3)
	}()
	s.tell(cancellation(1))
	s.released(1)
}

func TestNotesFollowARenamedOutput(t *testing.T) {
	s := newSite(t)
	s.launch(1, "mv o moved; echo up; sleep 300", stdout("o"))
	s.appears("moved", "up")
	s.tell(cancellation(1))
	s.released(1)
	s.appears("moved", "CANCELLED AT")
}

// A daemon that was started by nohup ignores SIGHUP.
func TestJobsInheritNoIgnoredSignal(t *testing.T) {
	signal.Ignore(syscall.SIGHUP)
	defer signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP) // Reset would leave it ignored in children
	s := newSite(t)
	s.launch(1, "kill -HUP $$", stdout("o"))
	if r := s.released(1); r.ExitSignal != uint32(syscall.SIGHUP) {
		t.Errorf("reported %v", r)
	}
}
