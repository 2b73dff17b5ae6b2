package noded

import (
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/job"
)

// logsSignals is a script that prints the signals that it and its child receive.
const logsSignals = `trap 'echo shell TERM' TERM; trap 'echo shell USR1' USR1
sh -c "trap 'echo child TERM' TERM; echo up; while :; do sleep 1000 & wait; done" &
while :; do wait; done`

func withWarning(l *pb.Launch, _ *job.Request) {
	l.Signal = &pb.WarningSignal{Number: uint32(syscall.SIGUSR1), BeforeS: 60, Shell: true}
}

// signalLines returns the sorted lines of logsSignals in a job's output.
func (s *testNode) signalLines(name string) string {
	lines := slices.DeleteFunc(strings.Split(s.output(name), "\n"), func(line string) bool {
		return !strings.HasPrefix(line, "shell ") && !strings.HasPrefix(line, "child ")
	})
	slices.Sort(lines)
	return strings.Join(lines, ", ")
}

func TestTerminate_Recipients(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		config settings.Node
		graceS uint32
		want   string
	}{
		{"default", settings.Node{}, 0, "shell TERM"},
		{"grace time", settings.Node{}, 1, "shell TERM"},
		{"SignalChildrenProcesses", settings.Node{SignalChildren: true}, 0, "child TERM, shell TERM"},
		{"send_user_signal", settings.Node{SendUserSignal: true}, 0, "shell TERM, shell USR1"},
		{"send_user_signal with grace time", settings.Node{SendUserSignal: true}, 1, "shell TERM, shell USR1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := newTestNode(t)
			s.launch(1, logsSignals, stdout("o"), withWarning)
			s.waitForOutput("o", "up")
			began := time.Now()
			s.send(&pb.ToNode{Config: newConfig(0, c.config), Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}, Termination: &pb.Termination{State: uint32(job.Preempted), GraceS: c.graceS}}}}})
			s.waitReleased(1)
			if got := s.signalLines("o"); got != c.want {
				t.Errorf("received %q, want %q", got, c.want)
			}
			if took, least := time.Since(began), time.Duration(c.graceS+1)*time.Second; took < least-10*time.Millisecond {
				t.Errorf("killed after %v, want the grace time and KillWait, %v", took, least)
			}
		})
	}
}

// The leader repeats a termination request to a restarted noded, which must not repeat SIGTERM.
func TestTerminate_SignalsOnceAcrossRestart(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, logsSignals, stdout("o"))
	s.waitForOutput("o", "up")
	cancel := &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: &pb.Attempt{Job: 1}, Termination: &pb.Termination{State: uint32(job.Cancelled)}}}}
	s.send(&pb.ToNode{Config: newConfig(0, settings.Node{Timers: settings.Timers{KillWait: 2}}), Desired: cancel})
	s.waitForOutput("o", "shell TERM")
	s.stop()
	s.start()
	s.send(&pb.ToNode{Desired: cancel})
	s.waitReleased(1)
	if out := s.output("o"); s.signalLines("o") != "shell TERM" || strings.Count(out, "CANCELLED AT") != 1 {
		t.Errorf("want one SIGTERM and one message, got\n%s", out)
	}
}
