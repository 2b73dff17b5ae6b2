package cli

import (
	"os"
	"os/user"
	"strconv"

	"muster/api/slurm/dataparser"
)

// Document prints one JSON or YAML document: what fill writes, then the part that
// all documents have.
func (in *Invocation) Document(yaml bool, cluster string, errors []string, fill func(*dataparser.Writer)) int {
	w := dataparser.NewWriter(in.Stdout, yaml)
	if in.Env("SLURM_JSON") == "compact" {
		w.Tighten()
	}
	fill(w)
	who := in.Env("USER")
	if who == "" {
		who = strconv.Itoa(int(in.UID))
	}
	dataparser.Meta(w, cluster, who, ownGroup(), append([]string{in.Name}, in.Args...), errors, in.warnings)
	if err := w.Close(); err != nil {
		in.Errorf("writing the output: %v", err)
		return 1
	}
	if len(errors) > 0 {
		return 1
	}
	return 0
}

// ownGroup names the group of this process, by its number if the host has no name for it.
func ownGroup() string {
	gid := strconv.Itoa(os.Getgid())
	if g, err := user.LookupGroupId(gid); err == nil {
		return g.Name
	}
	return gid
}
