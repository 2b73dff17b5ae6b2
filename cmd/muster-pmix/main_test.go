//go:build pmix

package main

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/internal/fdpass"
	"muster/test/framework/checkout"
)

// The test binary acts as muster-pmix when it is started under that name.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "muster-pmix" {
		main()
		return
	}
	os.Exit(m.Run())
}

// hub gathers the fences of a program's nodes, as srun does.
type hub struct {
	t       *testing.T
	mu      sync.Mutex
	conns   []net.Conn
	fences  map[string]*api.Fence
	arrived map[string]int
	sent    map[int]uint64 // results sent, by node
}

func (h *hub) gather(m *api.Fence) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if m.Name == "" { // only an acknowledgment
		return
	}
	all := h.fences[m.Name]
	if all == nil {
		all = &api.Fence{Name: m.Name}
		h.fences[m.Name] = all
	}
	all.Pairs = append(all.Pairs, m.Pairs...)
	h.arrived[m.Name]++
	if h.arrived[m.Name] < int(m.Nodes) {
		return
	}
	for node, c := range h.conns {
		if len(m.Recipients) > 0 && !slices.Contains(m.Recipients, uint32(node)) {
			continue
		}
		h.sent[node]++
		all.Seq = h.sent[node]
		b, err := api.AppendMessage(nil, api.FrameChunk, all)
		if err != nil {
			h.t.Error(err)
		}
		c.Write(b)
	}
}

// startNode starts muster-pmix and returns the environments for its processes.
func (h *hub) startNode(start *api.PMIxStart) []api.PMIxTask {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		h.t.Fatal(err)
	}
	theirs := os.NewFile(uintptr(pair[0]), "theirs")
	f := os.NewFile(uintptr(pair[1]), "ours")
	ours, err := net.FileConn(f)
	if err != nil {
		h.t.Fatal(err)
	}
	f.Close()
	cmd := exec.Command(os.Args[0])
	cmd.Args[0] = "muster-pmix"
	cmd.ExtraFiles = []*os.File{theirs}
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		h.t.Fatal(err)
	}
	theirs.Close()
	b, err := api.AppendMessage(nil, api.FrameChunk, start)
	if err != nil {
		h.t.Fatal(err)
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(start.Dir, "daemon"), Net: "unix"})
	if err != nil {
		h.t.Fatal(err)
	}
	defer l.Close()
	next, err := l.File()
	if err != nil {
		h.t.Fatal(err)
	}
	defer next.Close()
	if err := fdpass.Write(ours.(*net.UnixConn), b, next); err != nil {
		h.t.Fatal(err)
	}
	var ready api.PMIxReady
	if _, err := readMessage(ours, &ready); err != nil || ready.Error != "" {
		h.t.Fatalf("muster-pmix failed to start: %v %s", err, ready.Error)
	}
	h.conns = append(h.conns, ours)
	go func() {
		for {
			m := &api.Fence{}
			if _, err := readMessage(ours, m); err != nil {
				return
			}
			h.gather(m)
		}
	}()
	h.t.Cleanup(func() {
		api.WriteFrame(ours, api.FrameEnd, nil)
		late := time.AfterFunc(5*time.Second, func() { cmd.Process.Kill() })
		if err := cmd.Wait(); err != nil {
			h.t.Errorf("muster-pmix ended with %v", err)
		}
		late.Stop()
		ours.Close()
	})
	return ready.Tasks
}

// compileClient builds a PMIx client and returns its path.
func compileClient(t *testing.T, source string) string {
	t.Helper()
	source = filepath.Join(checkout.Root(t), "cmd/muster-pmix", source)
	program := filepath.Join(t.TempDir(), "client")
	if out, err := exec.Command("sh", "-c", "cc -o "+program+" "+source+" $(pkg-config --cflags --libs pmix)").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}

// The library compresses the maps of a large program into binary data.
func TestClient_ReadsLayoutAndNames(t *testing.T) {
	program := compileClient(t, "testdata/layout.c")
	for _, size := range []uint32{2, 1200} {
		world := api.World{Name: "7.0"}
		for rank := range size {
			world.Nodes = append(world.Nodes, api.WorldNode{Name: fmt.Sprint("n", rank+1), Ranks: []uint32{rank}})
		}
		h := &hub{t: t, fences: map[string]*api.Fence{}, arrived: map[string]int{}, sent: map[int]uint64{}}
		tasks := h.startNode(&api.PMIxStart{World: world, Dir: t.TempDir()})
		client := exec.Command("timeout", "60", program)
		client.Env = append(os.Environ(), tasks[0].Env...)
		client.Stderr = os.Stderr
		out, err := client.Output()
		if want := fmt.Sprintf("%d ranks, the last on n%[1]d, service is here\n", size); err != nil || string(out) != want {
			t.Errorf("got %q and error %v, want %q", out, err, want)
		}
	}
}

// Any user on a node can reach the server, and the library trusts the identity that clients claim.
// Joining a program must therefore require its secret.
func TestJoin_RequiresSecret(t *testing.T) {
	program := compileClient(t, "testdata/join.c")
	h := &hub{t: t, fences: map[string]*api.Fence{}, arrived: map[string]int{}, sent: map[int]uint64{}}
	world := api.World{Name: "7.0", Secret: "secret", Nodes: []api.WorldNode{{Name: "n1", Ranks: []uint32{0, 1}}}}
	tasks := h.startNode(&api.PMIxStart{World: world, Dir: t.TempDir()})
	for _, c := range []struct {
		rank int
		more string
		in   bool
	}{{0, "", true}, {1, "PMIX_NAMESPACE=7.0", false}, {1, "PMIX_NAMESPACE=7.0.", false}} {
		join := exec.Command("timeout", "20", program)
		join.Env = append(append(os.Environ(), tasks[c.rank].Env...), "X=", c.more)
		if err := join.Run(); (err == nil) != c.in {
			t.Errorf("with %q rank %d: %v", c.more, c.rank, err)
		}
	}
}

// Open MPI processes can communicate across two nodes, both with a full data exchange and with
// on-demand requests.
func TestOpenMPI(t *testing.T) {
	program := filepath.Join(t.TempDir(), "ring")
	if out, err := exec.Command("mpicc.openmpi", "-o", program, filepath.Join(checkout.Root(t), "test/e2e/mpi/testdata/ring.c")).CombinedOutput(); err != nil {
		t.Skipf("needs Open MPI: apt-get install openmpi-bin libopenmpi-dev\n%s", out)
	}
	for setting, asks := range map[string]bool{"OMPI_MCA_pmix_base_collect_data=1": false, "OMPI_MCA_pmix_base_collect_data=0": true} {
		t.Run(setting, func(t *testing.T) {
			h := &hub{t: t, fences: map[string]*api.Fence{}, arrived: map[string]int{}, sent: map[int]uint64{}}
			world := api.World{Name: "7.0", Nodes: []api.WorldNode{{Name: "n1", Ranks: []uint32{0, 1}}, {Name: "n2", Ranks: []uint32{2, 3}}}}
			var tasks []api.PMIxTask
			for here := range world.Nodes {
				tasks = append(tasks, h.startNode(&api.PMIxStart{World: world, NodeIndex: uint32(here), Dir: t.TempDir()})...)
			}
			outs := make([]bytes.Buffer, len(tasks))
			var running sync.WaitGroup
			for i, task := range tasks {
				cmd := exec.Command("timeout", "30", program)
				cmd.Env = append(append(os.Environ(), task.Env...), setting, "OMPI_MCA_btl=self,vader,tcp", "OMPI_MCA_btl_tcp_if_include=lo",
					"OMPI_MCA_pml=ob1", "OMPI_MCA_mpi_yield_when_idle=1", "SLURM_NODELIST=n[1-2]", "SLURM_JOBID=7", "SLURM_STEPID=0", "SLURM_STEP_ID=0") // Open MPI looks for PMIx only inside a step
				cmd.Stdout = &outs[i]
				cmd.Stderr = &outs[i]
				running.Go(func() { cmd.Run() })
			}
			running.Wait()
			for i, out := range outs {
				if want := fmt.Sprintf("rank %d of 4 ring %d sum 6\n", i, []int{10, 3, 6, 10}[i]); strings.TrimSpace(out.String())+"\n" != want {
					t.Errorf("%swant\n%s", out.String(), want)
				}
			}
			h.mu.Lock()
			defer h.mu.Unlock()
			asked := 0
			for name := range h.arrived {
				if strings.HasPrefix(name, "get ") {
					asked++
				}
			}
			if asks != (asked > 0) {
				t.Errorf("got %d on-demand requests", asked)
			}
		})
	}
}
