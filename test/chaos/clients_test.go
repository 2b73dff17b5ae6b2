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

// call runs a command with little patience through one of the agents.
func (n *network) call(socket, name string, args ...string) (string, bool) {
	cmd := exec.Command(filepath.Join(n.c.Bin, name), args...)
	cmd.Dir = n.c.Dir
	cmd.Env = append(os.Environ(), "MUSTER_SOCKET="+socket, "MUSTER_TIMEOUT=5")
	out, err := cmd.CombinedOutput()
	return string(out), err == nil
}

var comment = regexp.MustCompile(`(?m)^\s*Comment=(\S*)`)

// since is the time of a history.
func (n *network) since() int64 { return int64(time.Since(n.begun)) }

// note adds what a client did to the history. One that got no answer may have done
// something, or may do it later; its next call is another client's to porcupine, for
// which a client has one call at a time.
func (n *network) note(o porcupine.Operation) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lastClient++
	o.ClientId = n.lastClient
	n.history = append(n.history, o)
}

// choose takes one of the newest jobs.
func (n *network) choose(chance *rand.Rand) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	newest := n.held[max(0, len(n.held)-heldJobs):]
	return newest[chance.IntN(len(newest))]
}

// client writes and reads comments of jobs through an agent until ctx ends.
func (n *network) client(ctx context.Context, id int, socket string) {
	chance := rand.New(rand.NewPCG(uint64(id), 7))
	for i := 0; ctx.Err() == nil; i++ {
		s := step{job: n.choose(chance), verb: "read"}
		o := porcupine.Operation{Call: n.since()}
		if chance.IntN(2) == 0 {
			s.verb = "comment"
			s.value = fmt.Sprintf("v%d.%d", id, i)
			text, ok := n.call(socket, "scontrol", "update", "JobId="+s.job, "Comment="+s.value)
			out := answer{refused: !ok && ended(text)}
			out.unknown = !ok && !out.refused
			o.Input = s
			o.Output = out
			o.Return = n.since()
			if out.unknown {
				o.Return = never
			}
			n.note(o)
			continue
		}
		out, ok := n.call(socket, "scontrol", "show", "job", s.job)
		if !ok {
			continue // nothing was learned
		}
		v := view{there: true, held: strings.Contains(out, "Priority=0 "), cancelled: strings.Contains(out, "JobState=CANCELLED")}
		v.held = v.held && !v.cancelled
		if m := comment.FindStringSubmatch(out); m != nil {
			v.comment = m[1]
		}
		o.Input = s
		o.Output = answer{seen: v}
		o.Return = n.since()
		n.note(o)
	}
}

// pinned changes and reads jobs at controllers of its own choice, until ctx ends. A
// change without an answer is tried again elsewhere, with the same request id.
func (n *network) pinned(ctx context.Context, id int) {
	chance := rand.New(rand.NewPCG(uint64(id), 8))
	verbs := []string{"read", "read", "read", "read", "comment", "comment", "hold", "release"}
	for i := 0; ctx.Err() == nil; i++ {
		s := step{job: n.choose(chance), verb: verbs[chance.IntN(len(verbs))]}
		if chance.IntN(40) == 0 {
			s.verb = "cancel"
		}
		if s.verb == "comment" {
			s.value = fmt.Sprintf("p%d.%d", id, i)
		}
		if s.verb == "read" {
			if !n.read(ctx, n.names[chance.IntN(len(n.names))], s.job) {
				time.Sleep(pause)
			}
			continue
		}
		start := chance.IntN(len(n.names))
		n.change(ctx, append(n.names[start:len(n.names):len(n.names)], n.names[:start]...), s)
	}
}

// tryTime is how long one controller is waited for.
const tryTime = 1500 * time.Millisecond

// read notes what a controller says of a job, if it says something.
func (n *network) read(ctx context.Context, controller, id string) (learned bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readTime)
	defer cancel()
	o := porcupine.Operation{Call: n.since(), Input: step{job: id, verb: "read"}}
	v, err := n.direct.read(ctx, controller, id)
	if err != nil {
		return false
	}
	o.Output = answer{seen: v}
	o.Return = n.since()
	n.note(o)
	return true
}

// pause is how long one waits whom nobody answered.
const pause = 50 * time.Millisecond

// readTime is longer than a leader is stopped for: its late answers are wanted.
const readTime = 10 * time.Second

// changeTime is how long a change is tried, longer than most faults last.
const changeTime = 8 * time.Second

// change makes a change at the first of some controllers that answers, and notes it.
func (n *network) change(ctx context.Context, at []string, s step) (made bool) {
	id := api.NewRequestID()
	first := time.Now()
	o := porcupine.Operation{Call: n.since(), Input: s, Return: never}
	out := answer{unknown: true}
	for i := 0; out.unknown && time.Since(first) < changeTime; i++ {
		if i > 0 && i%len(at) == 0 {
			time.Sleep(pause)
		}
		controller := at[i%len(at)]
		limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), tryTime)
		refused, err := n.direct.change(limited, controller, s, id, first)
		cancel()
		if err == nil {
			out = answer{refused: refused}
			o.Return = n.since()
		}
	}
	o.Output = out
	n.note(o)
	return !out.unknown
}

// heldJobs are how many jobs clients change and read at a time: the newest.
const heldJobs = 5

// turnover adds a job now and then until ctx ends.
func (n *network) turnover(ctx context.Context) {
	for ctx.Err() == nil {
		if err := n.add(); err != nil {
			n.wrong(err)
			return
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

// wrong notes what must not be.
func (n *network) wrong(err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.errs = append(n.errs, err)
}

// add submits a held job, which waits for tomorrow even if it is released.
func (n *network) add() error {
	o := porcupine.Operation{Call: n.since(), Output: answer{}}
	out := n.c.Run(context.Background(), n.c.Dir, "", "sbatch", "--parsable", "-H", "--begin=now+1day", "--mem=10", "--wrap", "true")
	if out.Code != 0 {
		return fmt.Errorf("sbatch: exit code %d: %s", out.Code, out.Stderr) // it tries for a minute
	}
	id := strings.TrimSpace(out.Stdout)
	o.Input = step{job: id, verb: "submit"}
	o.Return = n.since()
	n.note(o)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.held = append(n.held, id)
	return nil
}
