//go:build full

package chaos

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"muster/api"
	"muster/job"
	"muster/test/framework/cluster"
)

const (
	// heapPhases is the number of equal parts of the run. The first is the warm-up.
	heapPhases = 4
	// tasksPerSubmission is the size of the submitted arrays.
	tasksPerSubmission = 10
	// heapClients is the number of clients. Each waits for its array, which bounds the queue.
	heapClients = 16

	// nodeSlackMB is the growth allowed for noded, the agent and the shepherd. The runtime reports
	// whole megabytes.
	nodeSlackMB = 2
	// controllerSlackMB is the growth allowed for a controller, whose heap varies with the two 4 MiB
	// segments of the write-ahead log and with the ended jobs that have yet to be purged.
	controllerSlackMB = 8
	// bytesPerSubmission is the further growth allowed for a controller. It keeps a request's result
	// and indexes its script for longer than the test runs.
	bytesPerSubmission = 500
)

// TestLiveHeapIsFlat runs CHAOS_JOBS short jobs, 100,000 by default, through three controllers and
// four nodes. The live heap of each daemon must be no larger in the last phase than in the first
// one after the warm-up.
func TestLiveHeapIsFlat(t *testing.T) {
	submissions := envInt(t, "CHAOS_JOBS", 100_000) / heapPhases / tasksPerSubmission
	t.Setenv("GODEBUG", "gctrace=1") // the daemons log their live heap after each collection
	t.Setenv("GOGC", "100")          // and the small ones collect more often than by default
	config := filepath.Join(t.TempDir(), "cluster.toml")
	must(t, os.WriteFile(config, []byte(heapTestConfig), 0o644))
	c := cluster.Up(t, "--conf", config, "--controllers", "3")

	daemons := []*heapLog{{name: "login", path: filepath.Join(c.Dir, "log", "login.log"), slackMB: nodeSlackMB}}
	for _, name := range []string{"c1", "c2", "c3"} {
		slack := controllerSlackMB + (heapPhases-2)*submissions*bytesPerSubmission>>20
		daemons = append(daemons, &heapLog{name: name, path: filepath.Join(c.Dir, "log", name+".log"), slackMB: slack})
	}
	for _, name := range []string{"n1", "n2", "n3", "n4"} {
		daemons = append(daemons,
			&heapLog{name: name, path: filepath.Join(c.Dir, "log", name+".log"), slackMB: nodeSlackMB},
			&heapLog{name: "shepherd of " + name, path: filepath.Join(c.Dir, dataDir(name), "shepherd.log"), slackMB: nodeSlackMB})
	}
	for phase := range heapPhases {
		start := time.Now()
		must(t, runArrays(c.Socket(), phase*submissions, submissions))
		t.Logf("phase %d: %d jobs in %s", phase+1, submissions*tasksPerSubmission, time.Since(start).Round(time.Second))
		for _, d := range daemons {
			must(t, d.endPhase())
		}
	}
	for _, d := range daemons {
		t.Logf("%s: live heap by phase: %v MB", d.name, d.liveMB)
		if growth := d.liveMB[heapPhases-1] - d.liveMB[1]; growth > d.slackMB {
			t.Errorf("the live heap of %s grew by %d MB, want at most %d", d.name, growth, d.slackMB)
		}
	}
}

// heapTestConfig purges ended jobs at once. By default they would stay for most of the run.
const heapTestConfig = `name = "dev"
[timers]
min_job_age = "2s"
[[node]]
names = "n[1-4]"
cpus = 8
memory = "1000M"
[[partition]]
name = "main"
`

// runArrays runs count job arrays to completion. Each has its own script, numbered from first.
func runArrays(socket string, first, count int) error {
	var started atomic.Int64
	var wg sync.WaitGroup
	errs := make([]error, heapClients)
	for i := range errs {
		wg.Go(func() {
			client := api.New(socket)
			defer client.Close()
			for n := int(started.Add(1)); n <= count && errs[i] == nil; n = int(started.Add(1)) {
				errs[i] = runArray(client, first+n)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

func runArray(client *api.Client, number int) error {
	request := job.Request{Name: "short", Memory: job.Memory{Per: job.MemoryPerNode, MB: 50}, Batch: job.Batch{WorkDir: "/", Stdout: "/dev/null"}}
	submit := &api.SubmitRequest{
		Script:      fmt.Appendf(nil, "#!/bin/sh\n# %d\n", number),
		Environment: []byte("PATH=/usr/bin:/bin\x00"),
		Jobs:        []api.SubmitJob{{Request: request, Array: fmt.Sprintf("1-%d", tasksPerSubmission)}},
	}
	var submitted api.SubmitReply
	if err := api.MethodSubmit.Invoke(client, submit, &submitted); err != nil {
		return err
	}
	var ended api.WaitReply
	if err := api.MethodWaitJob.Invoke(client, &api.WaitRequest{Job: submitted.Jobs[0]}, &ended); err != nil {
		return err
	}
	if ended.Exit != 0 || ended.Signal != 0 {
		return fmt.Errorf("job %d ended with %+v", submitted.Jobs[0], ended)
	}
	return nil
}

// gcTraceLine matches a line of GODEBUG=gctrace=1 and captures the live heap in MB.
var gcTraceLine = regexp.MustCompile(`(?m)^gc \d+ @.* \d+->\d+->(\d+) MB`)

// heapLog follows the live heap of one daemon in its log.
type heapLog struct {
	name, path string
	slackMB    int   // allowed growth
	offset     int   // length of the log at the end of the last phase
	liveMB     []int // by phase
}

// endPhase records the median live heap of the collections since the previous call. Without any,
// the daemon has allocated less than its live heap and the previous value stands.
func (h *heapLog) endPhase() error {
	text, err := os.ReadFile(h.path)
	if err != nil {
		return err
	}
	var sizes []int
	for _, match := range gcTraceLine.FindAllSubmatch(text[h.offset:], -1) {
		size, _ := strconv.Atoi(string(match[1])) // the pattern matches only digits
		sizes = append(sizes, size)
	}
	h.offset = len(text)
	slices.Sort(sizes)
	switch {
	case len(sizes) > 0:
		h.liveMB = append(h.liveMB, sizes[len(sizes)/2])
	case len(h.liveMB) > 0:
		h.liveMB = append(h.liveMB, h.liveMB[len(h.liveMB)-1])
	default:
		return fmt.Errorf("%s logged no garbage collection during the warm-up; raise CHAOS_JOBS", h.name)
	}
	return nil
}
