package admin

import (
	"context"
	"errors"
	"slices"
	"testing"

	"muster/conf"
	"muster/ctld/service"
	"muster/test/framework/handlertest"
)

func TestPromotions(t *testing.T) {
	const declared = "[[controller]]\nname = \"c1\"\n[[controller]]\nname = \"replica\"\nvotes = false\n"
	file, err := conf.Parse("cluster.toml", []byte(conf.WithJoinedControllers(declared, []conf.Daemon{{Name: "c2"}, {Name: "c3"}})))
	if err != nil {
		t.Fatal(err)
	}
	voter := func(name string) service.Controller {
		return service.Controller{Name: name, Voter: true, Up: true, Index: 1}
	}
	ready := func(name string) service.Controller { return service.Controller{Name: name, Up: true, Index: 1} }
	tests := []struct {
		name    string
		members []service.Controller
		want    []string
	}{
		{"no partner", []service.Controller{voter("c1"), ready("c3")}, nil},
		{"pair", []service.Controller{voter("c1"), ready("c2"), ready("c3")}, []string{"c3", "c2"}},
		{"partner is down", []service.Controller{voter("c1"), {Name: "c2", Index: 1}, ready("c3")}, nil},
		{"declared non-voter", []service.Controller{voter("c1"), ready("replica"), ready("c3")}, nil},
		{"replacement", []service.Controller{voter("c1"), voter("c2"), ready("c3")}, []string{"c3"}},
		{"interrupted pair", []service.Controller{voter("c1"), ready("c2"), voter("c3")}, []string{"c2"}},
	}
	for _, test := range tests {
		if got := promotions(test.members, file, "c3"); !slices.Equal(got, test.want) {
			t.Errorf("%s: got %v, want %v", test.name, got, test.want)
		}
	}
}

// flappingCore sees controller c3 only the first time that it is asked.
type flappingCore struct {
	*handlertest.Core
	asked bool
}

func (c *flappingCore) Controllers() []service.Controller {
	isUp := !c.asked
	c.asked = true
	return []service.Controller{{Name: "c1", Voter: true}, {Name: "c2", Voter: true}, {Name: "c3", Up: isUp, Index: 1}}
}

var errNotResponding = errors.New("not responding")

func (c *flappingCore) ChangeMember(context.Context, service.MemberChange) error {
	return errNotResponding
}

func TestActivate_FailsIfControllerDisconnects(t *testing.T) {
	config := conf.WithJoinedControllers("[[controller]]\nname = \"c1\"\n", []conf.Daemon{{Name: "c2"}, {Name: "c3"}})
	core := &flappingCore{Core: handlertest.NewFromConfig(t, config)}
	if err := activate(t.Context(), core, nil, "c3"); !errors.Is(err, errNotResponding) {
		t.Errorf("got error %v, want that of the promotion, so that muster join tries again", err)
	}
}
