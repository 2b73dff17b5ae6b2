package requestfuzz

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	duration  = flag.Duration("duration", 0, "how long to fuzz; 0 runs only the first few seeds")
	firstSeed = flag.Uint64("seed", 1, "seed of the first sequence")
	keepGoing = flag.Bool("keep-going", false, "continue after a finding, and list the distinct findings at the end")
)

// shortSeeds is the number of seeds of the short run. It has no time limit, so that every host has the same result.
const shortSeeds = 12

// shownLines is how many lines of a sequence are printed before a finding.
const shownLines = 25

// finding is a violated invariant.
type finding struct {
	kind    string
	details string
	context string // the preceding steps, and a stack trace if there is one
}

// occurrences records the seeds that led to one kind of finding.
type occurrences struct {
	first finding
	after time.Duration // CPU time of the run up to the end of the first seed
	seeds []uint64
}

// outcome is the result of one sequence.
type outcome struct {
	findings []finding // at most one of each kind
	progress progress
	output   string
	cpu      time.Duration
}

func TestFuzz(t *testing.T) {
	timed, cancel := context.WithTimeout(t.Context(), *duration)
	defer cancel()

	var found []*occurrences
	var total progress
	var cpu time.Duration
	seed := *firstSeed
	for ; *duration > 0 || seed < *firstSeed+shortSeeds; seed++ {
		ctx := timed
		if *duration == 0 || total.Steps == 0 || total.JobsEnded == 0 {
			ctx = t.Context() // however slow the host is, test something
		}
		if ctx.Err() != nil || t.Failed() && !*keepGoing {
			break
		}
		o := runSequence(ctx, seed, "")
		cpu += o.cpu
		total.add(o.progress)
		for _, f := range o.findings {
			at := slices.IndexFunc(found, func(o *occurrences) bool { return o.first.kind == f.kind })
			if at < 0 {
				at = len(found)
				found = append(found, &occurrences{first: f, after: cpu})
				t.Errorf("seed %d: %s: %s\n%s\nreplay: %s=%d go test -v -run TestSequence ./test/robustness/requestfuzz", seed, f.kind, f.details, f.context, seedVariable, seed)
			}
			found[at].seeds = append(found[at].seeds, seed)
		}
	}
	t.Logf("seeds %d to %d took %v of CPU time: %+v", *firstSeed, seed-1, cpu.Round(time.Second), total)
	for _, o := range found {
		t.Logf("%s: %d sequences, first after %v, seeds %v", o.first.kind, len(o.seeds), o.after.Round(time.Second), o.seeds[:min(len(o.seeds), 5)])
	}
	if !t.Failed() && (total.Steps == 0 || total.JobsEnded == 0) {
		t.Error("no step was created or no job ended; the generated requests no longer get past validation")
	}
}

func (p *progress) add(q progress) {
	p.Requests += q.Requests
	p.Accepted += q.Accepted
	p.Entries += q.Entries
	p.JobsEnded += q.JobsEnded
	p.Steps += q.Steps
}

// runSequence runs TestSequence in a child process. If ctx is done first, it returns the findings
// up to that point. fault is passed to plantFault.
func runSequence(ctx context.Context, seed uint64, fault string) outcome {
	cmd := exec.CommandContext(ctx, os.Args[0], "-test.run=^TestSequence$", "-test.timeout="+maxSequenceTime.String())
	cmd.Env = append(os.Environ(), fmt.Sprint(seedVariable, "=", seed), faultVariable+"="+fault)
	var stdout, stderr bytes.Buffer
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	err := cmd.Run()

	o := outcome{output: stdout.String()}
	if cmd.ProcessState != nil {
		o.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	}
	var steps []string
	recentSteps := func() string { return strings.Join(steps[max(0, len(steps)-shownLines):], "") }
	for line := range strings.Lines(o.output) {
		if rest, ok := strings.CutPrefix(line, findingPrefix); ok {
			kind, details, _ := strings.Cut(strings.TrimSpace(rest), "\t")
			if !slices.ContainsFunc(o.findings, func(f finding) bool { return f.kind == kind }) {
				o.findings = append(o.findings, finding{kind, details, recentSteps()})
			}
		} else if rest, ok := strings.CutPrefix(line, progressPrefix); ok {
			p := &o.progress
			fmt.Sscan(rest, &p.Requests, &p.Accepted, &p.Entries, &p.JobsEnded, &p.Steps)
		} else {
			steps = append(steps, line)
		}
	}
	if err == nil || ctx.Err() != nil {
		return o
	}
	function, stack := busyGoroutine(stderr.String())
	if cmd.ProcessState.ExitCode() == exitAborted {
		o.findings[len(o.findings)-1].context += stack
		return o
	}
	message, _, _ := strings.Cut(stderr.String(), "\n")
	o.findings = append(o.findings, finding{"crash in " + function, fmt.Sprintf("%s (%v)", message, err), recentSteps() + stack})
	return o
}

var (
	busyHeader      = regexp.MustCompile(`(?m)^goroutine .*\[(running|runnable|GC assist)`)
	controllerFrame = regexp.MustCompile(`(?m)^muster/((?:ctld|state|sched|partition|accounting|job|api|gres)\S*)\(`)
)

// busyGoroutine finds the goroutine in a stack dump that was running the controller's code, and
// returns its innermost function and the top of its stack.
func busyGoroutine(dump string) (function, stack string) {
	for goroutine := range strings.SplitSeq(dump, "\n\n") {
		if frame := controllerFrame.FindStringSubmatch(goroutine); frame != nil && busyHeader.MatchString(goroutine) {
			return frame[1], fmt.Sprintf("%.4000s", goroutine)
		}
	}
	return "the fuzzer", fmt.Sprintf("%.4000s", dump)
}
