package staging

import (
	"log/slog"
	"path/filepath"
	"slices"
	"time"

	"muster/api/pb"
	"muster/internal/owneddir"
	"muster/noded/hook/scratch"
)

// Orphans returns the directories of a node below base that belong to none of the launches. They remain after a failed
// stage-out, or when launch records are lost in a crash. After an error, the list may be partial.
func Orphans(base, node string, launches []*pb.Launch) ([]string, error) {
	dirs, err := scratch.List(base, node)
	known := map[string]bool{}
	for _, l := range launches {
		known[scratch.Name(l)] = true
	}
	return slices.DeleteFunc(dirs, func(dir string) bool { return known[filepath.Base(dir)] }), err
}

// RemoveOrphan removes an orphaned directory, unless it has unsaved results. RemoveExpired removes those.
func RemoveOrphan(dir string, now time.Time, log *slog.Logger) error {
	if err := keepOrphan(dir, now); err != nil {
		return err
	}
	if until, ok := KeptUntil(dir); ok {
		log.Info("keeping results that were not staged out", "dir", dir, "until", until)
		return nil
	}
	log.Info("removing orphaned scratch directory", "dir", dir)
	return owneddir.Remove(dir)
}

// RemoveExpired removes the directories of a node below base whose unsaved results have been kept long enough.
func RemoveExpired(base, node string, now time.Time, log *slog.Logger) {
	dirs, _ := scratch.List(base, node) // the node's readiness check reports a bad directory
	for _, dir := range dirs {
		if until, ok := KeptUntil(dir); !ok || now.Before(until) {
			continue
		}
		log.Warn("removing results that were never staged out", "dir", dir)
		if err := owneddir.Remove(dir); err != nil {
			log.Error("failed to remove scratch directory", "dir", dir, "err", err)
		}
	}
}
