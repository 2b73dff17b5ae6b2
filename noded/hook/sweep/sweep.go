// Package sweep removes the scratch directories that belong to no attempt. They remain after a failed
// stage-out, or when launch records are lost in a crash.
package sweep

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"

	"muster/api/pb"
	"muster/internal/owneddir"
	"muster/noded/hook"
	"muster/noded/hook/scratch"
	"muster/noded/hook/staging"
)

// Orphans returns the directories of a node below base that belong to none of the launches. After an error,
// the list may be partial.
func Orphans(base, node string, launches []*pb.Launch) ([]string, error) {
	dirs, err := scratch.List(base, node)
	known := map[string]bool{}
	for _, l := range launches {
		known[scratch.Name(l)] = true
	}
	return slices.DeleteFunc(dirs, func(dir string) bool { return known[filepath.Base(dir)] }), err
}

// Remove removes an orphaned directory after completing any pending stage-out, which may take hours.
func Remove(ctx context.Context, dir string, providers []hook.Provider, log *slog.Logger) error {
	l, err := staging.PendingLaunch(dir)
	if err != nil {
		return fmt.Errorf("resume stage-out: %w", err)
	}
	if l == nil {
		log.Info("removing orphaned scratch directory", "dir", dir)
		return owneddir.Remove(dir)
	}
	hooks, err := hook.Bind(providers, l)
	if err != nil {
		return fmt.Errorf("resume stage-out: %w", err)
	}
	if hooks.Dir != dir || !hooks.OutputPending() {
		return errors.New("resume stage-out: invalid launch record")
	}
	hooks.TransferOut(ctx)
	return hooks.Teardown(ctx)
}
