// Package hooktest provides a fake attempt, with a simulated clock, for the tests of noded's hooks.
package hooktest

import (
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"muster/api/pb"
	"muster/internal/wire"
	"muster/noded/attempt/lifecycle"
	"muster/noded/hook"
	"muster/noded/host/procs"
	"muster/slurm"
)

// StartMS is the time at which a Runner's clock starts.
const StartMS = 1_000_000

// Runner implements hook.Runner. It does background work at once, and logs what the hooks ask for.
type Runner struct {
	// The test changes these freely.
	State  hook.Status
	PIDs   []int
	Tree   []procs.Details
	Script int
	Tasks  []int

	Hooks *hook.Attempt

	t      testing.TB
	calls  []string
	saved  map[string][]byte
	timers []timer
}

type timer struct {
	atMS   int64
	f      func()
	handle *time.Timer // never fires; tells whether the hook has stopped it
}

// Attach returns a running attempt of the launch l, with the provider's hook.
func Attach(t testing.TB, p hook.Provider, l *pb.Launch) *Runner {
	r := &Runner{t: t, saved: map[string][]byte{}}
	r.State.NowMS = StartMS
	r.State.Phase = lifecycle.Running
	r.attach(p, l)
	return r
}

// Restart binds and attaches the hook again, as a restarted noded does.
func (r *Runner) Restart(p hook.Provider, l *pb.Launch) {
	r.timers = nil
	r.State.Adopted = true
	r.attach(p, l)
}

func (r *Runner) attach(p hook.Provider, l *pb.Launch) {
	var err error
	if r.Hooks, err = hook.Bind([]hook.Provider{p}, l); err == nil {
		err = r.Hooks.Attach(r)
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

// Advance lets d pass, and runs the timers that become due.
func (r *Runner) Advance(d time.Duration) {
	end := r.State.NowMS + d.Milliseconds()
	for {
		slices.SortStableFunc(r.timers, func(a, b timer) int { return int(a.atMS - b.atMS) })
		if len(r.timers) == 0 || r.timers[0].atMS > end {
			r.setClock(end)
			return
		}
		next := r.timers[0]
		r.timers = r.timers[1:]
		r.setClock(next.atMS)
		if next.handle.Stop() {
			next.f()
		}
	}
}

func (r *Runner) setClock(ms int64) {
	r.State.Age += r.State.Until(ms)
	r.State.NowMS = ms
}

// Logf adds a call to the log.
func (r *Runner) Logf(format string, args ...any) {
	r.calls = append(r.calls, fmt.Sprintf(format, args...))
}

// Want checks the calls that were logged since the last check.
func (r *Runner) Want(calls ...string) {
	r.t.Helper()
	if diff := cmp.Diff(calls, r.calls); diff != "" {
		r.t.Errorf("calls (-want +got):\n%s", diff)
	}
	r.calls = nil
}

// Status implements hook.Runner.
func (r *Runner) Status() hook.Status { return r.State }

// FreezerFile implements hook.Runner.
func (r *Runner) FreezerFile() (string, bool) { return "freezer", true }

// Processes implements hook.Runner.
func (r *Runner) Processes() ([]int, error) { return r.PIDs, nil }

// ExternCgroups implements hook.Runner.
func (r *Runner) ExternCgroups() ([]string, error) { return nil, nil }

// Signal implements hook.Runner.
func (r *Runner) Signal(_ lifecycle.Route, sig syscall.Signal) { r.Logf("%s", sig) }

// InspectProcesses implements hook.Runner.
func (r *Runner) InspectProcesses() ([]procs.Details, error) { return slices.Clone(r.Tree), nil }

// Roots implements hook.Runner.
func (r *Runner) Roots() (script int, tasks []int) { return r.Script, r.Tasks }

// SignalProcesses implements hook.Runner.
func (r *Runner) SignalProcesses(pids []int, sig syscall.Signal) {
	if len(pids) > 0 {
		r.Logf("SIG%s %v", slurm.SignalName(uint8(sig)), pids)
	}
}

// ExcuseTask implements hook.Runner.
func (r *Runner) ExcuseTask(pid int, sig syscall.Signal) {
	r.Logf("excuse SIG%s %d", slurm.SignalName(uint8(sig)), pid)
}

// Notify implements hook.Runner.
func (r *Runner) Notify(text string) { r.Logf("%s", text) }

// WriteOutput implements hook.Runner.
func (r *Runner) WriteOutput(text string) { r.Logf("%s", text) }

// EndOverLimit implements hook.Runner.
func (r *Runner) EndOverLimit(reason error) { r.Logf("end: %v", reason) }

// Unfence implements hook.Runner.
func (r *Runner) Unfence(bool) { r.Logf("unfence") }

// Report implements hook.Runner.
func (r *Runner) Report(*pb.Report) { r.Logf("report") }

// After implements hook.Runner.
func (r *Runner) After(d time.Duration, f func()) *time.Timer {
	handle := time.NewTimer(time.Hour)
	r.timers = append(r.timers, timer{r.State.NowMS + d.Milliseconds(), f, handle})
	return handle
}

// Go implements hook.Runner.
func (r *Runner) Go(work func() error, done func(error)) { done(work()) }

// SaveState implements hook.Runner.
func (r *Runner) SaveState(name string, state wire.Message, onSaved func()) {
	r.saved[name] = wire.Encode(nil, state)
	if onSaved != nil {
		onSaved()
	}
}

// LoadState implements hook.Runner.
func (r *Runner) LoadState(name string, state wire.Message) error {
	return wire.Decode(r.saved[name], state)
}
