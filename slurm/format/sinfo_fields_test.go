package format

import (
	"testing"

	"muster/api"
)

func TestPartitionState(t *testing.T) {
	for state, want := range map[string]string{"UP": "up", "DOWN": "down", "DRAIN": "drain", "INACTIVE": "inactive"} {
		if got := PartitionState(state); got != want {
			t.Errorf("%s: %q, want %q", state, got, want)
		}
	}
}

// The * of the default partition is kept, no matter how narrow the column is.
func TestSinfo_KeepsDefaultPartitionStar(t *testing.T) {
	g := &NodeGroup{Part: &api.PartitionRecord{Name: "debug", Default: true}}
	for format, want := range map[string]string{
		"%P|": "debug*|", "%5P|": "debu*|", "%.5P|": "debu*|", "%1P|": "*|", "%6P|": "debug*|", "%8P|": "debug*  |", "%.8P|": "  debug*|", "%3R|": "deb|",
	} {
		table := ParseLetterFormat(format, NodeFields())
		if got := string(table.AppendRow(nil, testContext(t), g)); got != want+"\n" {
			t.Errorf("%s: %q, want %q", format, got, want)
		}
	}
	g.Part.Default = false
	table := ParseLetterFormat("%4P|", NodeFields())
	if got := string(table.AppendRow(nil, testContext(t), g)); got != "debu|\n" {
		t.Errorf("non-default partition: got %q", got)
	}
}
