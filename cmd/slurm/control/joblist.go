package control

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
)

// interruptGrace is how long an interrupted command waits for the answer to its current request.
const interruptGrace = 2 * time.Second

// jobList is a change to a list of jobs, which is requested in parts.
type jobList struct {
	jobs     []string // empty if filters select the jobs
	partSize int

	done     int       // the jobs before this one have been answered
	unknown  int       // the number of jobs after those that may have been changed
	signal   os.Signal // that has interrupted the change, if any
	isFailed bool
}

// errInterrupted is the error of a change that a signal has stopped.
var errInterrupted = errors.New("interrupted")

// sendInParts calls send for one part of l after the other, until one fails or the command is interrupted. It returns the
// replies to the parts that were answered. The caller must call l.finish when it has printed them and the error.
func sendInParts[Reply any](l *jobList, client *api.Client, send func(jobs []string, reply *Reply) error) ([]*Reply, error) {
	interrupts := make(chan os.Signal, 1)
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGTERM} {
		if !signal.Ignored(s) {
			signal.Notify(interrupts, s)
		}
	}
	defer signal.Stop(interrupts)
	var done atomic.Int64
	defer client.ShowProgress(func() string {
		if len(l.jobs) <= l.partSize {
			return client.Activity()
		}
		return fmt.Sprintf("%d of %d jobs done; %s", done.Load(), len(l.jobs), client.Activity())
	})()
	var replies []*Reply
	for {
		part := l.jobs[l.done:min(l.done+l.partSize, len(l.jobs))]
		reply := new(Reply)
		if err := l.await(interrupts, func() error { return send(part, reply) }); err != nil {
			l.isFailed = true
			if mayHaveChanged(err, l.done == 0) {
				l.unknown = max(len(part), 1)
			}
			return replies, err
		}
		replies = append(replies, reply)
		l.done += len(part)
		done.Store(int64(l.done))
		switch {
		case l.done == len(l.jobs):
			return replies, nil
		case l.signal != nil:
			l.isFailed = true
			return replies, errInterrupted
		}
	}
}

// await returns the result of call, or errInterrupted if that does not come soon after a signal. The call then ends with the
// process.
func (l *jobList) await(interrupts <-chan os.Signal, call func() error) error {
	result := make(chan error, 1)
	go func() { result <- call() }()
	select {
	case err := <-result:
		return err
	case l.signal = <-interrupts:
	}
	select {
	case err := <-result:
		return err
	case <-interrupts:
	case <-time.After(interruptGrace):
	}
	return errInterrupted
}

// mayHaveChanged reports whether a part that has failed with err may have changed jobs without err naming them.
func mayHaveChanged(err error, isFirst bool) bool {
	e, ok := errors.AsType[*api.Error](err)
	if !ok {
		return errors.Is(err, errInterrupted) || errors.Is(err, api.ErrInterrupted)
	}
	// What the first part has passed, a later one can only fail halfway.
	return e.MayBeApplied || !isFirst && !e.IsRetryable()
}

// finish says how far a change has come that did not reach its end, and closes client. If a signal has arrived, the process
// then dies of it, so that a shell stops its loop as well.
func (l *jobList) finish(in *cli.Invocation, client *api.Client) {
	for _, line := range l.describe() {
		fmt.Fprintf(in.Stderr, "%s: %s\n", in.Name, line)
	}
	if l.signal != nil {
		in.Stdout.Flush()
		syscall.Kill(os.Getpid(), l.signal.(syscall.Signal))
		time.Sleep(interruptGrace) // another thread may get the signal
		os.Exit(1)                 // the first process of a container does not die of it
	}
	client.Close()
}

// describe returns the lines of finish. It has none if the error says it all.
func (l *jobList) describe() (lines []string) {
	switch {
	case !l.isFailed, l.signal == nil && (len(l.jobs) <= l.partSize || l.done+l.unknown == 0):
		return nil
	case len(l.jobs) == 0 && l.unknown == 0:
		return nil
	case len(l.jobs) == 0:
		return []string{"some of the selected jobs may have been changed; see squeue"}
	}
	add := func(what string, jobs []string) {
		if len(jobs) > 0 {
			lines = append(lines, what+": "+abbreviateJobs(jobs))
		}
	}
	add("done, apart from any errors above", l.jobs[:l.done])
	add("may have been changed", l.jobs[l.done:l.done+l.unknown])
	add("not changed", l.jobs[l.done+l.unknown:])
	return lines
}

// abbreviateJobs joins job IDs, and writes consecutive ones as 12-15 or 12_[1-3].
func abbreviateJobs(jobs []string) string {
	var items []string
	for len(jobs) > 0 {
		at := strings.IndexByte(jobs[0], '_') + 1
		prefix := jobs[0][:at]
		first, err := strconv.Atoi(jobs[0][at:])
		n := 1
		for err == nil && n < len(jobs) && jobs[n] == prefix+strconv.Itoa(first+n) {
			n++
		}
		switch {
		case n == 1:
			items = append(items, jobs[0])
		case prefix == "":
			items = append(items, fmt.Sprintf("%d-%d", first, first+n-1))
		default:
			items = append(items, fmt.Sprintf("%s[%d-%d]", prefix, first, first+n-1))
		}
		jobs = jobs[n:]
	}
	return strings.Join(items, ",")
}

// changeJobs requests an scontrol change of jobs in parts of the given size, and returns the exit code. report prints the
// outcome of those that were answered, and returns their code.
func changeJobs(in *cli.Invocation, jobs []string, partSize int, send func(*api.Client, []string, *api.ChangeReply) error, report func(*api.ChangeReply) int) int {
	client, err := in.Connect()
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	list := &jobList{jobs: jobs, partSize: partSize}
	defer list.finish(in, client)
	replies, err := sendInParts(list, client, func(part []string, reply *api.ChangeReply) error { return send(client, part, reply) })
	var all api.ChangeReply
	for _, reply := range replies {
		all.Failures = append(all.Failures, reply.Failures...)
		all.Output = cmp.Or(all.Output, reply.Output)
		if len(all.Messages) == 0 { // as in one request, those of the first job that has any
			all.Messages = reply.Messages
		}
	}
	code := report(&all)
	if err != nil {
		return reportChangeError(in, "", err)
	}
	return code
}
