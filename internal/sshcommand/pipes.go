package sshcommand

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// pipeTimeout is how long a session waits, after its command has exited, for background processes to close its output.
const pipeTimeout = time.Second

// startWithPipes starts a command without a terminal.
func (c *Command) startWithPipes(cmd *exec.Cmd) error {
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	stderr, errErr := cmd.StderrPipe()
	if err := errors.Join(inErr, outErr, errErr); err != nil {
		return err
	}
	cmd.SysProcAttr.Pdeathsig = syscall.SIGHUP // in case the server is killed
	if err := cmd.Start(); err != nil {
		return err
	}
	c.group.Store(int64(cmd.Process.Pid))
	c.run = func() {
		go func() {
			io.Copy(stdin, c.Channel)
			stdin.Close()
			io.Copy(io.Discard, c.Channel) // the client may need to finish writing before it reads
		}()
		outputs := map[*os.File]io.Writer{stdout.(*os.File): c.Channel, stderr.(*os.File): c.Channel.Stderr()}
		var copies sync.WaitGroup
		var isHeld atomic.Bool
		for pipe, to := range outputs {
			copies.Go(func() {
				defer pipe.Close()
				if copyFromPipe(to, pipe) {
					isHeld.Store(true)
					discard(pipe)
				}
			})
		}
		state, err := cmd.Process.Wait() // cmd.Wait would close the pipes
		c.group.Store(0)
		stdin.Close()
		for pipe := range outputs {
			pipe.SetReadDeadline(time.Now().Add(pipeTimeout))
		}
		copies.Wait()
		if isHeld.Load() {
			fmt.Fprintln(c.Channel.Stderr(), c.Name+": further output of background processes is discarded; redirect it to a file")
		}
		if err != nil {
			c.Channel.Close() // the client reports the missing status
			return
		}
		c.reportExit(state)
	}
	return nil
}

// copyFromPipe copies until the pipe ends or its deadline passes, and then what a slow client has left in it. It reports
// whether a process can still write to the pipe.
func copyFromPipe(to io.Writer, pipe *os.File) (isHeld bool) {
	if _, err := io.Copy(to, pipe); !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	fd := int(pipe.Fd())
	unix.SetNonblock(fd, true)
	defer unix.SetNonblock(fd, false)
	buffer := make([]byte, maxDrainBytes)
	for range 2 { // the first read empties the pipe, and the second finds its end
		n, err := unix.Read(fd, buffer)
		if n <= 0 {
			return err == unix.EAGAIN
		}
		to.Write(buffer[:n])
	}
	return true
}

// discard gives a pipe a reader that outlives the server, so that its writers do not die of SIGPIPE. In an image without
// cat, they do.
func discard(pipe *os.File) {
	cat := exec.Command("cat")
	cat.Stdin = pipe
	cat.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if cat.Start() == nil {
		go cat.Wait()
	}
}
