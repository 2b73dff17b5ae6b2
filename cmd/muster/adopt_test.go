package main

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"muster/internal/nss"
)

// TestMain runs the muster program instead of the tests if MUSTER_TEST_MAIN is set.
func TestMain(m *testing.M) {
	if os.Getenv("MUSTER_TEST_MAIN") != "" {
		main()
		os.Exit(0)
	}
	time.Local = time.UTC // in which the tests expect times
	os.Exit(m.Run())
}

// PAM runs muster adopt as root with the user's variables ahead of its own. The user must not be
// able to run programs through PATH or to impersonate another user.
func TestAdopt_IgnoresUserEnvironment(t *testing.T) {
	user, err := nss.System{}.UserByName(t.Context(), "nobody")
	if err != nil {
		t.Skip("needs the user nobody: ", err)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	ran := filepath.Join(dir, "ran")
	getent := fmt.Sprintf("#!/bin/sh\necho >> %s\necho nobody:x:%d:0::/:/bin/sh\n", ran, user.UID)
	if err := os.WriteFile(filepath.Join(dir, "getent"), []byte(getent), 0o755); err != nil {
		t.Fatal(err)
	}
	pid, err := syscall.ForkExec(self, []string{"muster", "adopt", "--socket", filepath.Join(dir, "none")}, &syscall.ProcAttr{
		Env:   []string{"MUSTER_TEST_MAIN=1", "PAM_USER=root", "PAM_TYPE=close_session", "PATH=" + dir + ":" + os.Getenv("PATH"), "PAM_USER=nobody", "PAM_TYPE=open_session"},
		Files: []uintptr{0, 1, 2},
	})
	if err != nil {
		t.Fatal(err)
	}
	p, _ := os.FindProcess(pid)
	state, err := p.Wait()
	if err != nil || state.Success() {
		t.Errorf("a user who set PAM_USER=root was admitted: %v, %v", state, err)
	}
	if _, err := os.Stat(ran); err == nil {
		t.Error("a program from the user's PATH was run")
	}
}
