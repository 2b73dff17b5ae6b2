package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/anishathalye/porcupine"
)

// jobOp is a client's operation on a job: the input of a porcupine operation.
type jobOp struct {
	job, verb string // submit (held), comment, hold, release, cancel or read
	value     string // new text, for the comment verb
}

// jobState is the observable state of a job.
type jobState struct {
	exists, held, cancelled bool
	comment                 string
}

// opResult is the output of a porcupine operation.
type opResult struct {
	state   jobState // result of a read
	refused bool     // update rejected: the job has finished or does not exist
	unknown bool     // no response: the update may take effect at any time, or never
}

// neverReturned is the return time of an update that got no response. It is later than every real
// timestamp.
const neverReturned = int64(1) << 60

// jobModel returns the sequential specification of a job: it exists from its submission on, its
// hold flag and comment are those of the latest update, and nothing changes it once it is
// canceled.
func jobModel() porcupine.Model {
	return porcupine.Model{
		Partition: partitionByJob,
		Init:      func() any { return jobState{} },
		Step: func(state, input, output any) (bool, any) {
			s := state.(jobState)
			in := input.(jobOp)
			out := output.(opResult)
			if in.verb == "read" {
				return out.state == s, s
			}
			if out.refused {
				return s.cancelled || !s.exists, s
			}
			next, ok := s.apply(in)
			return ok || out.unknown, next
		},
		DescribeOperation: func(input, output any) string { return fmt.Sprintf("%+v -> %+v", input, output) },
	}
}

// apply returns the state after an update and reports whether the update is allowed.
func (s jobState) apply(op jobOp) (jobState, bool) {
	switch {
	case op.verb == "submit":
		return jobState{exists: true, held: true}, !s.exists
	case !s.exists:
		return s, false
	case s.cancelled:
		return s, op.verb == "cancel"
	case op.verb == "comment":
		s.comment = op.value
	case op.verb == "hold":
		s.held = true
	case op.verb == "release":
		s.held = false
	case op.verb == "cancel":
		// The hold flag of a finished job is ignored.
		s.cancelled = true
		s.held = false
	}
	return s, true
}

func partitionByJob(h []porcupine.Operation) [][]porcupine.Operation {
	index := map[string]int{}
	var out [][]porcupine.Operation
	for _, o := range h {
		k := o.Input.(jobOp).job
		if _, ok := index[k]; !ok {
			index[k] = len(out)
			out = append(out, nil)
		}
		out[index[k]] = append(out[index[k]], o)
	}
	return out
}

// pruneHistory drops operations that cannot change the checker's result but can make its search
// intractable:
//   - comment updates with an unknown outcome whose value was never read, since they can be
//     ordered last;
//   - reads whose interval contains another read with the same result, since they can be ordered
//     wherever that one is.
func pruneHistory(h []porcupine.Operation) []porcupine.Operation {
	read := map[string]bool{}
	sameReads := map[[2]any][]porcupine.Operation{}
	for _, o := range h {
		read[o.Output.(opResult).state.comment] = true
		if o.Input.(jobOp).verb == "read" {
			k := [2]any{o.Input, o.Output}
			sameReads[k] = append(sameReads[k], o)
		}
	}
	for k, list := range sameReads {
		sameReads[k] = innermost(list)
	}
	return slices.DeleteFunc(slices.Clone(h), func(o porcupine.Operation) bool {
		in := o.Input.(jobOp)
		if in.verb == "read" {
			return !slices.ContainsFunc(sameReads[[2]any{o.Input, o.Output}], func(a porcupine.Operation) bool { return a.ClientId == o.ClientId })
		}
		return o.Output.(opResult).unknown && in.verb == "comment" && !read[in.value]
	})
}

// innermost returns the operations whose interval contains no other operation's. It sorts list in
// place.
func innermost(list []porcupine.Operation) []porcupine.Operation {
	slices.SortFunc(list, func(a, b porcupine.Operation) int {
		return cmp.Or(cmp.Compare(a.Return, b.Return), cmp.Compare(b.Call, a.Call))
	})
	var out []porcupine.Operation // ascending by both call and return time
	for _, o := range list {
		if len(out) == 0 || o.Call > out[len(out)-1].Call {
			out = append(out, o)
		}
	}
	return out
}

// TestPruneHistory checks that enclosing reads and unobserved comment updates are dropped.
func TestPruneHistory(t *testing.T) {
	read := func(client int, comment string, call, end int64) porcupine.Operation {
		return porcupine.Operation{ClientId: client, Input: jobOp{job: "1", verb: "read"}, Call: call, Return: end, Output: opResult{state: jobState{comment: comment}}}
	}
	lost := func(client int, value string) porcupine.Operation {
		return porcupine.Operation{ClientId: client, Input: jobOp{"1", "comment", value}, Return: neverReturned, Output: opResult{unknown: true}}
	}
	var got []int
	for _, o := range pruneHistory([]porcupine.Operation{
		read(1, "a", 0, 9), read(2, "a", 1, 5), read(3, "a", 2, 8), read(4, "a", 6, 10), read(5, "b", 1, 9), read(6, "a", 3, 5), lost(7, "b"), lost(8, "c"),
	}) {
		got = append(got, o.ClientId)
	}
	if want := []int{4, 5, 6, 7}; !slices.Equal(got, want) {
		t.Errorf("remaining operations = %v, want %v", got, want)
	}
}

// formatHistory renders a history in call order, with times in milliseconds.
func formatHistory(h []porcupine.Operation) string {
	h = slices.Clone(h)
	slices.SortFunc(h, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	var text strings.Builder
	for _, o := range h {
		fmt.Fprintf(&text, "%8d to %8d  %+v -> %+v\n", o.Call/1e6, o.Return/1e6, o.Input, o.Output)
	}
	return text.String()
}

// TestJobModel checks that the model accepts linearizable histories and rejects others.
func TestJobModel(t *testing.T) {
	do := func(verb, value string, call, end int64) porcupine.Operation {
		return porcupine.Operation{Input: jobOp{"1", verb, value}, Call: call, Return: end, Output: opResult{}}
	}
	lost := func(verb string, call int64) porcupine.Operation {
		return porcupine.Operation{ClientId: 2, Input: jobOp{"1", verb, "lost"}, Call: call, Return: neverReturned, Output: opResult{unknown: true}}
	}
	read := func(v jobState, call, end int64) porcupine.Operation {
		return porcupine.Operation{ClientId: 1, Input: jobOp{job: "1", verb: "read"}, Call: call, Return: end, Output: opResult{state: v}}
	}
	refused := porcupine.Operation{Input: jobOp{"1", "hold", ""}, Call: 20, Return: 21, Output: opResult{refused: true}}
	held := jobState{exists: true, held: true}
	a := jobState{exists: true, held: true, comment: "a"}
	b := jobState{exists: true, held: true, comment: "b"}
	prefix := []porcupine.Operation{do("submit", "", 0, 1), do("comment", "a", 2, 3)}
	for _, c := range []struct {
		name string
		ops  []porcupine.Operation
		want bool
	}{
		{"read of the latest comment", []porcupine.Operation{do("comment", "b", 4, 5), read(b, 6, 7)}, true},
		{"stale read", []porcupine.Operation{do("comment", "b", 4, 5), read(a, 6, 7)}, false},
		{"read concurrent with the update", []porcupine.Operation{do("comment", "b", 4, 8), read(a, 6, 7)}, true},
		{"unacknowledged update not applied", []porcupine.Operation{lost("comment", 4), read(a, 6, 7)}, true},
		{"unacknowledged update applied late", []porcupine.Operation{lost("comment", 4), read(a, 6, 7), read(jobState{true, true, false, "lost"}, 8, 9)}, true},
		{"overwritten comment reappears", []porcupine.Operation{do("comment", "b", 4, 5), read(b, 6, 7), read(a, 8, 9)}, false},
		{"job missing after submission", []porcupine.Operation{read(jobState{}, 6, 7)}, false},
		{"acknowledged update lost", []porcupine.Operation{do("comment", "b", 4, 5), read(held, 6, 7)}, false},
		{"released", []porcupine.Operation{do("release", "", 4, 5), read(jobState{exists: true, comment: "a"}, 6, 7)}, true},
		{"still held after release", []porcupine.Operation{do("release", "", 4, 5), read(a, 6, 7)}, false},
		{"cancelled", []porcupine.Operation{do("cancel", "", 4, 5), read(jobState{exists: true, cancelled: true, comment: "a"}, 6, 7), refused}, true},
		{"still pending after cancel", []porcupine.Operation{do("cancel", "", 4, 5), read(a, 6, 7)}, false},
		{"hold accepted after cancel", []porcupine.Operation{do("cancel", "", 4, 5), do("hold", "", 6, 7)}, false},
		{"update of a live job rejected", []porcupine.Operation{refused}, false},
	} {
		if got := porcupine.CheckOperations(jobModel(), append(prefix[:2:2], c.ops...)); got != c.want {
			t.Errorf("%s: linearizable = %v, want %v", c.name, got, c.want)
		}
	}
}
