package shellword

import (
	"os/exec"
	"strings"
	"testing"
)

func TestJoin_ShellReadsTheSameWords(t *testing.T) {
	words := []string{"/usr/bin/a-b", "", "a b", "it's", "$HOME", "`id`", "*", "~", "a\nb", `\`, "#x", "a;b"}
	out, err := exec.Command("sh", "-c", "printf '%s|' "+Join(words)).Output()
	if want := strings.Join(words, "|") + "|"; err != nil || string(out) != want {
		t.Errorf("the shell read %q (%v), want %q", out, err, want)
	}
}

func TestQuote_LeavesPlainWords(t *testing.T) {
	if got := Quote("c1:6817,c2:6817"); got != "c1:6817,c2:6817" {
		t.Errorf("got %s", got)
	}
}
