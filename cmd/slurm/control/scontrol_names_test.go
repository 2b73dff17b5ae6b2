package control

import (
	"testing"

	"muster/api"
	"muster/cmd/slurm/cli"
)

func TestCheckUsersAndGroups_ResolvesNumericIDs(t *testing.T) {
	for _, field := range []string{"Users", "Groups"} {
		for given, want := range map[string]string{"0": "root", "-0": "-root", "root,0": "root,root"} {
			p := api.Pair{Name: field, Value: given}
			if !checkUsersAndGroups(&cli.Invocation{}, "create", &p) || p.Value != want {
				t.Errorf("%s=%s becomes %q, want %q", field, given, p.Value, want)
			}
		}
	}
}
