package conf

import (
	"slices"
	"testing"

	"muster/conf/settings"
)

func TestParse_HTTPEndpoint(t *testing.T) {
	for keys, want := range map[string][]settings.HTTPEndpoint{
		"":                  {{Controller: "c", Port: 6820}},
		"port = 6820":       {{Controller: "c", Port: 6822}},
		"http_port = 0":     nil,
		"bind = '10.0.0.1'": {{Controller: "c", Bind: "10.0.0.1", Port: 6820}},
		"bind = '10.0.0.1'\nhttp_bind = '::1'\nhttp_port = 80": {{Controller: "c", Bind: "::1", Port: 80}},
	} {
		f, err := Parse("cluster.toml", []byte(minimalConfig+"[[controller]]\nname = 'c'\n"+keys))
		if err != nil {
			t.Fatalf("%q: %v", keys, err)
		}
		if got := f.Cluster.HTTP.Endpoints; !slices.Equal(got, want) {
			t.Errorf("%q: got %v, want %v", keys, got, want)
		}
	}
}
