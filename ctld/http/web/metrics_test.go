package web

import (
	"slices"
	"testing"

	"muster/conf/settings"
	"muster/ctld/service"
)

func TestControllerTargets(t *testing.T) {
	members := []service.Controller{{Name: "c1", Address: "c1.example:6817"}}
	for _, c := range []struct {
		name      string
		endpoints []settings.HTTPEndpoint
		webFlag   string
		want      []string
	}{
		{"default", []settings.HTTPEndpoint{{Controller: "c1", Port: 6820}}, "", []string{"c1.example:6820"}},
		{"all addresses", []settings.HTTPEndpoint{{Controller: "c1", Bind: "::", Port: 80}}, "", []string{"c1.example:80"}},
		{"own network", []settings.HTTPEndpoint{{Controller: "c1", Bind: "10.0.0.1", Port: 80}}, "", []string{"10.0.0.1:80"}},
		{"disabled", nil, "", nil},
		{"--web", []settings.HTTPEndpoint{{Controller: "c1", Port: 6820}}, ":9000", []string{"c1.example:9000"}},
	} {
		cluster := &settings.Cluster{HTTP: settings.HTTP{Endpoints: c.endpoints}}
		var got []string
		for _, group := range controllerTargets(cluster, members, "c1", c.webFlag) {
			got = append(got, group.Targets...)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}
