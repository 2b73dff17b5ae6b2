package e2e

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/internal/x11"
	"muster/test/framework/cluster"
)

const (
	x11Setup   = "l\x00\x0b\x00\x00\x00" // little-endian, version 11.0
	realCookie = "the real cookie!"
)

// startEchoDisplay serves a TCP display, as sshd does, that echoes the input of clients with
// realCookie. It returns DISPLAY and XAUTHORITY.
func startEchoDisplay(t *testing.T) []string {
	var l net.Listener
	number := 10000
	for err := error(syscall.EADDRINUSE); err != nil; {
		if !errors.Is(err, syscall.EADDRINUSE) {
			t.Fatal(err)
		}
		number++
		l, err = net.Listen("tcp4", "127.0.0.1:"+strconv.Itoa(x11.BasePort+number))
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer c.Close()
				if _, err := x11.ReadSetup(c, func(b []byte) bool { return string(b) == realCookie }); err == nil {
					io.Copy(c, c)
				}
			}()
		}
	}()
	authority := filepath.Join(t.TempDir(), "Xauthority")
	if err := os.WriteFile(authority, x11.Authority("", strconv.Itoa(number), []byte(realCookie)), 0o600); err != nil {
		t.Fatal(err)
	}
	return []string{fmt.Sprintf("DISPLAY=localhost:%d.0", number), "XAUTHORITY=" + authority}
}

// Verifies: srun option x11
// Verifies: salloc option x11
func TestX11(t *testing.T) {
	t.Parallel()
	c := cluster.Up(t, "--controllers", "1", "--nodes", "2")
	display := startEchoDisplay(t)
	t.Run("connections", func(t *testing.T) { testX11Connections(t, c, display) })

	const show = `sh -c 'case $XAUTHORITY in */x11/Xauthority) echo $SLURMD_NODENAME; esac' | sort | xargs`
	for _, tc := range []shellCase{
		{"all", `srun -N2 --x11 ` + show, "n1 n2\n"},
		{"first", `srun -N2 --x11=first ` + show, "n1\n"},
		{"none", `srun -N2 ` + show, "\n"},
		{"last of the allocation", `salloc -N2 --x11=last srun ` + show, "n2\n"},
		{"step in a job without --x11", `salloc -N2 srun -N1 -n1 -w n2 --x11=first ` + show, "n2\n"},
		{"from outside the job", `salloc --x11 sh -c 'env -u SLURM_JOB_ID -u SLURM_JOBID srun --jobid=$SLURM_JOB_ID printenv XAUTHORITY' | grep -vc /x11/`, "1\n"},
		{"no display", `env -u DISPLAY srun --x11 true 2>&1; echo $?`, "srun: error: No DISPLAY variable set, cannot setup x11 forwarding.\n255\n"},
		{"no cookie", `XAUTHORITY=/dev/null salloc --x11 true 2>&1 | grep -c 'Could not retrieve magic cookie'`, "1\n"},
		{"step without a display", `salloc -Q --x11 env -u DISPLAY srun echo ran 2>&1 | grep -c 'gets no display\|^ran'`, "2\n"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := &session{Cluster: c, t: t, dir: t.TempDir()}
			stdout, stderr, _ := s.runCommand("env", display[0], display[1], "timeout", "-s", "KILL", "40", "sh", "-c", tc.command)
			if stdout != tc.want {
				t.Errorf("%s\noutput %q, want %q\n%s", tc.command, stdout, tc.want, stderr)
			}
		})
	}
}

// testX11Connections acts as the X clients of a task, which share the test's network.
func testX11Connections(t *testing.T, c *cluster.Cluster, display []string) {
	srun := exec.Command(filepath.Join(c.Bin, "srun"), "--x11", "-w", "n1", "sh", "-c",
		`trap 'echo signaled; exit' USR1; echo $DISPLAY $XAUTHORITY; while :; do sleep 0.1; done`)
	srun.Env = append(c.Env(), display...)
	stdout, err := srun.StdoutPipe()
	if err == nil {
		err = srun.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	defer srun.Process.Kill()
	defer time.AfterFunc(2*time.Minute, func() { srun.Process.Kill() }).Stop()
	out := bufio.NewReader(stdout)
	var number int
	var authority string
	if _, err := fmt.Fscanf(out, "localhost:%d.0 %s\n", &number, &authority); err != nil {
		t.Fatal(err)
	}
	file, err := os.ReadFile(authority)
	if err != nil || bytes.Contains(file, []byte(realCookie)) {
		t.Fatalf("want a substitute cookie on the node, got %q, error %v", file, err)
	}
	if info, err := os.Stat(authority); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("other users can read the authority file: %v, error %v", info, err)
	}
	cookie := file[len(file)-16:]
	connect := func(cookie []byte) net.Conn {
		conn, err := net.Dial("tcp4", "127.0.0.1:"+strconv.Itoa(x11.BasePort+number))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		conn.SetDeadline(time.Now().Add(time.Minute))
		conn.Write(x11.SetupRequest([]byte(x11Setup), cookie))
		return conn
	}
	for _, wrong := range []string{"", realCookie} {
		if reply, _ := io.ReadAll(connect([]byte(wrong))); !strings.Contains(string(reply), x11.ErrBadCookie.Error()) {
			t.Errorf("a client with cookie %q got %q", wrong, reply)
		}
	}

	stalled := connect(cookie)
	go stalled.Write(make([]byte, 64<<20))
	var data []byte
	for i := range 500_000 {
		data = strconv.AppendInt(data, int64(i), 10)
	}
	client := connect(cookie)
	go client.Write(data)
	got := make([]byte, len(data))
	if _, err := io.ReadFull(client, got[:1000]); err != nil {
		t.Fatal(err)
	}
	c.Kill("noded/n1")
	c.Start("noded/n1")
	if _, err := io.ReadFull(client, got[1000:]); err != nil || !bytes.Equal(got, data) {
		t.Fatalf("data was lost or changed across a restart of noded; error %v", err)
	}

	srun.Process.Signal(syscall.SIGUSR1)
	if rest, _ := io.ReadAll(out); string(rest) != "signaled\n" {
		t.Errorf("with a stalled X client, a signal resulted in the output %q", rest)
	}
	srun.Wait()
	if _, err := client.Read(got); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("a connection outlived the step: %v", err)
	}
	s := &session{Cluster: c, t: t}
	s.await("the removal of the authority file", func() bool {
		_, err := os.Stat(authority)
		return errors.Is(err, os.ErrNotExist)
	})
}
