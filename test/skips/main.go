// Command skips fails if a test was skipped for an unexpected reason, so that CI cannot lose a check unnoticed.
//
//	go run ./test/skips LIST... < LOG
//
// LOG is the output of go test -json. Each line of a LIST, apart from comments and empty lines, has the form
//
//	TEST REASON
//
// TEST is a regular expression without spaces that matches the whole of PACKAGE.NAME, as in muster/noded.TestLogin.
// REASON is one that matches a part of the skip's message.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
)

func main() {
	if err := check(os.Stdin, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func check(log io.Reader, lists []string) error {
	var expected []pattern
	for _, path := range lists {
		patterns, err := readList(path)
		if err != nil {
			return err
		}
		expected = append(expected, patterns...)
	}
	skips, err := readSkips(log)
	if err != nil {
		return err
	}
	var report strings.Builder
	for _, s := range skips {
		if !slices.ContainsFunc(expected, s.matches) {
			fmt.Fprintf(&report, "unexpected skip of %s: %s\n", s.test, strings.TrimSpace(s.reason))
		}
	}
	if report.Len() > 0 {
		return fmt.Errorf("%sprovide what these tests need, or list them in %s", &report, strings.Join(lists, " or "))
	}
	return nil
}

type skip struct{ test, reason string }

type pattern struct{ test, reason *regexp.Regexp }

func (s skip) matches(p pattern) bool {
	return p.test.MatchString(s.test) && p.reason.MatchString(strings.TrimSpace(s.reason))
}

func readList(path string) ([]pattern, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var patterns []pattern
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		testText, reasonText, ok := strings.Cut(line, " ")
		if !ok {
			return nil, fmt.Errorf("%s: line %q has no reason", path, line)
		}
		test, testErr := regexp.Compile("^(?:" + testText + ")$")
		reason, reasonErr := regexp.Compile(strings.TrimSpace(reasonText))
		if err := errors.Join(testErr, reasonErr); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		patterns = append(patterns, pattern{test, reason})
	}
	return patterns, nil
}

// messageStart matches the source position with which package testing begins a message.
var messageStart = regexp.MustCompile(`^ {4}\S+\.go:\d+: ?`)

// readSkips returns the skipped tests, each with its last message. A log in which no test passed is an error.
func readSkips(log io.Reader) ([]skip, error) {
	var skips []skip
	passed := 0
	messages := map[string]string{}
	for decoder := json.NewDecoder(log); ; {
		var event struct{ Action, Package, Test, Output string }
		if err := decoder.Decode(&event); err == io.EOF {
			break
		} else if err != nil {
			return nil, fmt.Errorf("read the test log: %w", err)
		}
		test := event.Package + "." + event.Test
		switch {
		case event.Test == "": // a package without tests is also reported as skipped
		case event.Action == "pass":
			passed++
		case event.Action == "skip":
			skips = append(skips, skip{test, messages[test]})
		case messageStart.MatchString(event.Output):
			messages[test] = messageStart.ReplaceAllString(event.Output, "")
		case strings.HasPrefix(event.Output, "        "): // a further line of the message
			messages[test] += event.Output
		}
	}
	if passed == 0 {
		return nil, errors.New("no test has passed in the test log")
	}
	return skips, nil
}
