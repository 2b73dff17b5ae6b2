package conf

import (
	"reflect"
	"strings"
	"testing"

	"muster/health"
)

// healthTestPrefix has 8 lines, of which the last begins a test.
const healthTestPrefix = `name = "c"
[[controller]]
name = "c1"
[[node]]
names = "n[8-10]"
cpus = 1
memory = 100
[[health.test]]
`

func TestHealthTests(t *testing.T) {
	file, err := Parse("c.toml", []byte(healthTestPrefix+`name = "plain"
program = "/bin/plain"
[[health.test]]
name = "net"
program = "/bin/net"
args = ["a b"]
pair = true
time_limit = "1:00:00"
nodes = "n[9-10]"
user = "burnin"
after_repair = false
idle_time = "12h"
minimum = "2.5 GB/s"
`))
	if err != nil {
		t.Fatal(err)
	}
	want := []health.Test{
		{Name: "plain", Program: []string{"/bin/plain"}, Limit: 10, User: "root", AfterRepair: true},
		{
			Name: "net", Program: []string{"/bin/net", "a b"}, Pair: true, Limit: 60, Nodes: []string{"n10", "n9"}, User: "burnin",
			IdleSeconds: 12 * 3600, Minimum: &health.Measurement{Milli: 2500, Unit: "GB/s"},
		},
	}
	if got := file.Cluster.Health.Tests; !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

func TestHealthTests_Invalid(t *testing.T) {
	const valid = "name = \"t\"\nprogram = \"/t\"\n"
	for text, want := range map[string]string{
		"name = \"t\"\n":                      ":8: health test t: program must be an absolute path",
		"name = \"../t\"\nprogram = \"/t\"\n": ":8: health test name",
		valid + "[[health.test]]\n" + valid:   ":11: duplicate health test t",
		valid + `nodes = ".x"`:                ":11: node name",
		valid + "nodes = \"n8\"\npair = true": ":11: nodes: a test with pair = true needs at least two nodes",
		valid + `time_limit = "UNLIMITED"`:    ":11: time_limit: a health test needs a finite limit",
		valid + `minimum = "fast"`:            `:11: minimum: "fast" is not a decimal number`,
		valid + `user = ""`:                   ":11: user: want a user name",
	} {
		if _, err := Parse("c.toml", []byte(healthTestPrefix+text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", text, err, want)
		}
	}
}
