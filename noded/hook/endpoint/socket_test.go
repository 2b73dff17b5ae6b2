package endpoint

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"muster/internal/portowner"
)

func TestDial_ReachesOnlyTheUsersSocket(t *testing.T) {
	t.Chdir(t.TempDir())
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: "socket"})
	if err := errors.Join(err, os.Symlink("socket", "symlink"), os.Link("socket", "link"), os.WriteFile("file", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	dial := func(path string, uid int, want error) {
		t.Helper()
		conn, err := (&dialer{socket: path, uid: uint32(uid), port: &portowner.Dialer{Port: 1}}).Dial(t.Context())
		if err == nil {
			conn.Close()
		}
		if !errors.Is(err, want) {
			t.Errorf("%s for UID %d: got %v, want %v", path, uid, err, want)
		}
	}
	own := os.Getuid()
	dial("symlink", own, portowner.ErrForeign)
	dial("file", own, portowner.ErrForeign)
	dial("link", own+1, portowner.ErrForeign)
	dial("absent", own, portowner.ErrNoListener)
	listener.SetDeadline(time.Now().Add(10 * time.Millisecond))
	if _, err := listener.Accept(); err == nil {
		t.Error("the foreign server has received a connection")
	}
	dial("socket", own, nil)
	if os.Chown("socket", own+1, -1) == nil { // needs root
		dial("socket", own+1, portowner.ErrForeign)
	}
}

func TestSocket_HasPrivateDirectoryWithoutFilter(t *testing.T) {
	p, r := setUp(t, &fakeFilter{err: errors.New("no nftables")})
	socket := p.servers[r.Hooks.Key()].socket
	if info, err := os.Stat(filepath.Dir(socket)); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("got the directory %v, %v; want mode 0700", info, err)
	}
	if env := r.Hooks.JobEnv(); !slices.Contains(env, "MUSTER_HTTP_SOCKET="+socket) {
		t.Errorf("got the environment %q", env)
	}
	if err := r.Hooks.Teardown(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Dir(socket)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after the job: got %v, want no directory", err)
	}
}
