package procs

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"muster/noded/shepherd"
)

// run starts a shell in a box, marked as the shepherd does it, and waits for its first line.
func run(t *testing.T, limitMB uint64, script string) (*Box, string) {
	t.Helper()
	b := (&Finder{Socket: t.TempDir()}).Box(shepherd.Key{Job: 7}, limitMB)
	cmd := exec.Command("sh", "-c", "read go; "+script)
	in, err1 := cmd.StdinPipe()
	out, err2 := cmd.StdoutPipe()
	if err := errors.Join(err1, err2, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		b.Kill(context.Background())
		in.Close()
		cmd.Wait()
	})
	mark := b.Mark()
	if err := unix.Prlimit(cmd.Process.Pid, mark.Resource, &unix.Rlimit{Cur: mark.Value, Max: unix.RLIM_INFINITY}, nil); err != nil {
		t.Fatal(err)
	}
	fmt.Fprintln(in)
	line, _ := bufio.NewReader(out).ReadString('\n')
	return b, strings.TrimSpace(line)
}

func TestAnOrphanThatWasNeverSeenIsFound(t *testing.T) {
	b, line := run(t, 0, `echo $(env -i setsid sh -c 'sleep 30 >&- & echo $!')`)
	orphan, _ := strconv.Atoi(line)
	for box, want := range map[*Box]bool{
		b: true, b.procs.Box(shepherd.Key{Job: 8}, 0): false, (&Finder{Socket: "another node"}).Box(b.Key, 0): false,
	} {
		if pids, err := box.PIDs(); err != nil || slices.Contains(pids, orphan) != want {
			t.Errorf("job %v of %s has %v, the orphan is %d: %v", box.Key, box.procs.Socket, pids, orphan, err)
		}
	}
}

func TestSharedPagesCountOnce(t *testing.T) {
	b, _ := run(t, 25, `big=$(head -c 3M /dev/zero | tr '\0' x); exec 3<&0; for i in $(seq 12); do read end <&3 & done; echo; wait`)
	if kb := b.Stats().RSSKB; kb < 36<<10 || b.OverLimit() {
		t.Errorf("13 processes that share 3 MB have %d kB resident; over 25 MB: %v", kb, b.OverLimit())
	}
	b.Limit = 2
	if !b.OverLimit() {
		t.Error("3 MB are not over 2")
	}
}

func TestCPUTimeOfKilledProcessesCounts(t *testing.T) {
	b, _ := run(t, 0, `until read stat </proc/$$/stat; set -- $stat; [ ${14} -ge 3 ]; do :; done; echo; read end`)
	b.Stats()
	if err := b.KillForMemory(t.Context()); err != nil {
		t.Fatal(err)
	}
	if s := b.Final(); s.UserUS < 30_000 || s.UserUS >= 60_000 || s.OOMKills != 1 {
		t.Errorf("after 30 ms of work: %+v", s)
	}
}
