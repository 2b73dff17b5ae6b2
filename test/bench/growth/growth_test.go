//go:build full

package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// The table calls commands by their text, so only running it shows that it still fits them.
func TestTable_EveryRowRuns(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	var out strings.Builder
	if err := run(&out, settings{bin: cluster.BinDir(t), controllers: 1, workloads: regexp.MustCompile(""), divisor: 1000}); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
}
