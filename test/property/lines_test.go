package property

import (
	"fmt"
	"strings"
	"testing"

	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/reservations"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/test/handlertest"
)

// pairFile has two equal nodes; more lines may follow from within [policy] on.
const pairFile = `
[[node]]
names = "n[1-2]"
sockets = 2
cores = 4
memory = 8000
gres = ["gpu:4"]
[[partition]]
name = "main"
[[partition]]
name = "short"
nodes = "n1"
max_time = 30
[[license]]
name = "a"
total = 2
[[license]]
name = "b"
total = 2
[policy]
def_mem_per_cpu = 100
`

// newPair is a site for cases that are written out by hand.
func newPair(t *testing.T, more string) *site {
	core := handlertest.NewFromConfig(t, pairFile+more, admit.Methods(), reservations.Methods(), accounts.Methods())
	return &site{Core: core, t: t, feed: feed.New(), asked: map[string]options{}, overtaking: true}
}

// optionsIn reads long options that are written without their dashes.
func optionsIn(line string) options {
	o := options{}
	for word := range strings.FieldsSeq(line) {
		o[word] = 0
	}
	return o
}

// enqueue submits a job with such options.
func (s *site) enqueue(line string) job.ID {
	s.submit(optionsIn(line))
	id := job.ID(len(s.asked))
	if s.Snapshot().Job(id) == nil {
		s.t.Fatalf("no job came of %q", line)
	}
	return id
}

// sbatch submits a job and returns its record after the next plan.
func (s *site) sbatch(line string) *job.Job {
	id := s.enqueue(line)
	s.plan(false)
	return s.Snapshot().Job(id)
}

// reserve makes a reservation of half an hour from now for the users who submit.
func (s *site) reserve(name, fields string) {
	s.t.Helper()
	fields += " Users=-root " + s.fromNow()
	if _, err := s.Reserve(s.t, "create", name, strings.Fields(fields)...); err != nil {
		s.t.Fatal(err)
	}
}

// fromNow gives a reservation the next half hour.
func (s *site) fromNow() string { return fmt.Sprint("Duration=30 StartTime=", s.Time/1000) }

// why submits a job that has to wait, and explains it.
func (s *site) why(line string) *sched.Explanation {
	s.t.Helper()
	id := s.sbatch(line).ID
	x, waits := s.feed.Update(s.Snapshot()).Explain(s.Time, s.budget, id)
	if !waits {
		s.t.Fatalf("does not wait: %s", line)
	}
	return x
}

func TestOnlyUsableThreadsBringMemory(t *testing.T) {
	for line, want := range map[string]uint64{
		"ntasks=2 threads-per-core=1": 2000, "ntasks=4 hint=nomultithread": 4000, "ntasks=1": 2000,
	} {
		s := newPair(t, "[[node]]\nnames = \"smt\"\ncores = 4\nthreads = 2\nmemory = 4000")
		if got := s.sbatch("nodes=1 nodelist=smt mem-per-cpu=1000 " + line).Alloc.MemoryMB; got != want {
			t.Errorf("%s: %d MB, want %d", line, got, want)
		}
	}
}
