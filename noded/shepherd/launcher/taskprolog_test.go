package launcher

import (
	"slices"
	"strings"
	"testing"
)

// A prolog's output changes the environment and the output of its task.
func TestApplyPrologOutput(t *testing.T) {
	var out strings.Builder
	env := applyPrologOutput([]byte("export A=1 = one \nprint  hello  you\nunset B\nexport C\nexport =x\nnonsense\nunset\nprint\nexport D=last"),
		[]string{"A=0", "B=2", "PATH=/bin"}, &out)
	if want := []string{"PATH=/bin", "A=1 = one ", "D=last"}; !slices.Equal(env, want) {
		t.Errorf("environment %q, want %q", env, want)
	}
	if want := "hello  you\n\n"; out.String() != want {
		t.Errorf("output %q, want %q", out.String(), want)
	}
}
