package setup

import (
	"io"
	"strings"
	"testing"

	"muster/api"
	"muster/api/identity"
	"muster/conf"
)

func TestClusterSearch_CreatesOnlyIfAllAreEmpty(t *testing.T) {
	empty := func(name string) error { return &api.NoClusterError{Name: name} }
	file := &conf.File{Controllers: []conf.Daemon{{Name: "c1"}, {Name: "c2"}, {Name: "c3"}}}
	for name, tc := range map[string]struct {
		search clusterSearch
		errs   []error
		want   string
	}{
		"all are empty":                {clusterSearch{isCreator: true}, []error{empty("c2"), empty("c3")}, errAllEmpty.Error()},
		"not the creator":              {clusterSearch{}, []error{empty("c2"), empty("c3")}, "--create"},
		"one is down":                  {clusterSearch{isCreator: true}, []error{empty("c2"), io.EOF}, "c3 has not"},
		"one outside the file is down": {clusterSearch{isCreator: true}, []error{empty("c2"), empty("c3"), io.EOF}, "must confirm"},
		"one answers twice":            {clusterSearch{isCreator: true}, []error{empty("c2"), empty("c2")}, "c3 has not"},
		"one has another CA":           {clusterSearch{isCreator: true}, []error{empty("c2"), identity.ErrRefused}, "c3 has not"},
		"two creators":                 {clusterSearch{isCreator: true}, []error{empty("c2"), &api.NoClusterError{Name: "c3", IsCreator: true}}, "its own file"},
		"a survivor":                   {clusterSearch{isCreator: true}, []error{empty("c2"), api.Errorf(api.ErrUnavailable, "no leader")}, "controllers recover"},
		"an earlier survivor":          {clusterSearch{isCreator: true, found: "c3"}, []error{empty("c2"), empty("c3")}, "controllers recover"},
	} {
		tc.search.options = &Options{Name: "c1", File: file}
		var answers []answer
		for i, err := range tc.errs {
			answers = append(answers, answer{address: "host", err: err})
			tc.search.observe(answers[i])
		}
		if err := tc.search.conclude(answers); !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: got %q, want %q", name, err, tc.want)
		}
	}
}

// A join token comes from a cluster that worked a moment ago, so the likely mistake is the address.
func TestClusterSearch_SuggestsNoRestoreOrCreationForAToken(t *testing.T) {
	search := clusterSearch{options: &Options{Name: "c1", Controllers: []string{"c22:6817"}, Credentials: new(JoinToken)}}
	got := search.conclude([]answer{{address: "c22:6817", err: io.EOF}}).Error()
	if !strings.Contains(got, "check the address") || strings.Contains(got, "muster restore") || strings.Contains(got, "--create") {
		t.Errorf("got %q, want only advice about the connection", got)
	}
}
