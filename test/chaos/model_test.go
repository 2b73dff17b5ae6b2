package chaos

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/anishathalye/porcupine"
)

// step is what a client asked of a job.
type step struct {
	job, verb string // submit (held), comment, hold, release, cancel or read
	value     string // of comment
}

// view is what can be seen of a job.
type view struct {
	there, held, cancelled bool
	comment                string
}

// answer is what a client was told.
type answer struct {
	seen    view // by read
	refused bool // a change was, because the job has ended or there is none
	unknown bool // nobody said whether a change was made, or will be
}

// never is long after the history: the end of a change whose answer never came.
const never = int64(1) << 60

// jobs is the model: each job is there from its submit on, is held and has the
// comment as it was changed last, and once it is cancelled nothing changes it.
func jobs() porcupine.Model {
	return porcupine.Model{
		Partition: byJob,
		Init:      func() any { return view{} },
		Step: func(state, input, output any) (bool, any) {
			s := state.(view)
			in := input.(step)
			out := output.(answer)
			if in.verb == "read" {
				return out.seen == s, s
			}
			if out.refused {
				return s.cancelled || !s.there, s
			}
			next, ok := s.after(in)
			return ok || out.unknown, next
		},
		DescribeOperation: func(input, output any) string { return fmt.Sprintf("%+v -> %+v", input, output) },
	}
}

// after is the job after a change, and whether the change may be made.
func (s view) after(c step) (view, bool) {
	switch {
	case c.verb == "submit":
		return view{there: true, held: true}, !s.there
	case !s.there:
		return s, false
	case s.cancelled:
		return s, c.verb == "cancel"
	case c.verb == "comment":
		s.comment = c.value
	case c.verb == "hold":
		s.held = true
	case c.verb == "release":
		s.held = false
	case c.verb == "cancel":
		// what an ended job says of it does not matter
		s.cancelled = true
		s.held = false
	}
	return s, true
}

func byJob(h []porcupine.Operation) [][]porcupine.Operation {
	at := map[string]int{}
	var out [][]porcupine.Operation
	for _, o := range h {
		k := o.Input.(step).job
		if _, ok := at[k]; !ok {
			at[k] = len(out)
			out = append(out, nil)
		}
		out[at[k]] = append(out[at[k]], o)
	}
	return out
}

// telling leaves out what tells nothing, since a search among much of it has no end, and
// changes no verdict: comments of which nobody knows whether they were made and which
// nobody read, for they may have been made at the end; and a read that saw what another
// one saw that lay within its time, for it has a place wherever that one has.
func telling(h []porcupine.Operation) []porcupine.Operation {
	read := map[string]bool{}
	alike := map[[2]any][]porcupine.Operation{}
	for _, o := range h {
		read[o.Output.(answer).seen.comment] = true
		if o.Input.(step).verb == "read" {
			k := [2]any{o.Input, o.Output}
			alike[k] = append(alike[k], o)
		}
	}
	for k, list := range alike {
		alike[k] = innermost(list)
	}
	return slices.DeleteFunc(slices.Clone(h), func(o porcupine.Operation) bool {
		in := o.Input.(step)
		if in.verb == "read" {
			return !slices.ContainsFunc(alike[[2]any{o.Input, o.Output}], func(a porcupine.Operation) bool { return a.ClientId == o.ClientId })
		}
		return o.Output.(answer).unknown && in.verb == "comment" && !read[in.value]
	})
}

// innermost leaves out operations in whose time another one lies.
func innermost(list []porcupine.Operation) []porcupine.Operation {
	slices.SortFunc(list, func(a, b porcupine.Operation) int {
		return cmp.Or(cmp.Compare(a.Return, b.Return), cmp.Compare(b.Call, a.Call))
	})
	var out []porcupine.Operation // with calls and returns both ascending
	for _, o := range list {
		if len(out) == 0 || o.Call > out[len(out)-1].Call {
			out = append(out, o)
		}
	}
	return out
}

// What is left out of a history are reads around another one, and lost comments.
func TestWhatTellsNothingIsLeftOut(t *testing.T) {
	read := func(client int, comment string, call, end int64) porcupine.Operation {
		return porcupine.Operation{ClientId: client, Input: step{job: "1", verb: "read"}, Call: call, Return: end, Output: answer{seen: view{comment: comment}}}
	}
	lost := func(client int, value string) porcupine.Operation {
		return porcupine.Operation{ClientId: client, Input: step{"1", "comment", value}, Return: never, Output: answer{unknown: true}}
	}
	var got []int
	for _, o := range telling([]porcupine.Operation{
		read(1, "a", 0, 9), read(2, "a", 1, 5), read(3, "a", 2, 8), read(4, "a", 6, 10), read(5, "b", 1, 9), read(6, "a", 3, 5), lost(7, "b"), lost(8, "c"),
	}) {
		got = append(got, o.ClientId)
	}
	if want := []int{4, 5, 6, 7}; !slices.Equal(got, want) {
		t.Errorf("operations %v are left, want %v", got, want)
	}
}

// written is a history in the order of calls, times in milliseconds.
func written(h []porcupine.Operation) string {
	h = slices.Clone(h)
	slices.SortFunc(h, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	var text strings.Builder
	for _, o := range h {
		fmt.Fprintf(&text, "%8d to %8d  %+v -> %+v\n", o.Call/1e6, o.Return/1e6, o.Input, o.Output)
	}
	return text.String()
}

// Histories that the model must take, and some that it must refuse.
func TestTheModelRefusesWhatHasNoOrder(t *testing.T) {
	do := func(verb, value string, call, end int64) porcupine.Operation {
		return porcupine.Operation{Input: step{"1", verb, value}, Call: call, Return: end, Output: answer{}}
	}
	lost := func(verb string, call int64) porcupine.Operation {
		return porcupine.Operation{ClientId: 2, Input: step{"1", verb, "lost"}, Call: call, Return: never, Output: answer{unknown: true}}
	}
	read := func(v view, call, end int64) porcupine.Operation {
		return porcupine.Operation{ClientId: 1, Input: step{job: "1", verb: "read"}, Call: call, Return: end, Output: answer{seen: v}}
	}
	refused := porcupine.Operation{Input: step{"1", "hold", ""}, Call: 20, Return: 21, Output: answer{refused: true}}
	held, a, b := view{there: true, held: true}, view{there: true, held: true, comment: "a"}, view{there: true, held: true, comment: "b"}
	begin := []porcupine.Operation{do("submit", "", 0, 1), do("comment", "a", 2, 3)}
	for _, c := range []struct {
		name string
		more []porcupine.Operation
		good bool
	}{
		{"the last comment", []porcupine.Operation{do("comment", "b", 4, 5), read(b, 6, 7)}, true},
		{"a read of the past", []porcupine.Operation{do("comment", "b", 4, 5), read(a, 6, 7)}, false},
		{"a read beside the change", []porcupine.Operation{do("comment", "b", 4, 8), read(a, 6, 7)}, true},
		{"a change that may have been lost", []porcupine.Operation{lost("comment", 4), read(a, 6, 7)}, true},
		{"one that was made late", []porcupine.Operation{lost("comment", 4), read(a, 6, 7), read(view{true, true, false, "lost"}, 8, 9)}, true},
		{"one that came back", []porcupine.Operation{do("comment", "b", 4, 5), read(b, 6, 7), read(a, 8, 9)}, false},
		{"a job that is not known after its submit", []porcupine.Operation{read(view{}, 6, 7)}, false},
		{"a change that was forgotten", []porcupine.Operation{do("comment", "b", 4, 5), read(held, 6, 7)}, false},
		{"released", []porcupine.Operation{do("release", "", 4, 5), read(view{there: true, comment: "a"}, 6, 7)}, true},
		{"released and still held", []porcupine.Operation{do("release", "", 4, 5), read(a, 6, 7)}, false},
		{"cancelled", []porcupine.Operation{do("cancel", "", 4, 5), read(view{there: true, cancelled: true, comment: "a"}, 6, 7), refused}, true},
		{"cancelled and still there", []porcupine.Operation{do("cancel", "", 4, 5), read(a, 6, 7)}, false},
		{"held after its end", []porcupine.Operation{do("cancel", "", 4, 5), do("hold", "", 6, 7)}, false},
		{"a change refused without a reason", []porcupine.Operation{refused}, false},
	} {
		if got := porcupine.CheckOperations(jobs(), append(begin[:2:2], c.more...)); got != c.good {
			t.Errorf("%s: accepted %v, want %v", c.name, got, c.good)
		}
	}
}
