package partition

import (
	"strings"
	"testing"
)

// Parsing must not copy the list of operands once per operand.
func TestParseConstraint_LinearCost(t *testing.T) {
	text := "a" + strings.Repeat("|a", maxConstraint/2-1)
	allocs := testing.AllocsPerRun(1, func() {
		if _, err := ParseConstraint(text); err != nil {
			t.Fatal(err)
		}
	})
	if allocs > 200 {
		t.Errorf("parsing took %v allocations, want at most 200", allocs)
	}
}
