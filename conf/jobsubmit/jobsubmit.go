// Package jobsubmit runs a site's own program over jobs that are submitted or changed, for
// what rules in the cluster file can't say. It is written in Starlark
// (github.com/bazelbuild/starlark, spec.md): it can read neither files nor clocks nor the
// network, keeps nothing from one job to the next, and has so many steps and so much memory for each.
package jobsubmit

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.starlark.net/starlark"
	"go.starlark.net/syntax"
)

// entry is the function of a program that is called with each job.
const entry = "job"

// Unlimited is the time limit of a job that has none, in minutes. The program knows it by
// this name in capital letters.
const Unlimited = 1<<32 - 1

// Program is a program that was read. It may run for several jobs at once.
type Program struct {
	judge starlark.Callable
	steps uint64
	// Rest, if set before the first run, is called after each 10,000 steps of a run that goes on, so that
	// what loops does not take the processor from others.
	Rest func()
}

// stretch is how many steps a run takes without a rest: far more than programs need that do
// not loop.
const stretch = 10_000

// Parse reads a program. steps is how many steps it may take to be read, and then for
// each job. Errors name the line.
func Parse(text string, steps uint64) (*Program, error) {
	t := thread(steps, nil)
	globals, err := starlark.ExecFileOptions(&syntax.FileOptions{Set: true, While: true, TopLevelControl: true}, t, "program", text, starlark.StringDict{
		"UNLIMITED": starlark.MakeInt64(Unlimited),
		"refuse":    starlark.NewBuiltin("refuse", refuse),
		"note":      starlark.NewBuiltin("note", note),
	})
	if err != nil {
		return nil, explained(err)
	}
	globals.Freeze()
	judge, ok := globals[entry].(*starlark.Function)
	if !ok || judge.NumParams() != 1 {
		return nil, fmt.Errorf("the program defines no function %s with one parameter: write def %s(j):", entry, entry)
	}
	return &Program{judge: judge, steps: steps}, nil
}

// Verdict is what a program says of a job, besides what it has changed.
type Verdict struct {
	Refusal string   // "": the job is taken
	Notes   []string // for the user's terminal
}

// Run has the program judge a job and change it. After an error, which is the program's
// own or says that it took too many steps, the job may be changed in part.
func (p *Program) Run(j *Job) (Verdict, error) {
	v := &Verdict{}
	t := thread(p.steps, v)
	w := &watch{program: p, meter: newMeter(), rest: stretch}
	t.OnMaxSteps = w.look
	w.goOn(t)
	_, err := starlark.Call(t, p.judge, starlark.Tuple{&value{job: j}}, nil)
	var no refusal
	if errors.As(err, &no) {
		v.Refusal = string(no)
		err = nil
	}
	return *v, explained(err)
}

// watch bounds one run.
type watch struct {
	program *Program
	meter   *meter
	rest    uint64 // steps after which the run rests next
}

// look ends a run that has taken too many steps or holds too much, and lets it rest if it has
// gone on for long.
func (w *watch) look(t *starlark.Thread) {
	switch {
	case t.Steps >= w.program.steps:
		t.Cancel("too many steps")
		return
	case w.meter.full(t):
		t.Cancel("too much memory")
		return
	case t.Steps >= w.rest && w.program.Rest != nil:
		w.program.Rest()
		w.rest = t.Steps + stretch
	}
	w.goOn(t)
}

// goOn gives a run its next steps.
func (w *watch) goOn(t *starlark.Thread) {
	t.SetMaxExecutionSteps(min(w.program.steps, t.Steps+lookEvery))
}

// verdictKey is where builtins find the Verdict of their thread.
const verdictKey = "verdict"

func thread(steps uint64, v *Verdict) *starlark.Thread {
	t := &starlark.Thread{Name: entry, Print: func(t *starlark.Thread, text string) { say(t, text) }}
	t.SetMaxExecutionSteps(steps)
	t.SetLocal(verdictKey, v)
	return t
}

// refusal ends a run with a text for the user.
type refusal string

// Error implements error.
func (r refusal) Error() string { return string(r) }

func refuse(_ *starlark.Thread, b *starlark.Builtin, args starlark.Tuple, named []starlark.Tuple) (starlark.Value, error) {
	var text string
	if err := starlark.UnpackArgs(b.Name(), args, named, "text", &text); err != nil {
		return nil, err
	}
	text = plain(text)
	if text == "" {
		text = "The site's policy refuses this job"
	}
	return nil, refusal(text)
}

func note(t *starlark.Thread, b *starlark.Builtin, args starlark.Tuple, named []starlark.Tuple) (starlark.Value, error) {
	var text string
	if err := starlark.UnpackArgs(b.Name(), args, named, "text", &text); err != nil {
		return nil, err
	}
	say(t, text)
	return starlark.None, nil
}

// Bounds of what a program says.
const (
	mostNotes = 16
	longest   = 1024
)

// say keeps a line for the user. What is printed while a program is read goes nowhere:
// nobody has submitted anything.
func say(t *starlark.Thread, text string) {
	if v, _ := t.Local(verdictKey).(*Verdict); v != nil && len(v.Notes) < mostNotes {
		v.Notes = append(v.Notes, plain(text))
	}
}

// plain makes one line of a text that is safe on a terminal.
func plain(text string) string {
	text = strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, "?"))
	return strings.TrimSpace(text[:min(len(text), longest)])
}

// explained adds the lines at which an error happened.
func explained(err error) error {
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
