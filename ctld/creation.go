package ctld

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"muster/api"
	"muster/conf"
	"muster/ctld/handler/admin"
	"muster/ctld/service"
	"muster/internal/wire"
)

// readCreation returns the content of conf.BootstrapMarker, or nil if there is none. It fails for a controller that has
// lost its data: the others may still count it as a voter, so it must not even acknowledge a heartbeat.
func readCreation(cfg *Config) (*api.SecretSet, error) {
	if _, err := os.Lstat(filepath.Join(cfg.Data, conf.RestoreDir)); err == nil {
		return nil, fmt.Errorf("muster restore has not finished writing %s; if it was interrupted, move the directory away, and run it again", cfg.Data)
	}
	data, err := os.ReadFile(filepath.Join(cfg.Data, conf.BootstrapMarker))
	switch {
	case cfg.Bootstrap && cfg.Join:
		return nil, errors.New("--bootstrap and --join cannot be used together")
	case err == nil:
		secrets := new(api.SecretSet)
		return secrets, wire.Decode(data, secrets)
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	case cfg.Bootstrap || cfg.Join || conf.HasControllerData(cfg.Data):
		return nil, nil
	}
	return nil, fmt.Errorf("the data directory %s is empty; mount its disk, run muster up or muster join so that the other controllers "+
		"readmit this one, or run muster restore if none has the data (in a manual setup, see --bootstrap)", cfg.Data)
}

// commitFirstSecrets commits the secrets of a new cluster. That precedes its configuration, so that no interruption
// leaves a cluster without them.
func (c *Controller) commitFirstSecrets(ctx context.Context) error {
	if c.creation == nil {
		return nil
	}
	changes, err := admin.SecretChanges(c, c.creation)
	if err != nil {
		return err
	}
	for _, change := range changes {
		result, _, err := c.store.Propose(ctx, c.internalEnvelope(change))
		if err != nil {
			return err
		}
		if err := service.ResultError(result); err != nil {
			return err
		}
	}
	return nil
}

// endCreation removes conf.BootstrapMarker, if there is one.
func (c *Controller) endCreation() error {
	if c.creation == nil {
		return nil
	}
	return os.RemoveAll(filepath.Join(c.cfg.Data, conf.BootstrapMarker))
}
