package env

import (
	"strings"
	"testing"
)

func TestExpandedPatternsAreBounded(t *testing.T) {
	if n := len(ExpandPattern(strings.Repeat("%x", 2000), &Names{Name: strings.Repeat("x", 1000)})); n > 16<<10 {
		t.Errorf("a name of %d bytes", n)
	}
}
