package sandbox

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

func TestEnterProcess_RefusesProcessOfAnotherUser(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root to start a process of another user")
	}
	for uid, want := range map[uint32]string{0: ErrNoContainer.Error(), 1001: "sudo -u '#1001'"} {
		cmd := exec.CommandContext(t.Context(), "sleep", "infinity")
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid}}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { cmd.Wait() })
		if err := EnterProcess(cmd.Process.Pid, nil, []string{"false"}); !strings.Contains(err.Error(), want) {
			t.Errorf("a process of UID %d: got %q, want %q", uid, err, want)
		}
	}
}
