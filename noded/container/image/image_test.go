package image

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"muster/internal/retry"
	"muster/noded/data/cache"
)

const testCacheBytes = 16 << 20

// node is a user's cache on one node, with the messages that the user received.
type node struct {
	dir  string
	opts Options

	mu       sync.Mutex
	messages []string
}

func newNode(t testing.TB) *node {
	n := &node{dir: t.TempDir()}
	store, err := cache.Open(n.dir, testCacheBytes)
	must(t, err)
	n.opts = Options{Store: store, UID: 1234, SharedMaxBytes: testCacheBytes, InsecureRegistries: []string{"127.0.0.1", "localhost"}}
	n.opts.retries = retry.Policy{Backoff: retry.Backoff{Min: time.Millisecond, Max: time.Millisecond}, Patience: time.Nanosecond}
	n.opts.Notify = func(message string) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.messages = append(n.messages, message)
	}
	return n
}

func (n *node) open(t testing.TB, source string) *Image {
	t.Helper()
	img, err := Open(t.Context(), source, n.opts)
	must(t, err)
	t.Cleanup(img.Close)
	return img
}

// fail checks that Open fails with a message that contains each of want.
func (n *node) fail(t *testing.T, source string, want ...string) error {
	t.Helper()
	img, err := Open(t.Context(), source, n.opts)
	if err == nil {
		img.Close()
		t.Fatalf("Open(%q) succeeded, want an error with %q", source, want)
	}
	wantContains(t, err.Error(), want...)
	return err
}

// output returns and clears the messages.
func (n *node) output() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	output := strings.Join(n.messages, "\n")
	n.messages = nil
	return output
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantContains(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, part := range want {
		if !strings.Contains(got, part) {
			t.Errorf("%q does not contain %q", got, part)
		}
	}
}

func wantEmptyDir(t *testing.T, dir string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) > 0 {
		t.Errorf("%s contains %v (%v), want nothing", dir, entries, err)
	}
}

func wantFile(t *testing.T, dir, name, want string) {
	t.Helper()
	got, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil || string(got) != want {
		t.Errorf("%s contains %.100q (%v), want %.100q", name, got, err, want)
	}
}

// isolateHome hides the credentials of the user who runs the tests, and returns an empty home directory.
func isolateHome(t testing.TB) string {
	home := t.TempDir()
	t.Setenv("HOME", home)
	// The library computes the default of this variable only once.
	t.Setenv("DOCKER_CONFIG", filepath.Join(home, ".docker"))
	for _, name := range []string{"ENROOT_CONFIG_PATH", "XDG_CONFIG_HOME", "XDG_RUNTIME_DIR", "REGISTRY_AUTH_FILE"} {
		t.Setenv(name, "")
	}
	return home
}

// inNamespace reports whether the test runs in its own user and mount namespaces, as Open does in a job.
// If not, it runs the test there, with the user mapped to uid, and the caller must return.
func inNamespace(t *testing.T, uid int) bool {
	t.Helper()
	const marker = "IMAGE_TEST_IN_NAMESPACE"
	if os.Getenv(marker) != "" {
		return true
	}
	cmd := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), marker+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: uid, HostID: os.Geteuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: uid, HostID: os.Getegid(), Size: 1}},
		AmbientCaps: []uintptr{unix.CAP_SYS_ADMIN, unix.CAP_DAC_OVERRIDE},
	}
	out, err := cmd.CombinedOutput()
	switch {
	case cmd.ProcessState == nil:
		t.Skipf("no user namespaces: %v", err)
	case err != nil:
		t.Fatalf("%v\n%s", err, out)
	case strings.Contains(string(out), "--- SKIP"):
		t.Skipf("%s", out)
	}
	return false
}

// mount mounts a file system on a new directory.
func mount(t *testing.T, fsType, options string) string {
	t.Helper()
	dir := t.TempDir()
	err := unix.Mount(fsType, dir, fsType, 0, options)
	if err == unix.EPERM || err == unix.EACCES || err == unix.ENODEV {
		t.Skipf("cannot mount %s in a user namespace: %v", fsType, err)
	}
	must(t, err)
	t.Cleanup(func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

func TestOpen_BadPaths(t *testing.T) {
	dir := t.TempDir()
	must(t, unix.Mkfifo(dir+"/fifo", 0o600))
	must(t, os.WriteFile(dir+"/text", []byte("text"), 0o600))
	must(t, os.WriteFile(dir+"/short", []byte("hsqs"), 0o600))
	for source, want := range map[string]string{
		"/dev/urandom":   "not a squashfs file",
		dir + "/fifo":    "not a squashfs file",
		dir + "/text":    "not a squashfs file",
		dir + "/short":   "copy the file again",
		dir + "/missing": "no such file or directory; check the path",
		dir + ":v1":      "is not an OCI layout",
		t.TempDir():      "the directory is empty",
	} {
		newNode(t).fail(t, source, "image "+source+": ", want)
	}
}
