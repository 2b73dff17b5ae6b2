package control

import (
	"slices"
	"strings"
	"testing"

	"muster/cmd/slurm/cli"
)

func TestScancel_BoolVariables(t *testing.T) {
	for value, want := range map[string]bool{"true": true, "T": true, "false": false, "f": false, "maybe": false} {
		var errs strings.Builder
		in := &cli.Invocation{Name: "scancel", Stderr: &errs, Getenv: func(n string) (string, bool) {
			return value, slices.Contains([]string{"SCANCEL_FULL", "SCANCEL_CRON"}, n)
		}}
		o := &scancelOptions{}
		o.applyBoolVariables(in)
		if o.request.Full != want || o.request.Batch || !o.request.Cron || (errs.Len() > 0) != (value == "maybe") {
			t.Errorf("%q: request %+v, stderr %q", value, o.request, errs.String())
		}
	}
}
