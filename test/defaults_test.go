package test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/BurntSushi/toml"
	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"

	"muster/conf"
)

// sharing has the tables of a cluster file that decide how the cluster is shared.
type sharing struct {
	Policy, Priority, GRES map[string]any
	Partition              []struct {
		Weights []string `toml:"tres_billing_weights" yaml:"tres_billing_weights"`
	}
}

// settings returns the keys that are set to anything but false, with their values as text.
func (s sharing) settings() map[string]string {
	out := map[string]string{"weights": fmt.Sprint(s.Partition)}
	for name, table := range map[string]map[string]any{"policy": s.Policy, "priority": s.Priority, "gres": s.GRES} {
		for key, value := range table {
			if value != false {
				out[name+"."+key] = fmt.Sprint(value)
			}
		}
	}
	return out
}

func TestAnsibleAndHelmShareAsMusterInitDoes(t *testing.T) {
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
	values, err := os.ReadFile("../packaging/helm/muster/values.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var chart struct{ Config sharing }
	if err := yaml.Unmarshal(values, &chart); err != nil {
		t.Fatal(err)
	}
	for name, got := range map[string]sharing{"Ansible": ansible, "Helm": chart.Config} {
		if diff := cmp.Diff(want.settings(), got.settings()); diff != "" {
			t.Errorf("the defaults of %s differ (-muster init +%s):\n%s", name, name, diff)
		}
	}
}
