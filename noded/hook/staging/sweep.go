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

// RemoveOrphan removes an orphaned directory, unless it has unsaved results. Package scratch removes those, and the
// temporary files that it sets aside here.
func RemoveOrphan(dir string, now time.Time, log *slog.Logger) error {
	if err := scratch.KeepOrphanedFiles(dir, now); err != nil {
		log.Warn("failed to keep the temporary files in an orphaned scratch directory", "err", err)
	}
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
