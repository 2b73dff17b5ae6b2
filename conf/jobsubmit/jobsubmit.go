// Package jobsubmit runs the site's job submit script, which can modify or reject jobs at
// submission and update when the rules in cluster.toml are not expressive enough.
//
// Scripts are written in Starlark (github.com/bazelbuild/starlark, spec.md). They cannot access
// files, clocks or the network, keep no state between jobs, and run with a step and memory limit.
// Parse compiles a script into a Program, and Program.Run applies it to a Job.
package jobsubmit

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.starlark.net/starlark"
	"go.starlark.net/syntax"

	"muster/internal/english"
)

// entryPoint is the name of the script function that is called for each job.
const entryPoint = "job"

// Unlimited is the value of Job.TimeLimit for a job without a time limit. Scripts see it as
// UNLIMITED.
const Unlimited = 1<<32 - 1

// Program is a compiled job submit script. It is safe for concurrent use.
type Program struct {
	fn       starlark.Callable
	maxSteps uint64
	// Yield, if set, is called every 10,000 steps of a run, so that a looping script does not
	// monopolize the CPU. It must be set before the first run.
	Yield func()
}

// yieldInterval is the number of steps between calls to Program.Yield. Scripts without loops need
// far fewer.
const yieldInterval = 10_000

// Parse compiles a script and executes its top level. maxSteps limits that execution and each
// later run. Errors include the line number.
func Parse(text string, maxSteps uint64) (*Program, error) {
	t := newThread(maxSteps, nil)
	globals, err := starlark.ExecFileOptions(&syntax.FileOptions{Set: true, While: true, TopLevelControl: true}, t, "program", text, starlark.StringDict{
		"UNLIMITED": starlark.MakeInt64(Unlimited),
		"refuse":    starlark.NewBuiltin("refuse", refuse),
		"note":      starlark.NewBuiltin("note", note),
	})
	if err != nil {
		return nil, withLineNumber(err)
	}
	globals.Freeze()
	fn, ok := globals[entryPoint].(*starlark.Function)
	if !ok || fn.NumParams() != 1 {
		return nil, fmt.Errorf("the script defines no function %s with one parameter; add def %s(j):", entryPoint, entryPoint)
	}
	return &Program{fn: fn, maxSteps: maxSteps}, nil
}

// Result is the script's decision about a job, apart from the changes it made to the Job.
type Result struct {
	LacksGroups bool     // the script has failed because it needs Job.Groups
	Refusal     string   // reason for rejecting the job; "" if it is accepted
	Notes       []string // messages to show to the user
}

// Run calls the script with j, which it may modify. It returns an error if the script fails or
// exceeds its limits; j may then be partly modified.
func (p *Program) Run(j *Job) (Result, error) {
	v := &Result{}
	t := newThread(p.maxSteps, v)
	l := &limiter{program: p, meter: newMemoryMeter(), nextYield: yieldInterval}
	t.OnMaxSteps = l.check
	l.grantSteps(t)
	_, err := starlark.Call(t, p.fn, starlark.Tuple{&jobValue{job: j}}, nil)
	v.LacksGroups = errors.Is(err, errGroupsUnknown)
	var refused refusal
	if errors.As(err, &refused) {
		v.Refusal = string(refused)
		err = nil
	}
	return *v, withLineNumber(err)
}

// limiter enforces the step and memory limits of one run.
type limiter struct {
	program   *Program
	meter     *memoryMeter
	nextYield uint64 // step count at which to yield next
}

// check cancels the run if it has exceeded a limit. Otherwise it yields if that is due, and lets
// the run continue.
func (l *limiter) check(t *starlark.Thread) {
	switch {
	case t.Steps >= l.program.maxSteps:
		t.Cancel("too many steps")
		return
	case l.meter.exceeded(t):
		t.Cancel("too much memory")
		return
	case t.Steps >= l.nextYield && l.program.Yield != nil:
		l.program.Yield()
		l.nextYield = t.Steps + yieldInterval
	}
	l.grantSteps(t)
}

// grantSteps lets the run continue until the next check.
func (l *limiter) grantSteps(t *starlark.Thread) {
	t.SetMaxExecutionSteps(min(l.program.maxSteps, t.Steps+checkInterval))
}

// resultKey is the thread-local key under which builtins find the run's Result.
const resultKey = "verdict"

func newThread(maxSteps uint64, v *Result) *starlark.Thread {
	t := &starlark.Thread{Name: entryPoint, Print: func(t *starlark.Thread, text string) { addNote(t, text) }}
	t.SetMaxExecutionSteps(maxSteps)
	t.SetLocal(resultKey, v)
	return t
}

// refusal is the error with which the refuse builtin ends a run. It holds the message for the
// user.
type refusal string

// Error implements error.
func (r refusal) Error() string { return string(r) }

func refuse(_ *starlark.Thread, b *starlark.Builtin, args starlark.Tuple, kwargs []starlark.Tuple) (starlark.Value, error) {
	var text string
	if err := starlark.UnpackArgs(b.Name(), args, kwargs, "text", &text); err != nil {
		return nil, err
	}
	text = sanitize(text)
	if text == "" {
		text = "Job rejected by site policy"
	}
	return nil, refusal(text)
}

func note(t *starlark.Thread, b *starlark.Builtin, args starlark.Tuple, kwargs []starlark.Tuple) (starlark.Value, error) {
	var text string
	if err := starlark.UnpackArgs(b.Name(), args, kwargs, "text", &text); err != nil {
		return nil, err
	}
	addNote(t, text)
	return starlark.None, nil
}

// Limits on the number of notes, and on the bytes in any string that a script produces.
const (
	maxNotes     = 16
	maxStringLen = 1024
)

// addNote records a message for the user. Output printed during Parse is discarded, because there
// is no job yet.
func addNote(t *starlark.Thread, text string) {
	if v, _ := t.Local(resultKey).(*Result); v != nil && len(v.Notes) < maxNotes {
		v.Notes = append(v.Notes, sanitize(text))
	}
}

// sanitize turns text into a single line of limited length that is safe to print on a terminal.
func sanitize(text string) string {
	return strings.TrimSpace(english.Clip(english.Printable(strings.ToValidUTF8(text, "?")), maxStringLen))
}

// withLineNumber prefixes a Starlark evaluation error with the script line where it occurred.
func withLineNumber(err error) error {
	var e *starlark.EvalError
	if !errors.As(err, &e) {
		return err
	}
	calls := slices.Clone(e.CallStack)
	for i := len(calls) - 1; i >= 0; i-- {
		if at := calls[i].Pos; at.Line > 0 {
			return fmt.Errorf("line %d: %s", at.Line, e.Msg)
		}
	}
	return err
}
