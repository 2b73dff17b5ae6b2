package conf

import (
	"reflect"
	"strings"
	"testing"

	"muster/conf/settings"
)

const withPartitions = minimalConfig + "[[partition]]\nname = \"main\"\n[[partition]]\nname = \"gpu\"\n"

func TestRules(t *testing.T) {
	f := parse(t, withPartitions+`
[[rule]]
name = "gpus"
users = ["alice", "bob"]
groups = "phys"
accounts = ["a"]
partitions = ["main"]
qos = ["normal"]
device = "gpu"
nodes_over = 2
time_over = "1-00:00:00"
set_partitions = ["gpu"]
set_account = "b"
set_qos = "high"
[[rule]]
name = "closed"
refuse = "Closed until Monday"
`)
	want := []settings.SubmitRule{
		{Name: "gpus", Users: []string{"alice", "bob"}, Groups: []string{"phys"}, Accounts: []string{"a"}, Partitions: []string{"main"}, QOS: []string{"normal"},
			Device: "gpu", NodesOver: 2, TimeOver: 1440, SetPartitions: []string{"gpu"}, SetAccount: "b", SetQOS: "high"},
		{Name: "closed", Reject: "Closed until Monday"},
	}
	if !reflect.DeepEqual(f.Cluster.Rules, want) {
		t.Errorf("got %+v", f.Cluster.Rules)
	}
}

func TestRules_Invalid(t *testing.T) {
	for _, test := range []struct{ rule, want string }{
		{`refuse = "no"`, "the rule has no name"},
		{`name = "r"`, "rule r has no action; add refuse, set_partitions, set_account or set_qos"},
		{"name = \"r\"\nrefuse = \"no\"\nset_qos = \"q\"", "rule r both refuses the job and sets fields; keep one"},
		{"name = \"r\"\nrefuse = \"a\\nb\"", "refuse: want one line of plain text"},
		{"name = \"r\"\nrefuse = \"a\"\npartitions = [\"gpus\"]", `partition "gpus" does not exist`},
		{"name = \"r\"\nset_partitions = [\"gpus\"]", `partition "gpus" does not exist`},
		{"name = \"r\"\nrefuse = \"a\"\n[[rule]]\nname = \"r\"\nrefuse = \"b\"", "duplicate rule r"},
		{"name = \"r\"\nrefuse = \"a\"\nuser = \"x\"", "unknown key user"},
	} {
		_, err := Parse("cluster.toml", []byte(withPartitions+"[[rule]]\n"+test.rule+"\n"))
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want %q", test.rule, err, test.want)
		}
	}
}

// A modified rule must appear in muster conf diff.
func TestDiff_Rules(t *testing.T) {
	before := parse(t, withPartitions+"[[rule]]\nname = \"r\"\nrefuse = \"a\"\n")
	after := parse(t, withPartitions+"[[rule]]\nname = \"r\"\nrefuse = \"b\"\n")
	if c := Diff(before, after); len(c) != 1 || c[0].Table != "rule" || c[0].Names != "r" || c[0].Key != "refuse" {
		t.Errorf("got %+v", c)
	}
}
