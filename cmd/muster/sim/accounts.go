package sim

import (
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"muster/accounting"
	"muster/conf/settings"
	"muster/ctld/handler/accounts"
	"muster/internal/textfile"
	"muster/slurm/dumpfile"
)

func accountsFlag() cli.Flag {
	return &cli.StringFlag{Name: "accounts", Usage: "load accounts, users and QOS from `FILE`, in the format of sacctmgr dump"}
}

// loadAccounts returns the changes that the sacctmgr dump file at path makes to registry, or nil if
// path is empty. It fails if the cluster would ignore them.
func loadAccounts(path string, registry *accounting.Registry, cluster *settings.Cluster) ([]accounting.Change, error) {
	if path == "" {
		return nil, nil
	}
	if p := &cluster.Policy; len(p.Enforce) == 0 && !p.EnforceDefined && p.Priority.FairShare == 0 {
		return nil, errors.New(`--accounts has no effect on this cluster; set enforce_defined = true under [policy] in the cluster file`)
	}
	text, err := textfile.ReadFile(path, dumpfile.MaxBytes)
	if err != nil {
		return nil, fmt.Errorf("--accounts: %w", err)
	}
	changes, err := accounts.LoadDump(registry, string(text))
	if err != nil {
		// sacctmgr's messages are indented and span lines.
		return nil, fmt.Errorf("load %s: %s", path, strings.ReplaceAll(strings.TrimSpace(err.Error()), "\n", ";"))
	}
	return changes, nil
}
