package e2e

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"muster/test/cluster"
)

// terminal is a shell on a terminal of its own, at which the test sits.
type terminal struct {
	t      *testing.T
	master *os.File
	mu     sync.Mutex
	shown  bytes.Buffer
	seen   int // of shown, by the test
}

// terminal starts a shell whose prompt is "> ".
func (s *site) terminal() *terminal {
	s.t.Helper()
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		s.t.Fatal(err)
	}
	master := os.NewFile(uintptr(fd), "terminal")
	number, err := unix.IoctlGetInt(fd, unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		s.t.Fatal(err)
	}
	screen, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		s.t.Fatal(err)
	}
	defer screen.Close()
	cmd := exec.Command("bash", "--norc", "--noediting", "-i")
	cmd.Env = append(s.Env(), "PS1=> ", "TERM=dumb")
	cmd.Dir = s.dir
	cmd.Stdin = screen
	cmd.Stdout = screen
	cmd.Stderr = screen
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	x := &terminal{t: s.t, master: master}
	x.size(30, 100)
	go func() {
		b := make([]byte, 4096)
		for {
			n, err := master.Read(b)
			x.mu.Lock()
			x.shown.Write(b[:n])
			x.mu.Unlock()
			if err != nil {
				return
			}
		}
	}()
	s.t.Cleanup(func() {
		master.Close() // which hangs up
		cmd.Wait()
	})
	x.sees("> ")
	return x
}

func (x *terminal) size(rows, columns uint16) {
	x.t.Helper()
	if err := unix.IoctlSetWinsize(int(x.master.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: rows, Col: columns}); err != nil {
		x.t.Fatal(err)
	}
	unix.SetNonblock(int(x.master.Fd()), true) // Fd has it block
}

func (x *terminal) types(text string) {
	x.t.Helper()
	if _, err := x.master.WriteString(text); err != nil {
		x.t.Fatal(err)
	}
}

// sees waits until the terminal shows something that fits, behind what was seen before.
func (x *terminal) sees(pattern string) string {
	x.t.Helper()
	r := regexp.MustCompile(pattern)
	for end := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		x.mu.Lock()
		rest := x.shown.String()[x.seen:]
		at := r.FindStringIndex(rest)
		if at != nil {
			x.seen += at[1]
		}
		x.mu.Unlock()
		if at != nil {
			return rest[:at[1]]
		}
		if time.Now().After(end) {
			x.t.Fatalf("the terminal does not show %q but %q", pattern, rest)
		}
	}
}

// TestTerminals: srun at a terminal, and a shell at a terminal of its task.
func TestTerminals(t *testing.T) {
	s := &site{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "1", "--cpus", "16", "--mem", "4000"), t: t, dir: t.TempDir()}
	x := s.terminal()

	// Ten in the background: none is stopped because it may read, and nothing is lost.
	x.types("for i in 0 1 2 3 4 5 6 7 8 9; do srun echo job $i & done; wait; echo al''l\r")
	text := x.sees("all\r\n> ")
	for i := range 10 {
		if strings.Count(text, fmt.Sprintf("job %d\r\n", i)) != 1 {
			t.Errorf("of ten in the background the terminal shows\n%s", text)
			break
		}
	}

	// From the foreground to the background and back, where it reads again.
	x.types("srun sh -c 'echo begun; read x; echo got $x; exec cat'\r")
	x.sees("\nbegun")
	x.types("\x1a")
	x.sees("Stopped.*\n> ")
	x.types("bg\r")
	x.sees("&\r\n") // the prompt comes before or after what srun says
	x.types("fg\r")
	x.sees("cat'\r\n")
	x.types("word\r")
	x.sees("got word")
	x.types("\x04")
	x.sees("> ")

	// What is interrupted says first what runs.
	x.types("srun sh -c 'echo begun; exec sleep 1000'\r")
	x.sees("\nbegun")
	x.types("\x03")
	x.sees("one more within 1 sec to abort\\)\r\nsrun: StepId=.* task 0: running")
	x.types("\x03\x03")
	x.sees("task 0: (Interrupt|Killed)\r\n> ")

	// A shell at a terminal of its own, with its size, jobs and exit code.
	x.types("PS1='in''> ' srun --pty bash --norc --noediting -i\r")
	x.sees("in> ")
	x.types("stty size\r")
	x.sees("\n30 100\r\nin> ")
	x.size(24, 80)
	x.types("until [ \"$(stty size)\" = '24 80' ]; do sleep 0.1; done; echo resize''d\r")
	x.sees("resized\r\nin> ")
	x.types("sh -c 'echo begun; exec sleep 1000'\r")
	x.sees("\nbegun")
	x.types("\x1a")
	x.sees("Stopped.*\nin> ")
	x.types("fg\r")
	x.sees("sleep 1000'\r\n")
	x.types("\x03")
	x.sees("in> ")
	x.types("exit 7\r")
	x.sees("\r\nsrun: error: n1: task 0: Exited with exit code 7\r\n> ")
	x.types("echo $?\r")
	x.sees("\n7\r\n> ")
}
