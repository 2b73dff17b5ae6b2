package luaproc

import (
	"io"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

func TestKill_EndsChildrenThatHaveLeftTheProcessGroup(t *testing.T) {
	lua, err := Find("")
	if err != nil {
		t.Skip(err)
	}
	for name, command := range map[string]string{
		"sleeping":               `setsid sh -c 'echo; exec sleep 100'`,
		"without an environment": `setsid env -i /bin/sh -c 'echo; exec sleep 100'`,
		"inside execve":          `A='[ $((N+=1)) -lt 50000 ] && exec sh -c "$A"' N=0 setsid sh -c 'echo; eval "$A"'`,
		"forking":                `setsid sh -c 'echo; for i in $(seq 200); do sleep 100 & done'`,
	} {
		t.Run(name, func(t *testing.T) {
			for range 10 {
				p, err := (*Launcher)(nil).Start(lua, "os.execute([==["+command+"]==]); os.execute('sleep 100')")
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { closeAll(p.Output) })
				if err := p.Output.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
					t.Fatal(err)
				}
				_, startErr := p.Output.Read(make([]byte, 1))
				p.Kill()
				// Every child holds the pipe, so it ends only when all have exited.
				if rest, err := io.ReadAll(p.Output); startErr != nil || err != nil || len(rest) > 0 {
					t.Fatalf("start: %v; after Kill: output %q, error %v", startErr, rest, err)
				}
			}
		})
	}
}

func TestHasMark_IgnoresOtherUsersWhoCopyIt(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), "sleep", "100")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // it has been killed
	mark, uid := newMark(), uint32(os.Getuid())
	if err := unix.Prlimit(cmd.Process.Pid, unix.RLIMIT_RSS, &unix.Rlimit{Cur: mark, Max: mark}, nil); err != nil {
		t.Fatal(err)
	}
	p, err := procfs.NewProc(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	if own, other := hasMark(p, mark, uid), hasMark(p, mark, uid+1); !own || other {
		t.Errorf("hasMark = %v for its user and %v for another, want true and false", own, other)
	}
}
