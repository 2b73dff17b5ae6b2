package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"muster/api"
)

// runCommand runs a client command through the agent at socket, with a 5-second timeout. It
// returns the combined output and whether the command succeeded.
func (n *networkRig) runCommand(socket, name string, args ...string) (string, bool) {
	cmd := exec.Command(filepath.Join(n.c.Bin, name), args...)
	cmd.Dir = n.c.Dir
	cmd.Env = append(os.Environ(), "MUSTER_SOCKET="+socket, "MUSTER_TIMEOUT=5")
	out, err := cmd.CombinedOutput()
	return string(out), err == nil
}

var commentPattern = regexp.MustCompile(`(?m)^\s*Comment=(\S*)`)

// elapsed returns the current history timestamp: nanoseconds since the rig was created.
func (n *networkRig) elapsed() int64 { return int64(time.Since(n.startTime)) }

// record appends an operation to the history under a new client ID. Porcupine allows one
// outstanding operation per client, and an operation without a response may still take effect at
// any later time, so IDs cannot be reused.
func (n *networkRig) record(o porcupine.Operation) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lastClientID++
	o.ClientId = n.lastClientID
	n.history = append(n.history, o)
}

// pickJob returns the ID of one of the activeJobs newest jobs in the history.
func (n *networkRig) pickJob(rng *rand.Rand) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	newest := n.heldJobs[max(0, len(n.heldJobs)-activeJobs):]
	return newest[rng.IntN(len(newest))]
}

// runAgentClient writes and reads job comments through the agent at socket until ctx is done.
func (n *networkRig) runAgentClient(ctx context.Context, id int, socket string) {
	rng := rand.New(rand.NewPCG(uint64(id), 7))
	for i := 0; ctx.Err() == nil; i++ {
		op := jobOp{job: n.pickJob(rng), verb: "read"}
		o := porcupine.Operation{Call: n.elapsed()}
		if rng.IntN(2) == 0 {
			op.verb = "comment"
			op.value = fmt.Sprintf("v%d.%d", id, i)
			text, ok := n.runCommand(socket, "scontrol", "update", "JobId="+op.job, "Comment="+op.value)
			out := opResult{refused: !ok && isJobGoneError(text)}
			out.unknown = !ok && !out.refused
			o.Input = op
			o.Output = out
			o.Return = n.elapsed()
			if out.unknown {
				o.Return = neverReturned
			}
			n.record(o)
			continue
		}
		out, ok := n.runCommand(socket, "scontrol", "show", "job", op.job)
		if !ok {
			continue // a failed read tells nothing about the job
		}
		v := jobState{exists: true, held: strings.Contains(out, "Priority=0 "), cancelled: strings.Contains(out, "JobState=CANCELLED")}
		v.held = v.held && !v.cancelled
		if m := commentPattern.FindStringSubmatch(out); m != nil {
			v.comment = m[1]
		}
		o.Input = op
		o.Output = opResult{state: v}
		o.Return = n.elapsed()
		n.record(o)
	}
}

// runDirectClient updates and reads jobs at randomly chosen controllers until ctx is done. An
// update that gets no response is retried at another controller with the same request ID.
func (n *networkRig) runDirectClient(ctx context.Context, id int) {
	rng := rand.New(rand.NewPCG(uint64(id), 8))
	verbs := []string{"read", "read", "read", "read", "comment", "comment", "hold", "release"}
	for i := 0; ctx.Err() == nil; i++ {
		op := jobOp{job: n.pickJob(rng), verb: verbs[rng.IntN(len(verbs))]}
		if rng.IntN(40) == 0 {
			op.verb = "cancel"
		}
		if op.verb == "comment" {
			op.value = fmt.Sprintf("p%d.%d", id, i)
		}
		if op.verb == "read" {
			if !n.read(ctx, n.names[rng.IntN(len(n.names))], op.job) {
				time.Sleep(retryDelay)
			}
			continue
		}
		start := rng.IntN(len(n.names))
		n.update(ctx, append(n.names[start:len(n.names):len(n.names)], n.names[:start]...), op)
	}
}

// rpcTimeout bounds a single RPC to one controller.
const rpcTimeout = 1500 * time.Millisecond

// read reads a job from the given controller and, on success, records the result in the history.
// It reports whether the read succeeded.
func (n *networkRig) read(ctx context.Context, controller, id string) (ok bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readTimeout)
	defer cancel()
	o := porcupine.Operation{Call: n.elapsed(), Input: jobOp{job: id, verb: "read"}}
	v, err := n.direct.read(ctx, controller, id)
	if err != nil {
		return false
	}
	o.Output = opResult{state: v}
	o.Return = n.elapsed()
	n.record(o)
	return true
}

// retryDelay is how long a client waits after getting no response.
const retryDelay = 50 * time.Millisecond

// readTimeout is longer than a leader stays stopped, so that its late responses get into the
// history.
const readTimeout = 10 * time.Second

// updateTimeout bounds all retries of one update. It is longer than most faults last.
const updateTimeout = 8 * time.Second

// update sends op to the given controllers in turn until one responds or updateTimeout passes, and
// records the outcome in the history. It reports whether a response arrived.
func (n *networkRig) update(ctx context.Context, targets []string, op jobOp) (responded bool) {
	id := api.NewRequestID()
	firstTry := time.Now()
	o := porcupine.Operation{Call: n.elapsed(), Input: op, Return: neverReturned}
	out := opResult{unknown: true}
	for i := 0; out.unknown && time.Since(firstTry) < updateTimeout; i++ {
		if i > 0 && i%len(targets) == 0 {
			time.Sleep(retryDelay)
		}
		controller := targets[i%len(targets)]
		rpcCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rpcTimeout)
		refused, err := n.direct.update(rpcCtx, controller, op, id, firstTry)
		cancel()
		if err == nil {
			out = opResult{refused: refused}
			o.Return = n.elapsed()
		}
	}
	o.Output = out
	n.record(o)
	return !out.unknown
}

// activeJobs is how many of the newest jobs the clients update and read.
const activeJobs = 5

// rotateJobs adds a held job every second until ctx is done.
func (n *networkRig) rotateJobs(ctx context.Context) {
	for ctx.Err() == nil {
		if err := n.addHeldJob(); err != nil {
			n.recordError(err)
			return
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

// recordError saves a failure for verify to report. It is safe for concurrent use.
func (n *networkRig) recordError(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.errs = append(n.errs, err)
}

func (n *networkRig) hasErrors() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.errs) > 0
}

// addHeldJob submits a held job and records it in the history. The job's begin time is a day away,
// so it stays pending even when released.
func (n *networkRig) addHeldJob() error {
	o := porcupine.Operation{Call: n.elapsed(), Output: opResult{}}
	out := n.c.Run(context.Background(), n.c.Dir, "", "sbatch", "--parsable", "-H", "--begin=now+1day", "--mem=10", "--wrap", "true")
	if out.Code != 0 {
		return fmt.Errorf("sbatch: exit code %d: %s", out.Code, out.Stderr) // sbatch has already retried for a minute
	}
	id := strings.TrimSpace(out.Stdout)
	o.Input = jobOp{job: id, verb: "submit"}
	o.Return = n.elapsed()
	n.record(o)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.heldJobs = append(n.heldJobs, id)
	return nil
}
