package pmi

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"muster/test/framework/checkout"
)

// Processes linked against the real libpmi2 can communicate across two nodes.
func TestLibrary(t *testing.T) {
	client := filepath.Join(t.TempDir(), "client")
	if out, err := exec.Command("cc", "-o", client, filepath.Join(checkout.Root(t), "noded/steps/pmi/testdata/client.c"), "-lpmi2").CombinedOutput(); err != nil {
		if _, missing := os.Stat("/usr/include/slurm/pmi2.h"); missing != nil {
			t.Skip("needs a C compiler and libpmi2: apt-get install gcc libpmi2-0-dev")
		}
		t.Fatalf("%v\n%s", err, out)
	}
	var running sync.WaitGroup
	defer running.Wait()
	for _, n := range newServers(t) {
		for _, rank := range n.Ranks {
			running.Go(func() {
				out, err := runClient(n, rank, client, fmt.Sprint(n.Ranks[0]))
				next := (rank + 1) % n.Size
				want := fmt.Sprintf("rank %d of %d: next has 2=%d; node has made by %d; map (vector,(0,1,2),(1,1,1)) port port 7\n", rank, n.Size, next*next, n.Ranks[0])
				if err != nil || out != want {
					t.Errorf("rank %d: %v\n%swant\n%s", rank, err, out, want)
				}
			})
		}
	}
}

// runClient runs a process as noded does, with the PMI connection on file descriptor 3.
func runClient(n *Server, rank int, program string, args ...string) (string, error) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", err
	}
	theirs := os.NewFile(uintptr(pair[0]), "theirs")
	f := os.NewFile(uintptr(pair[1]), "ours")
	ours, err := net.FileConn(f)
	f.Close()
	if err != nil {
		return "", err
	}
	served := make(chan error, 1)
	go func() {
		served <- n.Serve(ours, rank, nil)
		ours.Close()
	}()
	var out bytes.Buffer
	cmd := exec.Command(program, args...)
	cmd.Env = []string{"PMI_FD=3", "PMI_JOBID=" + n.Name, fmt.Sprintf("PMI_RANK=%d", rank), fmt.Sprintf("PMI_SIZE=%d", n.Size)}
	cmd.ExtraFiles = []*os.File{theirs}
	cmd.Stdout = &out
	cmd.Stderr = &out
	err = cmd.Run()
	theirs.Close()
	if ended := <-served; err == nil {
		err = ended
	}
	return out.String(), err
}
