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

// catchUserSignals returns the channel for watchSignals, with SIGUSR1 and SIGUSR2 already directed to it. A task can
// run before its launch returns, and Go discards these two unless they are caught. The others still end a launch that blocks.
func (s *stepRunner) catchUserSignals() chan os.Signal {
	ch := make(chan os.Signal, 16)
	if !s.grant.Attach {
		signal.Notify(ch, syscall.SIGUSR1, syscall.SIGUSR2)
	}
	return ch
}

// watchSignals forwards signals to the tasks until stop is called; see SIGNALS AND ESCAPE
// SEQUENCES in srun(1). The first SIGINT prints the tasks' state. A second one within a second is
// sent to the tasks, which get a moment to exit.
func (s *stepRunner) watchSignals(ch chan os.Signal) (stop func()) {
	if s.grant.Attach { // signals end sattach, not the step it is attached to
		return func() {}
	}
	signal.Notify(ch, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGCONT)
	if s.start.Terminal {
		signal.Notify(ch, syscall.SIGWINCH)
	}
	signal.Ignore(syscall.SIGPIPE, syscall.SIGALRM)
	done := make(chan struct{})
	isLastStep := s.app.isSingleStep() && !s.mayHaveSuccessor
	go func() {
		var interrupts []time.Time
		for {
			select {
			case sig := <-ch:
				number := sig.(syscall.Signal)
				if number == syscall.SIGINT {
					interrupts = append(interrupts, time.Now())
					s.handleInterrupt(interrupts)
					continue
				}
				s.handleSignal(number)
			case <-done:
				if isLastStep {
					exitOnSignal(ch)
				}
				return
			}
		}
	}()
	return func() {
		if !isLastStep {
			signal.Stop(ch)
		}
		close(done)
	}
}

// exitOnSignal exits on the next fatal signal, imitating the default action. Restoring that action
// with signal.Stop would cost a tenth of a short step's run time, because it makes one thread wait
// for another eight times.
func exitOnSignal(ch <-chan os.Signal) {
	for sig := range ch {
		if number := sig.(syscall.Signal); number != syscall.SIGCONT && number != syscall.SIGWINCH {
			os.Exit(128 + int(number))
		}
	}
}

// signalGracePeriod is how long tasks get to exit on a forwarded SIGINT, or on a signal that
// reached them at the same time as srun.
const signalGracePeriod = 200 * time.Millisecond

func (s *stepRunner) handleSignal(number syscall.Signal) {
	if slices.Contains(s.cmd.opts.Step.IgnoreSignals, uint8(number)) {
		return
	}
	switch number {
	case syscall.SIGCONT:
		s.cmd.infof("got SIGCONT") // the tasks get their own SIGCONT when the job is resumed
	case syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGHUP:
		if number == syscall.SIGQUIT {
			s.cmd.infof("Quit")
		}
		if number == syscall.SIGHUP { // nobody is left to wait for
			s.stopWaitingForCluster()
		}
		s.forceTerminate()
	case syscall.SIGWINCH:
		s.sendTerminalSize()
	default:
		s.send(&api.StepInput{Signal: uint8(number)})
	}
}

// sendTerminalSize gives the step's terminal, if it has one, the size of srun's.
func (s *stepRunner) sendTerminalSize() {
	if rows, columns, ok := terminalSize(0); ok && s.start.Terminal {
		s.send(&api.StepInput{Rows: rows, Columns: columns}, api.Destination{Node: s.taskNodes[0]})
	}
}

// handleInterrupt handles a SIGINT according to how many arrived in a row, each within a second of
// the previous one. at holds the times of all SIGINTs so far.
func (s *stepRunner) handleInterrupt(at []time.Time) {
	if slices.Contains(s.cmd.opts.Step.IgnoreSignals, uint8(syscall.SIGINT)) {
		return
	}
	inARow := 1
	for i := len(at) - 1; i > 0 && at[i].Sub(at[i-1]) < time.Second; i-- {
		inARow++
	}
	switch stepOpts := &s.cmd.opts.Step; {
	case inARow > 2:
		s.cmd.infof("forcing job termination")
		time.AfterFunc(interruptTimeout, s.exitAfterTimeout)
		s.abort()
	case inARow == 1 && !stepOpts.DisableStatus && !stepOpts.QuitOnInterrupt:
		s.cmd.infof("interrupt (one more within 1 sec to abort)")
		s.printTaskStates()
	default:
		s.cmd.infof("sending Ctrl-C to %s", s.label())
		s.diagnoser.cancel()
		s.send(&api.StepInput{Signal: uint8(syscall.SIGINT)})
		if inARow == 2 || stepOpts.QuitOnInterrupt {
			s.stopWaitingForCluster()
			s.forceTerminate()
		}
	}
}

// interruptTimeout is how long Ctrl-C waits for tasks that srun cannot reach, or that the user will not wait for. The agent
// and the controllers clean up after srun.
const interruptTimeout = 2 * time.Second

// stopWaitingForCluster keeps an outage from delaying the exit of an srun that its user has interrupted or left.
func (s *stepRunner) stopWaitingForCluster() {
	s.app.isInterrupted.Store(true)
	time.AfterFunc(interruptTimeout, s.exitIfCutOff)
}

// exitIfCutOff exits an interrupted srun as soon as it knows that it cannot reach its tasks.
func (s *stepRunner) exitIfCutOff() {
	if s.isCutOff() {
		s.exitAfterTimeout()
	}
	time.AfterFunc(interruptTimeout, s.exitIfCutOff)
}

// forceTerminate aborts the step after signalGracePeriod. Tasks that have been signaled, by srun or
// because the whole job is ending, keep their own exit status if they exit in that time.
func (s *stepRunner) forceTerminate() {
	s.diagnoser.cancel()
	time.AfterFunc(s.abortTimeout(), s.exitAfterTimeout)
	s.cmd.infof("forcing job termination")
	s.reportAbort()
	time.AfterFunc(signalGracePeriod, s.abort)
}

// abortTimeout returns how long srun waits for an aborted step.
func (s *stepRunner) abortTimeout() time.Duration {
	return time.Duration(s.grant.KillWait+2) * time.Second
}

// exitAfterTimeout exits an srun that is still running after abortTimeout, for example because its
// output is not being read.
func (s *stepRunner) exitAfterTimeout() {
	const code = 128 + int(syscall.SIGKILL)
	if s.restoreTerminal != nil {
		s.restoreTerminal()
	}
	time.AfterFunc(time.Second, func() { os.Exit(code) }) // writing to stderr may block as well
	fmt.Fprintln(os.Stderr, s.cmd.In.Name+": error: Timed out waiting for job step to complete; output that was not read is lost")
	os.Exit(code)
}
