package lab

import (
	"regexp"
	"strings"
	"testing"

	"muster/test/framework/lab"
)

// watchScript collects the command lines of all processes in the file "seen".
const watchScript = `while :; do ps -eww -o args >>seen; sleep 0.02; done >/dev/null 2>&1 &`

// terminalScript runs its arguments in a terminal, and pastes its own input at the prompt for a token.
const terminalScript = `python3 -c '
import os, pty, sys
pid, terminal = pty.fork()
if pid == 0:
    os.execvp(sys.argv[1], sys.argv[1:])
try:
    while text := os.read(terminal, 4096):
        os.write(1, text)
        if text.endswith(b"Token: "):
            os.write(terminal, sys.stdin.buffer.read() + b"\r")
except OSError:
    pass
sys.exit(os.wait()[1] != 0)' `

func TestJoin_HidesTokenFromOtherUsers(t *testing.T) {
	t.Parallel()
	l := lab.Start(t, lab.Config{NoCluster: true})
	for _, server := range l.Servers {
		server.MustRun(t, "bob", watchScript)
	}
	printed, err := l.Init()
	if err != nil {
		t.Fatal(err)
	}
	command := regexp.MustCompile(`muster join --.*`).FindString(printed)
	token := regexp.MustCompile(`muster1-\S+`).FindString(printed)
	second := l.Servers[1]
	screen, err := second.RunWithInput("alice", terminalScript+"sudo "+command, token)
	if err != nil {
		t.Fatal(err)
	}
	wantText(t, screen, "Node gpu2 has registered")
	seen := second.MustRun(t, "bob", "sort -u seen")
	wantText(t, seen, "muster join --controllers")
	for place, text := range map[string]string{"process list": seen, "terminal": screen, "journal": second.MustRun(t, "root", "journalctl")} {
		if strings.Contains(text, token) {
			t.Errorf("the token appears in the %s", place)
		}
	}
}
