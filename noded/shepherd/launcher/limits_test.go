package launcher

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"muster/noded/shepherd"

	"golang.org/x/sys/unix"
)

// Limits that a child already inherits are skipped, because setting one costs two injected calls.
func TestInheritedLimits_Differing(t *testing.T) {
	own := func(resource int) unix.Rlimit {
		var l unix.Rlimit
		if err := unix.Prlimit(0, resource, nil, &l); err != nil {
			t.Fatal(err)
		}
		return l
	}
	list := []shepherd.Limit{
		{Name: "CPU", Resource: unix.RLIMIT_CPU, Value: own(unix.RLIMIT_CPU).Cur},
		{Name: "STACK", Resource: unix.RLIMIT_STACK, Value: own(unix.RLIMIT_STACK).Cur - 4096},
		{Name: "NOFILE", Resource: unix.RLIMIT_NOFILE, Value: own(unix.RLIMIT_NOFILE).Cur},
		{Name: "NONE", Resource: 99, Value: 1},
	}
	if own(unix.RLIMIT_STACK).Cur == unix.RLIM_INFINITY {
		list[1].Value = 8 << 20
	}
	// Use a child not written in Go, so that nothing raises its limit.
	child := exec.Command("/bin/sh", "-c", "ulimit -n; read end")
	in, err := child.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := child.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		in.Close()
		child.Wait()
	}()
	var files uint64
	if _, err := fmt.Fscan(out, &files); err != nil {
		t.Fatal(err)
	}
	b := newInheritedLimits()
	for _, c := range []struct {
		files uint64
		want  string
	}{{files, "STACK NONE"}, {files - 1, "STACK NOFILE NONE"}, {files, "STACK NONE"}} {
		list[2].Value = c.files
		var got []string
		for _, l := range b.differing(list, child.Process.Pid) {
			got = append(got, l.Name)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("differing limits = %v, want %s", got, c.want)
		}
	}
}
