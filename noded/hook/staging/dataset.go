package staging

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"

	"muster/api/pb"
	"muster/noded/container"
)

// stageDataset links a cached copy of a dataset into the scratch directory. The copy is pinned for as
// long as the attempt's directory exists.
func (s *stager) stageDataset(ctx context.Context, dataset *pb.Dataset) error {
	p := s.provider
	l := s.attempt.Launch
	dir, maxBytes, err := p.Cache.UserDir(s.attempt.Settings.Cache, l.Uid, l.Gid)
	if err != nil {
		return err
	}
	defer p.Cache.RequestSweep()
	pin := s.attempt.Key().String()
	if err := p.Cache.AddPin(s.attempt.Settings.Cache, pin, s.attempt.Dir); err != nil {
		return err
	}
	program := filepath.Join(filepath.Dir(p.Shepherd), container.Program)
	args := []string{program, container.DatasetCommand, dir, strconv.FormatInt(maxBytes, 10), pin, dataset.Source, dataset.Version}
	if err := s.runAsUser(ctx, "in", append(args, s.settings.Program...)); err != nil {
		return fmt.Errorf("stage-in on node %s: %s: %w", p.Node, dataset.Source, err)
	}
	return nil
}
