package hook

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/noded/shepherd"
)

// recorder is a Provider, and its own hook in both scopes, that logs its calls.
type recorder struct {
	name        string
	calls       *[]string
	setupErr    error
	teardownErr error
}

func (r *recorder) Bind(*Attempt) Hook    { return r }
func (r *recorder) BindGroup(*Group) Hook { return r }
func (r *recorder) Wrap(s *shepherd.Spec) { s.Args = append([]string{r.name}, s.Args...) }

func (r *recorder) Setup(context.Context) error {
	*r.calls = append(*r.calls, "+"+r.name)
	return r.setupErr
}

func (r *recorder) Teardown(context.Context) error {
	*r.calls = append(*r.calls, "-"+r.name)
	return r.teardownErr
}

func TestAttempt_Order(t *testing.T) {
	failure := errors.New("failure")
	for _, c := range []struct {
		name    string
		middle  recorder
		want    string
		wantErr error
	}{
		{"success", recorder{}, "+a +b +c -c -b -a", nil},
		{"setup fails", recorder{setupErr: &NodeError{failure}}, "+a +b -c -b -a", failure},
		{"teardown fails", recorder{teardownErr: failure}, "+a +b +c -c -b -a", failure},
		{"teardown keeps earlier hooks", recorder{teardownErr: ErrKeep}, "+a +b +c -c -b", nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			var calls []string
			c.middle.name = "b"
			c.middle.calls = &calls
			a := bind(t, &recorder{name: "a", calls: &calls}, &c.middle, &recorder{name: "c", calls: &calls})
			err := errors.Join(a.Setup(t.Context()), a.Teardown(t.Context()))
			if got := strings.Join(calls, " "); got != c.want || !errors.Is(err, c.wantErr) {
				t.Errorf("got %q, %v; want %q, %v", got, err, c.want, c.wantErr)
			}
		})
	}
}

func TestGroup_FirstWrapperIsOutermost(t *testing.T) {
	g := bind(t, &recorder{name: "a"}, &recorder{name: "b"}).BindGroup(&Group{})
	s := &shepherd.Spec{Args: []string{"program"}}
	g.Wrap(s)
	if want := []string{"a", "b", "program"}; !slices.Equal(s.Args, want) {
		t.Errorf("command line is %q, want %q", s.Args, want)
	}
}

func TestGroup_HelperSpec(t *testing.T) {
	marker := shepherd.Limit{Resource: unix.RLIMIT_LOCKS, Value: 7}
	g := &Group{Template: shepherd.Spec{
		UID:      1000,
		CgroupV2: "step_0",
		CPUs:     []uint32{1},
		Stdin:    "pipe",
		Limits:   []shepherd.Limit{{Resource: unix.RLIMIT_NOFILE, Value: 8}, marker},
	}}
	s := g.HelperSpec(ContainerStop, "helper")
	if s.UID != 1000 || s.CgroupV2 != "step_0" || s.Key.Epilog != uint32(ContainerStop) {
		t.Errorf("the helper is not part of its group: %+v", s)
	}
	if s.CPUs != nil || s.Stdin != "" || !slices.Equal(s.Limits, []shepherd.Limit{marker}) {
		t.Errorf("the helper has the settings of a task: %+v", s)
	}
}

func bind(t *testing.T, providers ...Provider) *Attempt {
	t.Helper()
	a, err := Bind(providers, &pb.Launch{})
	if err != nil {
		t.Fatal(err)
	}
	return a
}
