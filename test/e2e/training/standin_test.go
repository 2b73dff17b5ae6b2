package training

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// Files in the job's directory. testdata/observe.py uses them as well.
const (
	presenceFile = "presence.log" // every rank appends a line ten times a second, even if it is blocked
	throttleFile = "throttle"     // slows the training down, so that it cannot end before a fault
	crashFile    = "crash"        // makes rank 1 of the first attempt fail
)

const (
	totalSteps     = 100 // as in train.py
	fullSpeedSteps = 12  // steps of each run that are never throttled; they include a checkpoint
	shardsPerStep  = 12  // divided among the ranks, so that the weights do not depend on their number
	exitResume     = 75
)

// TestMain runs one rank of the stand-in trainer if the binary is called as torchrun.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) != "torchrun" {
		os.Exit(m.Run())
	}
	status, err := runRank()
	if err != nil {
		fmt.Fprintf(os.Stderr, "rank %s: %v\n", os.Getenv("SLURM_PROCID"), err)
		os.Exit(1)
	}
	os.Exit(min(status, 1)) // torchrun hides the status of its workers
}

// runRank behaves like train.py: every step needs all ranks, rank 0 saves a checkpoint every ten
// steps, and a rank fails if a peer closes its connection. It returns the exit status.
func runRank() (int, error) {
	// The Go runtime would ignore the signal, which kills torchrun.
	warnings := make(chan os.Signal, 1)
	signal.Notify(warnings, syscall.SIGUSR1)
	go func() {
		<-warnings
		os.Exit(128 + int(syscall.SIGUSR1))
	}()
	run := cmp.Or(os.Getenv("SLURM_RESTART_COUNT"), "0") + "." + os.Getenv("SLURM_STEP_ID")
	if err := startPresenceLog(run); err != nil {
		return 0, err
	}
	g, err := joinGroup(run)
	if err != nil {
		return 0, err
	}
	saved, err := loadCheckpoint()
	if err != nil {
		return 0, err
	}
	g.logf("starting after step %d", saved.step)
	weights := saved.weights
	for step := saved.step + 1; step <= totalSteps; step++ {
		if g.rank == 1 && run == "0.0" && exists(crashFile) {
			return 0, errors.New("the loss is not a number")
		}
		weights, err = g.allReduce(gradient(weights, step, g.rank, g.size))
		if err != nil {
			return 0, err
		}
		if step > saved.step+fullSpeedSteps && exists(throttleFile) {
			time.Sleep(400 * time.Millisecond)
		}
		g.logf("step %d: done", step)
		var warned uint64
		if exists(os.Getenv("MUSTER_CHECKPOINT_FILE")) {
			warned = 1
		}
		warnedRanks, err := g.allReduce(warned)
		if err != nil {
			return 0, err
		}
		if warnedRanks > 0 || step%10 == 0 {
			if err := g.save(checkpoint{step: step, weights: weights}); err != nil {
				return 0, err
			}
		}
		if warnedRanks > 0 {
			return exitResume, nil
		}
	}
	g.logf("weights %016x", weights)
	return 0, nil
}

// gradient returns a rank's contribution to the next weights. A step or shard that is lost or applied
// twice changes all later weights.
func gradient(weights uint64, step, rank, size int) uint64 {
	var sum uint64
	for shard := rank; shard < shardsPerStep; shard += size {
		mixed := (weights + uint64(step*shardsPerStep+shard)) * 0x9e3779b97f4a7c15
		sum += mixed ^ mixed>>29
	}
	return sum
}

// startPresenceLog appends to presenceFile until the process ends.
func startPresenceLog(run string) error {
	log, err := os.OpenFile(presenceFile, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	line := fmt.Sprintln(run, os.Getenv("SLURM_PROCID"), os.Getenv("SLURMD_NODENAME"), os.Getpid(), os.Getenv("SLURM_JOB_NODELIST"))
	go func() {
		for {
			log.WriteString(line)
			time.Sleep(100 * time.Millisecond)
		}
	}()
	return nil
}

// checkpoint is the state of the training after a step.
type checkpoint struct {
	step    int
	weights uint64
}

func loadCheckpoint() (checkpoint, error) {
	var c checkpoint
	text, err := os.ReadFile("checkpoint")
	if errors.Is(err, fs.ErrNotExist) {
		return c, nil
	}
	if err != nil {
		return c, err
	}
	_, err = fmt.Sscan(string(text), &c.step, &c.weights)
	return c, err
}

// group connects a rank to its peers.
type group struct {
	rank, size int
	peers      []net.Conn // all other ranks for rank 0, and otherwise only rank 0
}

// joinGroup connects all ranks of a run to rank 0 at --rdzv-endpoint. Concurrent tests would share
// its port, so rank 0 chooses a free port and publishes it in a file.
func joinGroup(run string) (*group, error) {
	g := &group{}
	if _, err := fmt.Sscan(os.Getenv("SLURM_PROCID")+" "+os.Getenv("SLURM_NTASKS"), &g.rank, &g.size); err != nil {
		return nil, fmt.Errorf("read SLURM_PROCID and SLURM_NTASKS: %w", err)
	}
	_, endpoint, _ := strings.Cut(strings.Join(os.Args, " "), "--rdzv-endpoint=")
	host, _, _ := strings.Cut(endpoint, ":")
	if host == "" {
		return nil, errors.New("--rdzv-endpoint names no host")
	}
	portFile := "port." + run
	if g.rank == 0 {
		return g, g.acceptPeers(host, portFile)
	}
	for !exists(portFile) {
		time.Sleep(10 * time.Millisecond)
	}
	port, err := os.ReadFile(portFile)
	if err != nil {
		return nil, err
	}
	conn, err := net.Dial("tcp", net.JoinHostPort(host, string(port)))
	g.peers = []net.Conn{conn}
	return g, err
}

func (g *group) acceptPeers(host, portFile string) error {
	listener, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return err
	}
	defer listener.Close()
	if err := replaceFile(portFile, strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)); err != nil {
		return err
	}
	for len(g.peers) < g.size-1 {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		g.peers = append(g.peers, conn)
	}
	return nil
}

// allReduce returns the sum of the values of all ranks.
func (g *group) allReduce(value uint64) (uint64, error) {
	if g.rank != 0 {
		if err := g.send(value); err != nil {
			return 0, err
		}
		return g.receiveSum()
	}
	sum, err := g.receiveSum()
	if err != nil {
		return 0, err
	}
	return sum + value, g.send(sum + value)
}

func (g *group) send(value uint64) error {
	for _, peer := range g.peers {
		if err := binary.Write(peer, binary.BigEndian, value); err != nil {
			return err
		}
	}
	return nil
}

func (g *group) receiveSum() (uint64, error) {
	var sum uint64
	for _, peer := range g.peers {
		var value uint64
		if err := binary.Read(peer, binary.BigEndian, &value); err != nil {
			return 0, fmt.Errorf("lost a peer: %w", err)
		}
		sum += value
	}
	return sum, nil
}

// save returns on every rank once rank 0 has written the checkpoint.
func (g *group) save(c checkpoint) error {
	if g.rank == 0 {
		if err := replaceFile("checkpoint", fmt.Sprintln(c.step, c.weights)); err != nil {
			return err
		}
	}
	_, err := g.allReduce(0)
	return err
}

func (g *group) logf(format string, args ...any) {
	if g.rank == 0 {
		fmt.Printf(format+"\n", args...)
	}
}

func replaceFile(path, text string) error {
	if err := os.WriteFile(path+".tmp", []byte(text), 0o644); err != nil {
		return err
	}
	return os.Rename(path+".tmp", path)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
