package control

import (
	"cmp"
	"errors"
	"fmt"
	"os"

	"muster/api"
	"muster/cmd/slurm/cli"
)

// scontrolReconfigure applies this host's cluster.toml. The controller rejects a configuration
// that running jobs do not fit into; "muster conf apply" can force it.
func scontrolReconfigure(in *cli.Invocation, _ *ScontrolOptions, _ []string) int {
	path := cmp.Or(os.Getenv(api.ConfEnv), api.DefaultConf)
	text, err := os.ReadFile(path)
	if err != nil {
		hint := "run this on a host that has cluster.toml, or set its path in " + api.ConfEnv
		if errors.Is(err, os.ErrPermission) {
			hint = "run this as a user who may read the file"
		}
		fmt.Fprintf(in.Stderr, "scontrol: %v: %s\n", err, hint)
		return 1
	}
	var reply api.ConfigureReply
	code := sendChangeWithPrefix(in, "slurm_reconfigure error: ", api.MethodConfigure, &api.ConfigureRequest{Name: path, Source: string(text), Commit: true}, &reply)
	for _, line := range reply.Warnings {
		fmt.Fprintln(in.Stderr, line)
	}
	return code
}
