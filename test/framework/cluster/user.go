package cluster

import (
	"context"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// OrdinaryUser returns the name of a user other than root as which a test can run commands: the current
// user or, for root, nobody.
func OrdinaryUser(t testing.TB) string {
	t.Helper()
	if os.Getuid() == 0 {
		return "nobody"
	}
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	return me.Username
}

// SecondUser returns a user other than root and OrdinaryUser. It skips the test without root.
func SecondUser(t testing.TB) string {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("needs root to act as a second user")
	}
	return "daemon"
}

// AsUser returns the attributes with which a process runs as a user.
func AsUser(t testing.TB, userName string) *syscall.SysProcAttr {
	t.Helper()
	account, err := user.Lookup(userName)
	if err != nil {
		t.Fatal(err)
	}
	uid, _ := strconv.Atoi(account.Uid)
	gid, _ := strconv.Atoi(account.Gid)
	if uid == os.Getuid() {
		return &syscall.SysProcAttr{}
	}
	return &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
}

// RunAs runs one of the cluster's commands, or a program with an absolute path, as a user in dir, and returns
// its output without surrounding space. It fails the test unless the command succeeds.
func (c *Cluster) RunAs(t testing.TB, userName, dir, name string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	program := name
	if !filepath.IsAbs(name) {
		program = filepath.Join(c.Bin, name)
	}
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = dir
	cmd.Env = c.Env()
	cmd.SysProcAttr = AsUser(t, userName)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s as %s: %v\n%s%s", name, strings.Join(args, " "), userName, err, out, stderr.String())
	}
	return strings.TrimSpace(string(out))
}

// Token returns a user token from scontrol token.
func (c *Cluster) Token(t testing.TB, userName string) string {
	t.Helper()
	return strings.TrimPrefix(c.RunAs(t, userName, "/", "scontrol", "token"), "SLURM_JWT=")
}

// SharedDir returns a temporary directory in which all users can create files.
func SharedDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "muster-shared-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o777|os.ModeSticky); err != nil {
		t.Fatal(err)
	}
	return dir
}
