package main

import (
	"strings"
	"testing"
)

const events = `{"Action":"run","Package":"muster/a","Test":"TestParts"}
{"Action":"run","Package":"muster/a","Test":"TestParts/one"}
{"Action":"run","Package":"muster/a","Test":"TestParts/two"}
{"Action":"pass","Package":"muster/a","Test":"TestParts/one"}
{"Action":"output","Package":"muster/a","Test":"TestParts/two","Output":"    a_test.go:7: needs root\n"}
{"Action":"skip","Package":"muster/a","Test":"TestParts/two"}
{"Action":"pass","Package":"muster/a","Test":"TestParts"}
{"Action":"output","Package":"muster/a","Test":"TestBad","Output":"    a_test.go:9: got 1\n"}
{"Action":"fail","Package":"muster/a","Test":"TestBad","Elapsed":0.5}
{"Action":"fail","Package":"muster/a","Elapsed":1}
{"Action":"build-output","ImportPath":"muster/b","Output":"b.go:1: no\n"}
{"Action":"build-fail","ImportPath":"muster/b"}
{"Action":"fail","Package":"muster/b"}
{"Action":"output","Package":"muster/c","Test":"TestHangs","Output":"panic: test timed out\n"}
{"Action":"fail","Package":"muster/c"}
not an event
`

func TestSummary_CountsResults(t *testing.T) {
	var b strings.Builder
	s := &summary{w: &b, output: map[string][]string{}}
	if err := s.read(strings.NewReader(events)); err != nil {
		t.Fatal(err)
	}
	s.print()
	for _, want := range []string{
		"FAIL a TestBad (0.5 s)\n    a_test.go:9: got 1\n",
		"b.go:1: no\n",
		"not an event\n",
		"skipped a TestParts/two: needs root\n",
		"failed  a TestBad\n",
		"failed  b (the package itself)\n",
		"not ended: TestHangs\npanic: test timed out\n",
		"failed  c (the package itself)\n",
		"\n1 passed, 3 failed, 1 skipped\n",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("output lacks %q:\n%s", want, b.String())
		}
	}
}

func TestRun_ReturnsExitCode(t *testing.T) {
	var b strings.Builder
	if code, err := run([]string{"muster/internal/hostlist"}, &b); err != nil || code != 0 || !strings.Contains(b.String(), " 0 failed, 0 skipped\n") {
		t.Errorf("code %d, %v:\n%s", code, err, b.String())
	}
	b.Reset()
	if code, err := run([]string{"muster/no/such/package"}, &b); err != nil || code == 0 {
		t.Errorf("missing package: got exit code %d and error %v, want a nonzero code and no error:\n%s", code, err, b.String())
	}
	if code, err := run([]string{"-run", "^$", "muster/internal/hostlist"}, &b); err == nil {
		t.Errorf("no test ran: got exit code %d and no error, want an error", code)
	}
}
