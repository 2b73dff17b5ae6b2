// Command load submits separate jobs, each with a script and an environment of its own,
// over many connections to an agent, and says how many were acknowledged and how
// long that took. test/bench/run.sh runs it on a cluster (BENCH=…).
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/user"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"muster/api"
	"muster/internal/wire"
	"muster/job"
	"muster/test/daemons"
)

// garbage is by how many percent this program's heap grows before it is collected: it holds next
// to nothing, and shares the processors with the cluster.
const garbage = 1000

func main() {
	l := &load{}
	flag.IntVar(&l.connections, "connections", 64, "connections, each with one submit at a time")
	flag.DurationVar(&l.lasts, "for", 10*time.Second, "how long to submit")
	flag.IntVar(&l.jobs, "jobs", 0, "submit so many, however long that takes")
	flag.IntVar(&l.script, "script", 2048, "bytes of each script")
	flag.IntVar(&l.environment, "environment", 4096, "bytes of each environment")
	flag.BoolVar(&l.hold, "hold", true, "submit jobs that are held, so that none runs")
	flag.DurationVar(&l.patience, "patience", time.Minute, "how long each submit is tried for")
	flag.DurationVar(&l.pause, "pause", 0, "mean time between two submits of a connection")
	flag.BoolVar(&l.sbatch, "sbatch", false, "submit by the command sbatch, which is in PATH, and count its start, too")
	as := flag.String("as", "", "user who submits; needs root")
	programs := flag.String("programs", os.Getenv("BENCH_BIN"), "directory of the daemons' programs, to find their processes")
	flag.Parse()
	if err := errors.Join(become(*as), l.run(*programs)); err != nil {
		fmt.Fprintln(os.Stderr, "load:", err)
		os.Exit(1)
	}
}

// become makes this process one of a user's, since the agent asks the kernel who calls.
func become(name string) error {
	if name == "" {
		return nil
	}
	u, err := user.Lookup(name)
	if err != nil {
		return err
	}
	uid, _ := strconv.Atoi(u.Uid) // numbers, by os/user on this system
	gid, _ := strconv.Atoi(u.Gid)
	if err := errors.Join(syscall.Setgroups([]int{gid}), syscall.Setgid(gid), syscall.Setuid(uid)); err != nil {
		return fmt.Errorf("become user %s: %w", name, err)
	}
	return nil
}

// load is one run.
type load struct {
	connections, script, environment int
	jobs                             int          // 0: as many as there is time for
	begun                            atomic.Int64 // submits
	lasts, patience, pause           time.Duration
	hold, sbatch                     bool
	commands, login                  []byte // lines of scripts, of which each job has others; the environment that all have

	mu      sync.Mutex
	times   []time.Duration // of acknowledged submits
	entries map[uint64]int  // jobs, by the raft entry that they went into
	refused map[string]int  // submits, by the text of the refusal
}

func (l *load) run(programs string) error {
	l.entries = map[uint64]int{}
	l.refused = map[string]int{}
	for len(l.commands) < 1<<20+l.script {
		l.commands = fmt.Appendf(l.commands, "srun ./solve --input=run/%08x.in --seed=%d --output=run/%08x.out\n", rand.Uint32(), rand.Uint32(), rand.Uint32())
	}
	for n := range l.environment/64 + 1 {
		l.login = fmt.Appendf(l.login, "SITE_LIBRARY_%d=/opt/site/software/library-%d/%d.%d/lib64:/opt/site/modules/%x\x00", n, n*7919%1000, n%9, n%4, n*2654435761)
	}
	debug.SetGCPercent(garbage)
	cpu, memory := used(programs)
	begun := time.Now()
	var all sync.WaitGroup
	for range l.connections {
		all.Go(func() { l.connection(begun.Add(l.lasts)) })
	}
	all.Wait()
	took := time.Since(begun)
	if len(l.times) == 0 {
		return fmt.Errorf("no job was acknowledged: %v", l.refused)
	}
	slices.Sort(l.times)
	part := func(percent int) string {
		return fmt.Sprintf("%.1f", float64(l.times[len(l.times)*percent/100].Microseconds())/1000)
	}
	n := len(l.times)
	fmt.Printf("%d jobs acknowledged in %.1f s: %.0f jobs/s, %.1f in a raft entry; median %s ms, 95 %% %s ms, 99 %% %s ms, longest %s ms\n",
		n, took.Seconds(), float64(n)/took.Seconds(), float64(n)/float64(len(l.entries)), part(50), part(95), part(99),
		fmt.Sprintf("%.1f", float64(l.times[n-1].Microseconds())/1000))
	for text, times := range l.refused {
		fmt.Printf("refused %d times: %s\n", times, text)
	}
	after, now := used(programs)
	for name, ms := range after {
		fmt.Printf("%s: %.2f ms CPU a job, %d MB resident, %d MB before\n", name, float64(ms-cpu[name])/float64(n), now[name], memory[name])
	}
	return nil
}

// used is the CPU time in milliseconds and the memory in MB of the cluster's daemons, by kind.
func used(programs string) (cpu, memory map[string]int) {
	cpu = map[string]int{}
	memory = map[string]int{}
	for _, d := range daemons.Of(programs) {
		cpu[d.Name] += d.CPU()
		memory[d.Name] += d.ResidentMB()
	}
	return cpu, memory
}

// more tells whether another job is to be submitted.
func (l *load) more(until time.Time) bool {
	if l.jobs > 0 {
		return l.begun.Add(1) <= int64(l.jobs)
	}
	return time.Now().Before(until)
}

// connection submits one job after the other until there are enough or the time is up.
func (l *load) connection(until time.Time) {
	client := api.New(cmp.Or(os.Getenv(api.SocketEnv), api.DefaultSocket))
	defer client.Close()
	client.SetTimeout(l.patience)
	for l.more(until) {
		if l.pause > 0 {
			time.Sleep(time.Duration(rand.Int64N(2 * int64(l.pause))))
		}
		begun := time.Now()
		end, err := l.submit(client)
		took := time.Since(begun)
		l.mu.Lock()
		if err != nil {
			l.refused[err.Error()]++
		} else {
			l.times = append(l.times, took)
			l.entries[end.Index]++
		}
		l.mu.Unlock()
	}
}

// submit submits one job. That of a command has an entry of its own, as far as anybody can tell.
func (l *load) submit(client *api.Client) (*api.End, error) {
	if !l.sbatch {
		return client.Do(&api.Call{Method: api.MethodSubmit, Body: wire.Encode(nil, l.request())}, func([]byte) error { return nil })
	}
	out, err := exec.Command("sbatch", "-H", "-D", "/", "-o", "/dev/null", "--wrap", "true").CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("sbatch: %w: %s", err, out)
	}
	return &api.End{Index: rand.Uint64()}, nil
}

// request asks for a job whose script and environment no other has: in the environment, as in those
// of one user's jobs, a single variable is another one.
func (l *load) request() *api.SubmitRequest {
	own := strconv.FormatUint(rand.Uint64(), 36)
	return &api.SubmitRequest{
		Script:      filled("#!/bin/sh\n# "+own+"\n", l.commands[rand.IntN(1<<20):], l.script),
		Environment: filled("OWN="+own+"\x00", l.login, l.environment),
		Jobs: []api.SubmitJob{{Hold: l.hold, Request: job.Request{Name: "load", Memory: job.Memory{Per: job.MemoryPerNode, MB: 10},
			Batch: job.Batch{WorkDir: "/", Stdout: "/dev/null"}}}},
	}
}

// filled is a text with as much of another behind it as makes it so long; or itself if it is longer.
func filled(text string, more []byte, size int) []byte {
	return append([]byte(text), more[:max(0, size-len(text))]...)
}
