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

// run starts a shell with a tracker's marker, as the shepherd would, and returns its first line of
// output.
func run(t *testing.T, limitMB uint64, script string) (*Tracker, string) {
	t.Helper()
	tracker := (&Scanner{Socket: t.TempDir()}).NewTracker(shepherd.Key{Job: 7}, limitMB)
	cmd := exec.Command("sh", "-c", "read go; "+script)
	in, err1 := cmd.StdinPipe()
	out, err2 := cmd.StdoutPipe()
	if err := errors.Join(err1, err2, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		tracker.Kill(context.Background())
		in.Close()
		cmd.Wait()
	})
	mark := tracker.MarkerLimit()
	if err := unix.Prlimit(cmd.Process.Pid, mark.Resource, &unix.Rlimit{Cur: mark.Value, Max: unix.RLIM_INFINITY}, nil); err != nil {
		t.Fatal(err)
	}
	fmt.Fprintln(in)
	line, _ := bufio.NewReader(out).ReadString('\n')
	return tracker, strings.TrimSpace(line)
}

func TestTracker_FindsOrphanByMarker(t *testing.T) {
	own, line := run(t, 0, `echo $(env -i setsid sh -c 'sleep 30 >&- & echo $!')`)
	orphan, _ := strconv.Atoi(line)
	for tracker, want := range map[*Tracker]bool{
		own: true, own.scanner.NewTracker(shepherd.Key{Job: 8}, 0): false, (&Scanner{Socket: "another node"}).NewTracker(own.Key, 0): false,
	} {
		if pids, err := tracker.PIDs(); err != nil || slices.Contains(pids, orphan) != want {
			t.Errorf("job %v of %s has PIDs %v, orphan is %d: %v", tracker.Key, tracker.scanner.Socket, pids, orphan, err)
		}
	}
}

func TestSharedPagesCountOnce(t *testing.T) {
	tracker, _ := run(t, 25, `big=$(head -c 3M /dev/zero | tr '\0' x); exec 3<&0; for i in $(seq 12); do read end <&3 & done; echo; wait`)
	if kb := tracker.Stats().RSSKB; kb < 3<<10 || kb > 15<<10 || tracker.IsOverLimit() {
		t.Errorf("13 processes that share 3 MB have %d kB resident; over 25 MB: %v", kb, tracker.IsOverLimit())
	}
	tracker.LimitMB = 2
	if !tracker.IsOverLimit() {
		t.Error("IsOverLimit = false for 3 MB with a limit of 2 MB")
	}
}

func TestCPUTimeOfKilledProcessesCounts(t *testing.T) {
	tracker, _ := run(t, 0, `until read stat </proc/$$/stat; set -- $stat; [ ${14} -ge 3 ]; do :; done; echo; read end`)
	tracker.Stats()
	if err := tracker.KillForMemory(t.Context()); err != nil {
		t.Fatal(err)
	}
	if s := tracker.FinalStats(); s.UserUS < 30_000 || s.UserUS >= 60_000 || s.OOMKills != 1 {
		t.Errorf("after 30 ms of work: %+v", s)
	}
}
