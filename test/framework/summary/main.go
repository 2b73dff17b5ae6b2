// Command summary runs go test with the given arguments and summarizes the run: the output of
// failed tests, the reason for each skip, and the totals. It exits with the exit code of go test,
// or with 1 if no test ran.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
)

func main() {
	code, err := run(os.Args[1:], os.Stdout)
	if err != nil {
		fmt.Fprintln(os.Stderr, "summary:", err)
		code = 1
	}
	os.Exit(code)
}

// run runs go test, writes the summary to w and returns the exit code of go test. It returns an
// error if go test succeeds without any test passing.
func run(args []string, w io.Writer) (int, error) {
	cmd := exec.Command("go", append([]string{"test", "-json"}, args...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return 1, err
	}
	if err := cmd.Start(); err != nil {
		return 1, err
	}
	s := &summary{w: w, output: map[string][]string{}}
	if err := s.read(out); err != nil {
		return 1, err
	}
	err = cmd.Wait()
	s.print()
	if code := cmd.ProcessState.ExitCode(); code > 0 {
		return code, nil
	}
	if err == nil && s.passed == 0 {
		err = fmt.Errorf("no test ran")
	}
	return 0, err
}

// event is one line of go test -json (go doc test2json).
type event struct {
	Action      string
	Package     string
	ImportPath  string // set for build events
	Test        string
	Output      string
	Elapsed     float64
	FailedBuild string
}

// summary accumulates test results. A passing or skipped test that has subtests is not counted
// itself; its subtests are.
type summary struct {
	w       io.Writer
	output  map[string][]string // buffered output of unfinished tests and builds
	parents map[string]bool     // tests that have subtests
	passed  int
	failed  []string
	skipped []string
}

// read processes events until EOF. Lines that are not JSON are copied to s.w.
func (s *summary) read(r io.Reader) error {
	s.parents = map[string]bool{}
	lines := bufio.NewReader(r)
	for {
		line, err := lines.ReadBytes('\n')
		if len(line) > 0 {
			var e event
			if json.Unmarshal(line, &e) == nil {
				s.handleEvent(e)
			} else {
				fmt.Fprintf(s.w, "%s", line)
			}
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

func (s *summary) handleEvent(e event) {
	key := e.Package + e.ImportPath + " " + e.Test
	switch e.Action {
	case "run":
		for at := strings.LastIndexByte(e.Test, '/'); at >= 0; at = strings.LastIndexByte(e.Test[:at], '/') {
			s.parents[e.Package+" "+e.Test[:at]] = true
		}
	case "output", "build-output":
		s.output[key] = append(s.output[key], e.Output)
	case "pass", "fail", "skip", "build-fail":
		s.finish(e, key)
		delete(s.output, key)
	}
}

// finish handles the final event of a test, a build or a package.
func (s *summary) finish(e event, key string) {
	name := strings.TrimPrefix(e.Package, "muster/") + " " + e.Test
	switch {
	case e.Action == "build-fail":
		fmt.Fprint(s.w, strings.Join(s.output[key], ""))
	case e.Test == "":
		s.finishPackage(e, key)
	case e.Action == "fail":
		fmt.Fprintf(s.w, "FAIL %s (%.1f s)\n%s", name, e.Elapsed, strings.Join(s.output[key], ""))
		s.failed = append(s.failed, name)
	case s.parents[e.Package+" "+e.Test]:
	case e.Action == "skip":
		s.skipped = append(s.skipped, name+": "+skipReason(s.output[key]))
	default:
		s.passed++
	}
}

// printUnfinished prints the output of the tests that were still running when the test binary of
// pkg died. The end of that output shows the cause.
func (s *summary) printUnfinished(pkg string) {
	for _, key := range slices.Sorted(maps.Keys(s.output)) {
		if name, ok := strings.CutPrefix(key, pkg+" "); ok && name != "" {
			fmt.Fprintf(s.w, "not ended: %s\n%s", name, strings.Join(s.output[key], ""))
			delete(s.output, key)
		}
	}
}

func (s *summary) finishPackage(e event, key string) {
	switch e.Action {
	case "pass":
		fmt.Fprintf(s.w, "ok   %s (%.1f s)\n", e.Package, e.Elapsed)
	case "fail":
		fmt.Fprintf(s.w, "FAIL %s (%.1f s)\n%s", e.Package, e.Elapsed, strings.Join(s.output[key], ""))
		s.printUnfinished(e.Package)
		// A package that fails to build or crashes may have no failed test, so list the package.
		if !slices.ContainsFunc(s.failed, func(f string) bool {
			return strings.HasPrefix(f, strings.TrimPrefix(e.Package, "muster/")+" ")
		}) {
			s.failed = append(s.failed, strings.TrimPrefix(e.Package, "muster/")+" (the package itself)")
		}
	}
}

// skipReason extracts the message from the output of a skipped test, such as "no root" from
// "file_test.go:12: no root".
func skipReason(output []string) string {
	for _, line := range output {
		if _, text, ok := strings.Cut(line, "_test.go:"); ok {
			if _, message, ok := strings.Cut(text, ": "); ok {
				return strings.TrimSpace(message)
			}
		}
	}
	return "no reason given"
}

// print lists the skipped and failed tests, followed by the totals.
func (s *summary) print() {
	slices.Sort(s.skipped)
	slices.Sort(s.failed)
	for _, t := range s.skipped {
		fmt.Fprintln(s.w, "skipped", t)
	}
	for _, t := range s.failed {
		fmt.Fprintln(s.w, "failed ", t)
	}
	fmt.Fprintf(s.w, "%d passed, %d failed, %d skipped\n", s.passed, len(s.failed), len(s.skipped))
}
