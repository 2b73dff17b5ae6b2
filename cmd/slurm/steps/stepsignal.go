package steps

import (
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"muster/api"
)

// watchSignals passes on what srun is sent: srun(1), SIGNALS AND ESCAPE
// SEQUENCES. The first SIGINT asks for the state, the second within a second goes
// to the tasks, which have a moment to end by it.
func (s *stepIO) watchSignals() (stop func()) {
	if s.grant.Attach { // they end sattach, not the step that it looks at
		return func() {}
	}
	ch := make(chan os.Signal, 16)
	signal.Notify(ch, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGHUP,
		syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGCONT)
	if s.start.Terminal {
		signal.Notify(ch, syscall.SIGWINCH)
	}
	signal.Ignore(syscall.SIGPIPE, syscall.SIGALRM)
	done := make(chan struct{})
	last := s.program.single() && !s.first
	go func() {
		var interrupts []time.Time
		for {
			select {
			case sig := <-ch:
				number := sig.(syscall.Signal)
				if number == syscall.SIGINT {
					interrupts = append(interrupts, time.Now())
					s.interrupted(interrupts)
					continue
				}
				s.signalled(number)
			case <-done:
				if last {
					dieOf(ch)
				}
				return
			}
		}
	}()
	return func() {
		if !last {
			signal.Stop(ch)
		}
		close(done)
	}
}

// dieOf ends srun by the next signal, as those that nobody watches do. signal.Stop, by which that
// would come by itself, takes a tenth of the time of a short step: eight times a thread waits for another.
func dieOf(ch <-chan os.Signal) {
	for sig := range ch {
		if number := sig.(syscall.Signal); number != syscall.SIGCONT && number != syscall.SIGWINCH {
			os.Exit(128 + int(number))
		}
	}
}

// signalTime is how long tasks may take to end by a signal that they got when srun did.
const signalTime = 200 * time.Millisecond

func (s *stepIO) signalled(number syscall.Signal) {
	if slices.Contains(s.c.o.Step.Ignore, uint8(number)) {
		return
	}
	switch number {
	case syscall.SIGCONT:
		s.say("got SIGCONT") // the tasks get theirs from whoever lets the job go on
	case syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGHUP:
		if number == syscall.SIGQUIT {
			s.say("Quit")
		}
		s.force()
	case syscall.SIGWINCH:
		if rows, columns, ok := windowSize(0); ok && s.start.Terminal {
			s.send(&api.StepInput{Rows: rows, Columns: columns})
		}
	default:
		s.send(&api.StepInput{Signal: uint8(number)})
	}
}

// interrupted acts on a SIGINT by how many came before within a second each.
func (s *stepIO) interrupted(at []time.Time) {
	if slices.Contains(s.c.o.Step.Ignore, uint8(syscall.SIGINT)) {
		return
	}
	quick := 1
	for i := len(at) - 1; i > 0 && at[i].Sub(at[i-1]) < time.Second; i-- {
		quick++
	}
	switch run := &s.c.o.Step; {
	case quick > 2:
		s.say("forcing job termination")
		s.abort()
	case quick == 1 && !run.NoStatus && !run.Quit:
		s.say("interrupt (one more within 1 sec to abort)")
		s.sayTasks()
	default:
		s.say("sending Ctrl-C to %s", s.id())
		s.send(&api.StepInput{Signal: uint8(syscall.SIGINT)})
		if quick == 2 || run.Quit {
			s.force()
		}
	}
}

// force ends the step. Its tasks were signalled, by srun or by whoever ends the whole job:
// how they take that within a moment is their end.
func (s *stepIO) force() {
	time.AfterFunc(s.abortWait(), s.giveUp)
	s.say("forcing job termination")
	s.aborted()
	time.AfterFunc(signalTime, s.abort)
}

// abortWait is how long srun says that it waits for a step that is being ended.
func (s *stepIO) abortWait() time.Duration { return time.Duration(s.grant.KillWait+2) * time.Second }

// giveUp ends an srun that was told to end and has not, as when nobody reads its output.
func (s *stepIO) giveUp() {
	const code = 128 + int(syscall.SIGKILL)
	time.AfterFunc(time.Second, func() { os.Exit(code) }) // nobody may read its errors either
	fmt.Fprintln(os.Stderr, s.c.In.Name+": error: Timed out waiting for job step to complete; output that was not read is lost")
	os.Exit(code)
}

// outOfMemory is the signal that a node reports for a task that was killed for memory.
const outOfMemory = 125

// signalText is the C library's word for a signal, as srun prints it.
func signalText(n uint8) string {
	if n == outOfMemory {
		return "Out Of Memory"
	}
	text := syscall.Signal(n).String()
	if text == "" {
		return fmt.Sprintf("Signal %d", n)
	}
	return string(text[0]&^0x20) + text[1:]
}
