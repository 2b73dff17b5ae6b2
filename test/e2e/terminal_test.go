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

	"muster/test/framework/cluster"
)

// terminal drives an interactive shell through a pseudo-terminal.
type terminal struct {
	t        *testing.T
	master   *os.File
	mu       sync.Mutex // guards output and consumed
	output   bytes.Buffer
	consumed int // bytes of output that expect has already matched
}

// newTerminal starts an interactive bash whose prompt is "> ".
func (s *session) newTerminal() *terminal {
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
	tty, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|syscall.O_NOCTTY, 0)
	if err != nil {
		s.t.Fatal(err)
	}
	defer tty.Close()
	cmd := exec.Command("bash", "--norc", "--noediting", "-i")
	cmd.Env = append(s.Env(), "PS1=> ", "TERM=dumb")
	cmd.Dir = s.dir
	cmd.Stdin = tty
	cmd.Stdout = tty
	cmd.Stderr = tty
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	term := &terminal{t: s.t, master: master}
	term.resize(30, 100)
	go func() {
		b := make([]byte, 4096)
		for {
			n, err := master.Read(b)
			term.mu.Lock()
			term.output.Write(b[:n])
			term.mu.Unlock()
			if err != nil {
				return
			}
		}
	}()
	s.t.Cleanup(func() {
		master.Close() // hangs up the shell
		cmd.Wait()
	})
	term.expect("> ")
	return term
}

func (term *terminal) resize(rows, columns uint16) {
	term.t.Helper()
	if err := unix.IoctlSetWinsize(int(term.master.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: rows, Col: columns}); err != nil {
		term.t.Fatal(err)
	}
	unix.SetNonblock(int(term.master.Fd()), true) // Fd switches the file to blocking mode
}

func (term *terminal) send(text string) {
	term.t.Helper()
	if _, err := term.master.WriteString(text); err != nil {
		term.t.Fatal(err)
	}
}

// expect waits until the unconsumed output matches pattern, then consumes and returns the output
// up to the end of the match.
func (term *terminal) expect(pattern string) string {
	term.t.Helper()
	r := regexp.MustCompile(pattern)
	for end := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
		term.mu.Lock()
		rest := term.output.String()[term.consumed:]
		at := r.FindStringIndex(rest)
		if at != nil {
			term.consumed += at[1]
		}
		term.mu.Unlock()
		if at != nil {
			return rest[:at[1]]
		}
		if time.Now().After(end) {
			term.t.Fatalf("terminal output does not match %q: %q", pattern, rest)
		}
	}
}

// TestSrun_Terminal covers job control and Ctrl-C for srun at a terminal, and an interactive shell
// under --pty.
func TestSrun_Terminal(t *testing.T) {
	t.Parallel()
	s := &session{Cluster: cluster.Up(t, "--controllers", "1", "--nodes", "1", "--cpus", "16", "--mem", "4000"), t: t, dir: t.TempDir()}
	term := s.newTerminal()

	// Ten background sruns: none is stopped for reading the terminal, and no output is lost.
	term.send("for i in 0 1 2 3 4 5 6 7 8 9; do srun echo job $i & done; wait; echo al''l\r")
	text := term.expect("all\r\n> ")
	for i := range 10 {
		if strings.Count(text, fmt.Sprintf("job %d\r\n", i)) != 1 {
			t.Errorf("want one line from each of ten background sruns, got\n%s", text)
			break
		}
	}

	// Move srun to the background and back to the foreground, where it reads input again.
	term.send("srun sh -c 'echo begun; read x; echo got $x; exec cat'\r")
	term.expect("\nbegun")
	term.send("\x1a")
	term.expect("Stopped.*\n> ")
	term.send("bg\r")
	term.expect("&\r\n") // the prompt may come before or after srun's message
	term.send("fg\r")
	term.expect("cat'\r\n")
	term.send("word\r")
	term.expect("got word")
	term.send("\x04")
	term.expect("> ")

	// The first Ctrl-C only prints the state of the tasks.
	term.send("srun sh -c 'echo begun; exec sleep 1000'\r")
	term.expect("\nbegun")
	term.send("\x03")
	term.expect("one more within 1 sec to abort\\)\r\nsrun: StepId=.* task 0: running")
	term.send("\x03\x03")
	term.expect("task 0: (Interrupt|Killed)\r\n(.* CANCELLED AT .*\n)?> ") // the kill may arrive after the task has ended

	// A shell under --pty follows the window size, has job control and returns its exit code.
	term.send("PS1='in''> ' srun --pty bash --norc --noediting -i\r")
	term.expect("in> ")
	term.send("stty size\r")
	term.expect("\n30 100\r\nin> ")
	term.resize(24, 80)
	term.send("until [ \"$(stty size)\" = '24 80' ]; do sleep 0.1; done; echo resize''d\r")
	term.expect("resized\r\nin> ")
	s.stopNoded("n1")
	term.resize(40, 120)
	s.Start("noded/n1")
	term.send("until [ \"$(stty size)\" = '40 120' ]; do sleep 0.1; done; echo resize''d again\r")
	term.expect("resized again\r\nin> ")
	term.send("sh -c 'trap \"echo continued\" CONT; echo begun; while :; do read line; done'\r")
	term.expect("\nbegun")
	term.send("\x1a")
	term.expect("Stopped.*\nin> ")
	term.send("fg\r")
	term.expect("\ncontinued") // bash prints the command before it hands over the terminal
	term.send("\x03")
	term.expect("in> ")
	term.send("exit 7\r")
	term.expect("\r\nsrun: error: n1: task 0: Exited with exit code 7\r\n> ")
	term.send("echo $?\r")
	term.expect("\n7\r\n> ")
}
