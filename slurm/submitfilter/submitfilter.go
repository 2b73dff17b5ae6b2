// Package submitfilter runs the site's job_submit.lua on submissions and updates.
//
// A Runner keeps the script loaded in the host's Lua interpreter. That process runs driver.lua, whose
// job_desc, job_rec and partitions hold no data: they ask this package for each field that the script
// reads or writes. Values cross the pipes as length-prefixed data and never become Lua code.
//
// Names and values follow Slurm's job_submit_lua.c and slurm_lua.c. fields.go has the table of job_desc.
package submitfilter

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"muster/api"
	"muster/conf/settings"
	"muster/internal/luaproc"
	"muster/state"
)

// maxWait is how long a call waits for its turn before its client is told to retry.
const maxWait = time.Second

// Runner calls the job submit script, one call at a time as Slurm does, because scripts keep state. It is
// safe for concurrent use.
type Runner struct {
	config Config
	turn   chan struct{} // holds a value while interpreter is in use
	// interpreter is nil before the first call and after a failure.
	interpreter *interpreter

	mu    sync.Mutex
	users map[uint32]*userQueue // of the users with calls in progress
}

// Config holds the dependencies of a Runner.
type Config struct {
	Log      *slog.Logger
	Launcher *luaproc.Launcher // may be nil
	// Yield, if set, is called before a call blocks. Its result is called afterwards.
	Yield func(context.Context) (resume func())
}

// userQueue lets one call of a user at a time wait for the script, so that users take turns.
type userQueue struct {
	turn  chan struct{}
	calls int // guarded by Runner.mu
}

// NewRunner returns a Runner that starts the interpreter when it is first needed.
func NewRunner(config Config) *Runner {
	return &Runner{config: config, turn: make(chan struct{}, 1), users: map[uint32]*userQueue{}}
}

// ScriptError reports that the script could not be loaded, raised an error, crashed or timed out.
type ScriptError struct{ Text string }

// Error implements error.
func (e *ScriptError) Error() string { return e.Text }

// Verdict is the script's decision, apart from its changes.
type Verdict struct {
	Code     int      // the script's return code; 0 accepts
	Messages []string // lines for the user
	Changes  []string // the fields that the script changed, each as "name OLD -> NEW"
	Ignored  []string // the fields that it wrote without effect
}

// Reason returns Slurm's message for the return code.
func (v *Verdict) Reason() string { return codeText(v.Code) }

// Judge interprets the results of Submit or Modify. It returns the lines to show to the user if the request may go on,
// and otherwise the error for the user. failOpen lets a request go on after a *ScriptError.
func Judge(verdict *Verdict, err error, failOpen bool) ([]string, error) {
	_, hasFailed := errors.AsType[*ScriptError](err)
	switch {
	case hasFailed && failOpen:
		return []string{"warning: the job submit script failed; the request was accepted unchanged"}, nil
	case hasFailed:
		verdict = &Verdict{Code: codeScriptFailed, Messages: []string{err.Error()}}
	case err != nil:
		return nil, err
	case verdict.Code == 0:
		return verdict.Messages, nil
	}
	text := strings.Join(append(verdict.Messages, verdict.Reason()), "\n")
	return nil, &api.Error{Kind: api.ErrDenied, Errno: api.Code(verdict.Code), Text: text}
}

// JudgeUpdate is Judge for scontrol, which prints the script's lines apart from the reason for each job.
func JudgeUpdate(verdict *Verdict, err error, failOpen bool) ([]string, error) {
	lines, err := Judge(verdict, err, failOpen)
	rejection, ok := errors.AsType[*api.Error](err)
	if !ok || rejection.Kind != api.ErrDenied {
		return lines, err
	}
	all := strings.Split(rejection.Text, "\n")
	for _, line := range all[:len(all)-1] {
		lines = append(lines, "error: "+line)
	}
	return lines, api.Denied(all[len(all)-1])
}

// Stop ends the interpreter, after any call in progress. The next call loads the script again.
func (r *Runner) Stop() {
	r.turn <- struct{}{}
	defer func() { <-r.turn }()
	r.stopInterpreter()
}

func (r *Runner) stopInterpreter() {
	if r.interpreter != nil {
		r.interpreter.process.Kill()
		r.interpreter = nil
	}
}

// Check compiles script in an interpreter of its own. Unless snap is nil, it also runs the script's top level
// and checks that it defines both functions.
func (r *Runner) Check(script settings.JobSubmitScript, snap *state.Snapshot) error {
	in, err := startInterpreter(r.config, script, snap, deadlineOf(script))
	if err == nil {
		in.process.Kill()
	}
	return err
}

func deadlineOf(script settings.JobSubmitScript) time.Time {
	return time.Now().Add(time.Duration(script.Timeout) * time.Second)
}

// run calls a function of script. Errors are a *ScriptError, api.ErrBusy or that of ctx.
func (r *Runner) run(ctx context.Context, script settings.JobSubmitScript, function string, c *call, uid uint32) error {
	if r.config.Yield != nil {
		defer r.config.Yield(ctx)()
	}
	leave, err := r.enter(ctx, uid)
	if err != nil {
		return err
	}
	defer leave()
	// From here on ctx is ignored, or any user could reset the script's state by hanging up.
	deadline := deadlineOf(script)
	if in := r.interpreter; in != nil && (in.script != script || !in.isAlive()) {
		r.stopInterpreter()
	}
	if r.interpreter == nil {
		r.interpreter, err = startInterpreter(r.config, script, c.snap, deadline)
	}
	if err == nil {
		err = r.interpreter.invoke(c, deadline, function, c.usablePartitions(uid), float64(uid))
	}
	if err != nil {
		r.config.Log.Error("the job submit script failed", "function", function, "user", c.owner.User, "err", err)
		if r.interpreter != nil && r.interpreter.isBroken {
			r.stopInterpreter()
		}
	}
	return err
}

// enter waits for the turn of a call by the given user.
func (r *Runner) enter(ctx context.Context, uid uint32) (leave func(), _ error) {
	r.mu.Lock()
	queue := r.users[uid]
	if queue == nil {
		queue = &userQueue{turn: make(chan struct{}, 1)}
		r.users[uid] = queue
	}
	queue.calls++
	r.mu.Unlock()

	var held []chan struct{}
	leave = func() {
		for _, turn := range held {
			<-turn
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		queue.calls--
		if queue.calls == 0 {
			delete(r.users, uid)
		}
	}
	timer := time.NewTimer(maxWait)
	defer timer.Stop()
	for _, turn := range []chan struct{}{queue.turn, r.turn} {
		select {
		case turn <- struct{}{}:
			held = append(held, turn)
		case <-timer.C:
			leave()
			return nil, api.Errorf(api.ErrBusy, "the job submit script is busy with other jobs")
		case <-ctx.Done():
			leave()
			return nil, ctx.Err()
		}
	}
	return leave, nil
}
