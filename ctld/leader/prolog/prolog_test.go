package prolog

import (
	"strings"
	"testing"
)

func TestEnvironment_BoundsValues(t *testing.T) {
	var e environment
	e.set("LONG", strings.Repeat("l,", 100_000))
	e.set("NUL", "a\x00b")
	if len(e) != 1 || len(e[0]) >= 128<<10 {
		t.Errorf("got %.40q, want only LONG, short enough for execve", e)
	}
}
