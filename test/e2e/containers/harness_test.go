package containers

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/images"
	"muster/test/framework/poll"
)

const (
	nobodyUID      = 65534
	commandTimeout = 2 * time.Minute
)

// siteConfig takes the name of the test's user, the site's directory and keys of [containers]. It ends with [scratch], so that
// a test can add keys to that table.
const siteConfig = `
[policy]
administrators = [%[1]q]
[containers]
insecure_registries = ["127.0.0.1"]
cdi_dirs = ["%[2]s/cdi"]
%[3]s
[[node]]
names = "n[1-4]"
cpus = 8
memory = 8000
gres = ["gpu:2"]
[[partition]]
name = "main"
nodes = "n[1-4]"
default = true
def_mem_per_cpu = 500
[scratch]
base = "%[2]s/scratch"
`

// site is a cluster of four nodes and a registry.
type site struct {
	*cluster.Cluster
	dir      string // readable by all users
	env      []string
	registry *images.Registry
	image    string // reference of baseImageConfig
}

// baseImageConfig configures the image that tests find in $IMAGE.
var baseImageConfig = images.Config{
	Env:        []string{"PATH=/opt/bin:/usr/bin:/bin", "FROM_IMAGE=image"},
	WorkingDir: "/workspace",
	Entrypoint: []string{"/opt/bin/entrypoint"},
	Volumes:    map[string]struct{}{"/volume": {}},
}

var baseImageFiles = images.Files{
	"/opt/bin/only-in-image": {Data: "#!/bin/sh\necho found\n"},
	"/opt/bin/entrypoint":    {Data: "#!/bin/sh\necho banner\nexport FROM_ENTRYPOINT=set-$GIVEN\ncd /opt\nexec \"$@\"\n"},
}

// newSite starts a cluster whose cluster.toml ends with extraConfig.
func newSite(t testing.TB, extraConfig string) *site {
	t.Helper()
	return newSiteWith(t, "", extraConfig)
}

// newSiteWith is like newSite, and adds keys to [containers].
func newSiteWith(t testing.TB, containerKeys, extraConfig string) *site {
	t.Helper()
	requireUserNamespaces(t, os.Getuid())
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	s := &site{dir: sharedTempDir(t), registry: images.NewRegistry(t)}
	config := filepath.Join(s.dir, "cluster.toml")
	writeFile(t, config, fmt.Sprintf(siteConfig, me.Username, s.dir, containerKeys)+extraConfig)
	if err := os.Mkdir(filepath.Join(s.dir, "scratch"), 0o755); err != nil {
		t.Fatal(err)
	}
	s.Cluster = cluster.Up(t, "--controllers", "1", "--conf", config)
	s.env = s.Env()
	s.image = s.registry.Push(t, "base:1", images.New(t, baseImageConfig, images.Layer(t, baseImageFiles)))
	return s
}

// sharedTempDir returns a temporary directory that all users can traverse.
func sharedTempDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "muster-containers-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	return dir
}

func writeFile(t testing.TB, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
}

// credential returns the credential of a process that runs as uid.
func credential(uid int) *syscall.Credential {
	if uid == os.Getuid() {
		return nil
	}
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(uid)}
}

// requireUserNamespaces skips the test unless the user can mount file systems in a user namespace.
func requireUserNamespaces(t testing.TB, uid int) {
	t.Helper()
	cmd := exec.Command("unshare", "--user", "--map-root-user", "--mount", "true")
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: credential(uid)}
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Skipf("uid %d cannot use user namespaces: %v: %s", uid, err, out)
	}
}

func requirePrograms(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := exec.LookPath(name); err != nil {
			t.Skipf("%s is not installed; make test-full installs it as root", name)
		}
	}
}

// forEachUser runs f for the current user and, as root, also for an ordinary user.
func forEachUser(t *testing.T, f func(t *testing.T, uid int)) {
	uids := []int{os.Getuid()}
	if os.Getuid() == 0 {
		uids = append(uids, nobodyUID)
	}
	for _, uid := range uids {
		t.Run("uid "+strconv.Itoa(uid), func(t *testing.T) {
			requireUserNamespaces(t, uid)
			f(t, uid)
		})
	}
}

// ordinaryUID returns a user other than root.
func ordinaryUID() int {
	if os.Getuid() == 0 {
		return nobodyUID
	}
	return os.Getuid()
}

// shell runs command lines as one user, in a directory of its own.
type shell struct {
	t   testing.TB
	uid int
	dir string
	env []string
}

// newShell returns a shell whose HOME is the directory "home" in its working directory, and whose IMAGE is
// the site's base image.
func (s *site) newShell(t testing.TB, uid int) *shell {
	t.Helper()
	dir, err := os.MkdirTemp(s.dir, "work")
	if err != nil {
		t.Fatal(err)
	}
	home := filepath.Join(dir, "home")
	if err := os.Mkdir(home, 0o700); err != nil {
		t.Fatal(err)
	}
	if uid != os.Getuid() {
		for _, path := range []string{dir, home} {
			if err := os.Chown(path, uid, uid); err != nil {
				t.Fatal(err)
			}
		}
	}
	env := append([]string{}, s.env...)
	env = append(env, "PWD="+dir, "HOME="+home, "IMAGE="+s.image, "TMPDIR=/tmp", "XDG_CONFIG_HOME=", "DOCKER_CONFIG=")
	return &shell{t: t, uid: uid, dir: dir, env: env}
}

func (sh *shell) export(name, value string) { sh.env = append(sh.env, name+"="+value) }

// start starts a command line and returns a function that waits for it.
func (sh *shell) start(line string) (wait func() cluster.Output) {
	sh.t.Helper()
	ctx, cancel := context.WithTimeout(sh.t.Context(), commandTimeout)
	cmd := exec.CommandContext(ctx, "sh", "-c", line)
	cmd.Dir = sh.dir
	cmd.Env = sh.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: credential(sh.uid)}
	cmd.WaitDelay = time.Second
	var stdout, stderr bytes.Buffer
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		sh.t.Fatal(err)
	}
	return func() cluster.Output {
		defer cancel()
		cmd.Wait()
		return cluster.Output{Stdout: stdout.String(), Stderr: stderr.String(), Code: cmd.ProcessState.ExitCode()}
	}
}

// run runs a command line that must succeed, and returns its output without surrounding space.
func (sh *shell) run(line string) string {
	sh.t.Helper()
	out := sh.start("set -e\n" + line)()
	if out.Code != 0 {
		sh.t.Fatalf("%s\nexit code %d\n%s%s", line, out.Code, out.Stdout, out.Stderr)
	}
	return strings.TrimSpace(out.Stdout)
}

// expect checks the output of a command line that must succeed.
func (sh *shell) expect(line, want string) {
	sh.t.Helper()
	if got := sh.run(line); got != want {
		sh.t.Errorf("%s\ngot:\n%s\nwant:\n%s", line, got, want)
	}
}

// expectFailure checks that a command line fails without any output on stdout, and that its stderr
// contains each message.
func (sh *shell) expectFailure(line string, messages ...string) {
	sh.t.Helper()
	out := sh.start(line)()
	if out.Code <= 0 || out.Stdout != "" {
		sh.t.Errorf("%s\ngot exit code %d and output %q, want a failure without output\n%s", line, out.Code, out.Stdout, out.Stderr)
	}
	for _, message := range messages {
		if !strings.Contains(out.Stderr, message) {
			sh.t.Errorf("%s\nstderr lacks %q:\n%s", line, message, out.Stderr)
		}
	}
}

// awaitFile waits until a file exists in the shell's directory.
func (sh *shell) awaitFile(name string) {
	sh.t.Helper()
	poll.UntilWithin(sh.t, commandTimeout, "the file "+name, func() bool {
		_, err := os.Stat(filepath.Join(sh.dir, name))
		return err == nil
	})
}
