//go:build full

package container

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creack/pty"

	"muster/test/framework/poll"
)

// dockerScript stands in for docker. Podman's default limits exceed those of a machine that is itself a container,
// and its health checks need systemd. Unlike docker, it would add the user of --user to /etc/passwd. The label lets
// a test remove its containers.
const dockerScript = `#!/bin/bash
if [ "$1" = run ]; then
	shift
	set -- run --label %s --passwd=false --health-interval=disable --ulimit nofile=4096 --ulimit nproc=4096 "$@"
fi
exec podman "$@"
`

// engine runs shell commands in which docker works, $IMAGE is the image and $NAME an unused name for a container.
type engine struct {
	t           *testing.T
	image, name string
	dir         string // the working directory, which all users can write
	programs    string
}

func newEngine(t *testing.T, image string) *engine {
	e := &engine{t: t, image: image, name: "muster-test-" + strings.ToLower(rand.Text()[:8]), dir: t.TempDir(), programs: t.TempDir()}
	script := fmt.Appendf(nil, dockerScript, e.name)
	if err := errors.Join(os.WriteFile(filepath.Join(e.programs, "docker"), script, 0o755), os.Chmod(e.dir, 0o777)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { e.run(`docker ps -aq --filter label=$NAME | xargs -r docker rm -f -t 0`) })
	return e
}

func (e *engine) command(ctx context.Context, script string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", script)
	cmd.Dir = e.dir
	cmd.Env = append(os.Environ(), "PATH="+e.programs+":"+os.Getenv("PATH"), "IMAGE="+e.image, "NAME="+e.name)
	cmd.WaitDelay = time.Second
	return cmd
}

func (e *engine) try(script string) (stdout, stderr string, status int) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	cmd := e.command(ctx, script)
	var out, errOut bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errOut
	if err := cmd.Run(); err != nil {
		fmt.Fprint(&errOut, err)
	}
	return out.String(), errOut.String(), cmd.ProcessState.ExitCode()
}

// run returns the trimmed standard output of a script that must succeed.
func (e *engine) run(script string) string {
	e.t.Helper()
	stdout, stderr, status := e.try(script)
	if status != 0 {
		e.t.Fatalf("%s: exit status %d\n%s%s", script, status, stdout, stderr)
	}
	return strings.TrimSpace(stdout)
}

func (e *engine) expect(script, want string) {
	e.t.Helper()
	if got := e.run(script); got != want {
		e.t.Errorf("%s printed %q, want %q", script, got, want)
	}
}

func (e *engine) writeFile(name, text string) {
	e.t.Helper()
	if err := os.WriteFile(filepath.Join(e.dir, name), []byte(text), 0o755); err != nil {
		e.t.Fatal(err)
	}
}

// terminal is a script that runs on a pseudoterminal.
type terminal struct {
	t    *testing.T
	cmd  *exec.Cmd
	file *os.File
	mu   sync.Mutex
	seen []byte // the output that await has not consumed
}

func (e *engine) startTerminal(script string) *terminal {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	e.t.Cleanup(cancel)
	term := &terminal{t: e.t, cmd: e.command(ctx, script)}
	var err error
	if term.file, err = pty.StartWithSize(term.cmd, &pty.Winsize{Rows: 50, Cols: 200}); err != nil {
		e.t.Fatal(err)
	}
	e.t.Cleanup(func() { term.file.Close() })
	go func() { // ends with the script
		buffer := make([]byte, 4096)
		for err := error(nil); err == nil; {
			var n int
			n, err = term.file.Read(buffer)
			term.mu.Lock()
			term.seen = append(term.seen, buffer[:n]...)
			term.mu.Unlock()
		}
	}()
	return term
}

func (term *terminal) send(keys string) {
	term.t.Helper()
	if _, err := term.file.WriteString(keys); err != nil {
		term.t.Fatal(err)
	}
}

// await consumes the output up to the next match of pattern, and returns the match.
func (term *terminal) await(pattern string) (match string) {
	term.t.Helper()
	re := regexp.MustCompile(pattern)
	err := poll.Succeeds(time.Minute, func() error {
		term.mu.Lock()
		defer term.mu.Unlock()
		at := re.FindIndex(term.seen)
		if at == nil {
			return fmt.Errorf("the terminal lacks %s:\n%s", pattern, term.seen)
		}
		match, term.seen = string(term.seen[at[0]:at[1]]), term.seen[at[1]:]
		return nil
	})
	if err != nil {
		term.t.Fatal(err)
	}
	return match
}

func (term *terminal) exitStatus() int {
	_ = term.cmd.Wait() // the status tells
	return term.cmd.ProcessState.ExitCode()
}
