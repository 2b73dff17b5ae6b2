package test

import (
	"strings"
	"testing"

	"github.com/BurntSushi/toml"
	"github.com/google/go-cmp/cmp"

	"muster/conf"
)

// sharing has the tables of a cluster file that decide how the cluster is shared.
type sharing struct {
	Policy, Priority, GRES map[string]any
	Partition              []struct {
		Weights []string `toml:"tres_billing_weights"`
	}
}

func TestAnsible_DefaultsAreThoseOfInit(t *testing.T) {
	var text strings.Builder
	err := conf.Init(&text, conf.Starter{Name: "cluster", Order: "balanced", ExpectGPUs: true, MaxNodeCount: 10, Controllers: []conf.Daemon{{Name: "c1"}}})
	if err != nil {
		t.Fatal(err)
	}
	var want, ansible sharing
	if _, err := toml.Decode(text.String(), &want); err != nil {
		t.Fatal(err)
	}
	if _, err := toml.DecodeFile("../packaging/ansible/cluster.toml", &ansible); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, ansible); diff != "" {
		t.Errorf("the defaults differ (-muster init +Ansible):\n%s", diff)
	}
}
