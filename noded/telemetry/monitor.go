package telemetry

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"syscall"
	"time"

	"muster/gres/gpumon"
	"muster/internal/capture"
	"muster/noded/telemetry/builtin"
)

// A monitor that exceeds either rate is flooding, and is stopped.
const (
	maxLinesPerSecond = 1000
	maxBytesPerSecond = 4 * gpumon.MaxLineBytes
)

// exitTimeout is how long to wait for a killed monitor, and for the output of one that has exited.
const exitTimeout = 2 * time.Second

// monitorRun is one run of a GPU monitor.
type monitorRun struct {
	lines       chan outputLine
	failed      chan error    // receives the reason why the run ended
	exited      chan struct{} // closed when the run has ended
	cancel      context.CancelFunc
	sampleLines int // lines of samples consumed so far
}

// outputLine is a line of a monitor's output: a message, or the reason why it is invalid.
type outputLine struct {
	message *gpumon.Message
	err     error
}

// startMonitor starts the monitor that src describes, with the given time between samples. The caller must stop it.
func (s *supervisor) startMonitor(src source, interval time.Duration) *monitorRun {
	ctx, cancel := context.WithCancel(context.Background())
	m := &monitorRun{lines: make(chan outputLine), failed: make(chan error, 1), exited: make(chan struct{}), cancel: cancel}
	emit := func(line outputLine) {
		select {
		case m.lines <- line:
		case <-ctx.Done():
		}
	}
	go func() {
		defer close(m.exited)
		if src.isBuiltIn() {
			m.failed <- s.runBuiltIn(ctx, src, interval, emit)
		} else {
			m.failed <- runProgram(ctx, src.command, interval, emit)
		}
	}()
	return m
}

// runBuiltIn passes the readings of a built-in monitor to emit until ctx is canceled or its driver is missing.
func (s *supervisor) runBuiltIn(ctx context.Context, src source, interval time.Duration, emit func(outputLine)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	monitor := builtin.New(s.host, src.vendor, src.gpus)
	var listed []gpumon.Device
	s.readings.Run(ctx, func() time.Duration { return interval }, func(requested bool) {
		if err := monitor.CheckDriver(); err != nil {
			cancel(err)
			return
		}
		if requested {
			monitor.ExpireErrorCounts()
		}
		message := monitor.Read(ctx)
		if ctx.Err() != nil {
			return
		}
		if message.Inventory != nil && !reflect.DeepEqual(message.Inventory, listed) {
			listed = message.Inventory
			emit(outputLine{message: &gpumon.Message{Inventory: message.Inventory}})
		}
		emit(outputLine{message: &gpumon.Message{Samples: message.Samples}})
		emit(outputLine{message: new(gpumon.Message)}) // returns when the samples have been published
	})
	return context.Cause(ctx)
}

// stop ends the run and waits up to exitTimeout for that.
func (m *monitorRun) stop() {
	m.cancel()
	select {
	case <-m.exited:
	case <-time.After(exitTimeout):
	}
}

func (m *monitorRun) hasExited() bool {
	select {
	case <-m.exited:
		return true
	default:
		return false
	}
}

// inheritEnvironment gives a monitor noded's environment, in which a site can set the search path
// of its vendor's libraries.
func inheritEnvironment(cmd *exec.Cmd) { cmd.Env = os.Environ() }

// runProgram runs a monitor program and passes its lines to emit until it exits, violates a limit
// or ctx is canceled. It kills the program's process group and always returns an error.
func runProgram(ctx context.Context, command []string, interval time.Duration, emit func(outputLine)) error {
	stderr := &capture.Tail{Max: gpumon.MaxTextBytes}
	cmd := exec.Command(command[0], command[1:]...)
	inheritEnvironment(cmd)
	cmd.Env = append(cmd.Env, fmt.Sprintf("%s=%d", gpumon.IntervalVariable, interval.Milliseconds()))
	cmd.Stderr = slowWriter{stderr}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.WaitDelay = exitTimeout / 4
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	// Closing the pipe ends the read even if a child that left the process group keeps it open.
	defer context.AfterFunc(ctx, func() { stdout.Close() })()
	readErr := readLines(stdout, emit)
	// The program has not been reaped, so its ID still names its group. Kill cannot fail.
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	waitErr := cmd.Wait()
	err = cmp.Or(readErr, waitErr, errors.New("exited"))
	if text := strings.Fields(strings.ToValidUTF8(string(stderr.Bytes), "")); len(text) > 0 {
		return fmt.Errorf("%w: %s", err, strings.Join(text, " "))
	}
	return err
}

// slowWriter pauses after each write, which bounds the CPU time spent on a program that floods its
// standard error.
type slowWriter struct{ w io.Writer }

func (s slowWriter) Write(b []byte) (int, error) {
	time.Sleep(10 * time.Millisecond)
	return s.w.Write(b)
}

// readLines parses r until it ends or violates a limit of the protocol.
func readLines(r io.Reader, emit func(outputLine)) error {
	scanner := bufio.NewScanner(r)
	scanner.Buffer(make([]byte, 32<<10), gpumon.MaxLineBytes)
	var (
		windowStart time.Time
		lines, size int
	)
	for scanner.Scan() {
		text := scanner.Bytes()
		if time.Since(windowStart) >= time.Second {
			windowStart = time.Now()
			lines = 0
			size = 0
		}
		lines++
		size += len(text)
		if lines > maxLinesPerSecond || size > maxBytesPerSecond {
			return fmt.Errorf("printed more than %d lines or %d MiB in a second", maxLinesPerSecond, maxBytesPerSecond>>20)
		}
		if len(bytes.TrimSpace(text)) == 0 {
			continue
		}
		message, err := gpumon.Parse(text)
		if err != nil {
			err = fmt.Errorf("invalid line %.40q: %.160s", text, err)
		}
		emit(outputLine{message: message, err: err})
	}
	if errors.Is(scanner.Err(), bufio.ErrTooLong) {
		return fmt.Errorf("printed a line longer than %d MiB", gpumon.MaxLineBytes>>20)
	}
	return scanner.Err()
}
