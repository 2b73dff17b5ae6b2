package checkpoint

import (
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"muster/job"
	"muster/noded/host/procs"
)

const (
	usr1    = procs.SignalSet(1) << (unix.SIGUSR1 - 1)
	bashAll = usr1 | 1<<(unix.SIGVTALRM-1)
	goAll   = bashAll | 1<<(unix.SIGURG-1)
)

// parseTree returns the processes of a text such as "bash trap wait; .python handler". Each is its name and traits, after
// a dot for each ancestor. PIDs count from 1. The first process is the script, and later roots are tasks.
func parseTree(text string) (processes []procs.Details, tasks []int) {
	var ancestors []int
	for i, item := range strings.Split(text, "; ") {
		words := strings.Fields(strings.TrimLeft(item, "."))
		depth := len(item) - len(strings.TrimLeft(item, "."))
		p := procs.Details{PID: i + 1, Name: words[0], Executable: words[0]}
		if depth > 0 {
			p.Parent = ancestors[depth-1]
		} else if i > 0 {
			tasks = append(tasks, p.PID)
		}
		ancestors = append(ancestors[:depth], p.PID)
		for _, trait := range words[1:] {
			switch trait {
			case "handler", "trap":
				p.Caught = usr1
			case "exit-trap":
				p.Caught = bashAll
			case "go":
				p.Caught = goAll
			case "blocks":
				p.Blocked = usr1
			case "fork":
				p.IsFork = true
			case "wait":
				p.Wait = procs.WaitChild
			case "poll":
				p.Wait = procs.WaitPoll
			case "sigwait":
				p.Wait = procs.WaitSignal
			default:
				panic("unknown trait " + trait)
			}
		}
		processes = append(processes, p)
	}
	return processes, tasks
}

func TestFindRecipients(t *testing.T) {
	tests := []struct {
		name, tree string
		outcome    job.Delivery
		want       []int
		awaited    []int // by the last shell
	}{
		{"without srun", "bash wait; .python handler; .tee", job.DeliveryHandled, []int{2}, nil},
		{"below a task's shell", "bash wait; .srun go; bash wait; .python handler", job.DeliveryHandled, []int{4}, nil},
		{"beside a step", "bash wait; .srun go; .python handler; monitor", job.DeliveryHandled, []int{3}, nil},
		{"forked workers", "python handler poll; .python handler fork", job.DeliveryHandled, []int{1}, nil},
		{"spawned data loader", "python handler poll; .pt_data_worker handler", job.DeliveryHandled, []int{1}, nil},
		{"helper of a busy program", "python handler; .python handler", job.DeliveryHandled, []int{1}, nil},
		{"spawned ranks", "python handler poll; .python handler; .python handler", job.DeliveryHandled, []int{2, 3, 1}, nil},
		{"waiting wrapper", "python handler wait; .python handler fork", job.DeliveryHandled, []int{2, 1}, nil},
		{"launchers", "bash exit-trap wait; .uv handler; ..pt_elastic handler; ...python handler", job.DeliveryHandled, []int{4}, nil},
		{"Node.js", "bash wait; .node handler; .python handler", job.DeliveryHandled, []int{3}, nil},
		{"signal thread", "bash wait; .solver blocks; .solver sigwait", job.DeliveryHandled, []int{2, 3}, nil},
		{"trap above a program", "bash trap; .python handler", job.DeliveryHandled, []int{2, 1}, []int{2}},
		{"trap above a step", "bash trap wait; .srun go; python handler", job.DeliveryHandled, []int{3, 1}, []int{2}},
		{"trap above a step elsewhere", "bash trap wait; .srun go", job.DeliveryTrapped, []int{1}, []int{2}},
		{"trap above a step without a handler", "bash trap wait; .srun go; python", job.DeliveryTrapped, []int{1}, nil},
		{"step elsewhere", "bash wait; .srun go", job.DeliveryNone, nil, nil},
		{"no handler", "bash exit-trap wait; .srun go; python", job.DeliveryUnhandled, nil, nil},
		{"Go program", "bash wait; .docker go", job.DeliveryGuessed, []int{2}, nil},
		{"Muster's command", "bash wait; .muster-cmds go", job.DeliveryUnhandled, nil, nil},
		{"task that is being launched", "bash wait; .srun go; muster-shepherd go", job.DeliveryUnhandled, nil, nil},
		{"Go helper", "bash wait; .python; ..wandb-core go", job.DeliveryUnhandled, nil, nil},
		{"Go beside a handler", "bash wait; .exporter go; .python handler", job.DeliveryHandled, []int{3}, nil},
		{"Go launcher", "bash wait; .starter go; ..python", job.DeliveryUnhandled, nil, nil},
	}
	for _, tt := range tests {
		processes, tasks := parseTree(tt.tree)
		found := findRecipients(processes, 1, tasks, unix.SIGUSR1)
		outcome, targets := found.choose()
		var got, awaited []int
		for _, p := range targets {
			got = append(got, p.PID)
		}
		for _, shell := range found.shells {
			awaited = shell.awaited
		}
		if outcome != tt.outcome || !slices.Equal(got, tt.want) || !slices.Equal(awaited, tt.awaited) {
			t.Errorf("%s: got outcome %d for %v, awaiting %v; want %d for %v, awaiting %v", tt.name, outcome, got, awaited, tt.outcome, tt.want, tt.awaited)
		}
	}
}
