package process

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"
)

// childEnv, if set, makes the test binary call ExecWithTimerSlack and print the result.
const childEnv = "TIMERSLACK_TEST_CHILD"

func TestMain(m *testing.M) {
	if os.Getenv(childEnv) == "" {
		os.Exit(m.Run())
	}
	if err := ExecWithTimerSlack(DaemonTimerSlack); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	// This thread inherits its slack in the same way as the runtime's own.
	slack := make(chan time.Duration)
	go func() {
		runtime.LockOSThread() // never unlocked, so it is not main's thread
		d, _ := timerSlack()
		slack <- d
	}()
	fmt.Print(<-slack, " ", os.Getpid(), " ", os.Args[1:])
}

func TestExecGivesAllThreadsTheSlack(t *testing.T) {
	cmd := exec.Command(os.Args[0], "-test.v=false", "an argument")
	cmd.Env = append(os.Environ(), childEnv+"=1")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	want := fmt.Sprint(DaemonTimerSlack, " ", cmd.Process.Pid, " ", []string{"-test.v=false", "an argument"})
	if string(out) != want {
		t.Errorf("slack, process id and arguments: %s, want %s", out, want)
	}
}

func TestSetTimerSlack(t *testing.T) {
	runtime.LockOSThread() // the thread ends with the goroutine, so other tests are unaffected
	if err := SetTimerSlack(7 * time.Microsecond); err != nil {
		t.Fatal(err)
	}
	if d, err := timerSlack(); err != nil || d != 7*time.Microsecond {
		t.Errorf("slack %v, %v", d, err)
	}
}
