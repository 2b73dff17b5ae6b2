package noded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"muster/api/pb"
	"muster/api/slurm/env"
	"muster/internal/owneddir"
	"muster/noded/hook"
	"muster/noded/hook/containerize"
	"muster/noded/hook/privatedirs"
	"muster/noded/hook/scratch"
	"muster/noded/hook/staging"
	"muster/noded/inventory"
)

// newHookProviders returns the node's launch hooks in setup order. The launch path does not depend on
// which hooks there are.
func newHookProviders(n *Node) []hook.Provider {
	cfg := &n.cfg
	binDir := filepath.Dir(cfg.Shepherd)
	socketDir := filepath.Dir(cfg.Socket)
	return []hook.Provider{
		&scratch.Provider{Node: cfg.Name},
		&privatedirs.Provider{
			Node:     cfg.Name,
			Keep:     []string{n.spoolDir(), socketDir, binDir},
			CanMount: n.namespaces.supported.Load,
		},
		&staging.Provider{
			Node:          cfg.Name,
			Shepherd:      cfg.Shepherd,
			Cgroups:       n.tree,
			Names:         n.names,
			Cache:         n.cache,
			Log:           n.log,
			Limits:        n.copyLimits,
			ProgramEnv:    n.siteProgramEnv,
			ExpandPattern: func(l *pb.Launch, pattern string) string { return env.ExpandPattern(pattern, n.patternNames(l)) },
		},
		&containerize.Provider{
			Node:        cfg.Name,
			BinDir:      binDir,
			SpoolDir:    n.spoolDir(),
			Socket:      cfg.Socket,
			SharedPaths: []string{n.spoolDir(), socketDir},
			Names:       n.names,
			Inventory:   n.inventory,
			Cache:       n.cache,
		},
	}
}

// setScratchBase applies the configured scratch base and updates the node's temporary disk size,
// since --tmp refers to the disk that holds the scratch directories.
func (n *Node) setScratchBase(ctx context.Context, base string) {
	size, err := inventory.DiskMB(cmp.Or(base, inventory.TmpDir))
	if err != nil {
		n.log.Error("failed to get size of scratch disk", "err", err)
		return
	}
	if size != n.inventory().TmpDiskMB {
		inv := *n.inventory()
		inv.TmpDiskMB = size
		n.inv.Store(&inv)
		n.link.reconnect()
	}
	if base != "" {
		n.sweepScratch(ctx, base)
	}
}

// sweepScratch removes, in the background, the directories below base that belong to no known attempt.
// They remain after a failed stage-out, or when launch records are lost in a crash.
func (n *Node) sweepScratch(ctx context.Context, base string) {
	dirs, err := scratch.List(base, n.cfg.Name)
	if err != nil {
		n.log.Error("failed to sweep orphaned scratch directories", "err", err)
	}
	known := map[string]bool{}
	for k := range n.attempts {
		known[k.String()] = true
	}
	orphans := slices.DeleteFunc(dirs, func(dir string) bool { return known[filepath.Base(dir)] })
	if len(orphans) == 0 {
		return
	}
	n.background.Go(func() { // not on a worker: this may take hours
		for _, dir := range orphans {
			n.guard("scratch sweep", func() {
				if err := n.removeOrphanedScratch(ctx, dir); err != nil {
					n.log.Error("failed to remove orphaned scratch directory", "dir", dir, "err", err)
				}
			}, "dir", dir)
		}
	})
}

// removeOrphanedScratch removes an attempt's directory after completing any pending stage-out.
func (p *preparer) removeOrphanedScratch(ctx context.Context, dir string) error {
	l, err := staging.PendingLaunch(dir)
	if err != nil {
		return fmt.Errorf("resume stage-out: %w", err)
	}
	if l == nil {
		p.log.Info("removing orphaned scratch directory", "dir", dir)
		return owneddir.Remove(dir)
	}
	hooks, err := hook.Bind(p.hookProviders, l)
	if err != nil {
		return fmt.Errorf("resume stage-out: %w", err)
	}
	if hooks.Dir != dir || !hooks.OutputPending() {
		return errors.New("resume stage-out: invalid launch record")
	}
	hooks.TransferOut(ctx)
	return hooks.Teardown(ctx)
}
