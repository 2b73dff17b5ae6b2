//go:build full

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"muster/internal/x11"
	"muster/test/framework/cluster"
)

// A real X client in a task reaches a real X server that requires a cookie.
func TestX11_Xvfb(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"Xvfb", "xauth", "xdpyinfo"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%s is not installed; see test/packages.sh", program)
		}
	}
	dir := t.TempDir()
	serverAuthority := filepath.Join(dir, "server")
	if err := os.WriteFile(serverAuthority, x11.Authority("", "", []byte(realCookie)), 0o600); err != nil {
		t.Fatal(err)
	}
	xvfb := exec.Command("Xvfb", "-displayfd", "1", "-auth", serverAuthority, "-listen", "tcp", "-noreset", "-screen", "0", "321x123x24")
	stdout, err := xvfb.StdoutPipe()
	if err == nil {
		err = xvfb.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer xvfb.Wait()
	defer xvfb.Process.Signal(os.Interrupt)
	var number int
	if _, err := fmt.Fscan(stdout, &number); err != nil {
		t.Fatalf("read the display number of Xvfb: %v", err)
	}
	display := ":" + strconv.Itoa(number)
	authority := filepath.Join(dir, "client")
	if out, err := exec.Command("xauth", "-f", authority, "add", display, ".", fmt.Sprintf("%x", realCookie)).CombinedOutput(); err != nil {
		t.Fatalf("xauth: %v\n%s", err, out)
	}

	c := cluster.Up(t, "--controllers", "1", "--nodes", "2", "--cpus", "2")
	// The nodes share the X server's host, so the client also checks that it does not connect directly.
	const client = `sh -c 'test $XAUTHORITY != $ORIGINAL && xdpyinfo'`
	for _, tc := range []shellCase{
		{"local display", `srun -N2 -n4 --x11 ` + client, "4\n"},
		{"TCP display", `DISPLAY=localhost$DISPLAY.0 srun --x11 ` + client, "1\n"},
		{"salloc", `salloc -N2 --x11 srun ` + client, "2\n"},
		{"nested steps", `salloc -N2 --x11 srun --interactive srun ` + client, "2\n"},
		{"heterogeneous job", `srun --x11 ` + client + ` : ` + client, "2\n"},
		{"terminal", `script -qec 'srun --x11 --pty xdpyinfo' /dev/null`, "1\n"},
		{"no cookie in the task", `srun --x11 env XAUTHORITY=/dev/null xdpyinfo`, "0\n"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := &session{Cluster: c, t: t, dir: t.TempDir()}
			stdout, stderr, _ := s.runCommand("env", "DISPLAY="+display, "XAUTHORITY="+authority, "ORIGINAL="+authority,
				"timeout", "-s", "KILL", "40", "sh", "-c", tc.command+" | grep -c '321x123 pixels'")
			if stdout != tc.want {
				t.Errorf("%s\n%q clients reached the display, want %q\n%s", tc.command, stdout, tc.want, stderr)
			}
		})
	}
}
