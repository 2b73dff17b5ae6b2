package control

import (
	"bytes"
	"testing"

	"muster/api"
	"muster/cmd/slurm/cli"
)

// checkPartitionField prints Slurm's errors for invalid values and expands abbreviated ones.
func TestCheckPartitionField(t *testing.T) {
	tests := []struct{ name, value, sent, stderr string }{
		{"State", "dow", "DOWN", ""},
		{"State", "bogus", "bogus", "scontrol: error: Invalid input: st=bogus\nscontrol: error: Acceptable State values are UP, DOWN, DRAIN and INACTIVE\n"},
		{"OverSubscribe", "force:4", "FORCE:4", ""},
		{"Hidden", "y", "YES", ""},
		{"Hidden", "", "", "scontrol: error: Invalid input: st=\nscontrol: error: Acceptable Hidden values are YES and NO\n"},
		{"MaxTime", "1-0", "1-0", ""},
		{"MaxTime", "x", "x", "scontrol: error: Invalid input st=x\n"},
		{"MaxNodes", "UNLIMITED", "UNLIMITED", ""},
		{"MaxNodes", "x", "x", "scontrol: error: Invalid numeric value \"x\" for MaxNodes.\n"},
		{"GraceTime", "UNLIMITED", "UNLIMITED", "scontrol: error: Invalid GraceTime value: UNLIMITED\n"},
		{"PriorityTier", "70000", "70000", "scontrol: error: Invalid PriorityTier value: 70000\n"},
		{"PreemptMode", "bogus", "bogus", "scontrol: error: Invalid input: st=bogus\n"},
	}
	for _, x := range tests {
		var stderr bytes.Buffer
		in := &cli.Invocation{Name: "scontrol", Stderr: &stderr}
		p := api.Pair{Name: x.name, Value: x.value}
		ok := checkPartitionField(in, &p, "st")
		if ok != (x.stderr == "") || stderr.String() != x.stderr || p.Value != x.sent {
			t.Errorf("%s=%s: %v, %q, value %q", x.name, x.value, ok, stderr.String(), p.Value)
		}
	}
}
