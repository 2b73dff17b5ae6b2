package config

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/conf"
	"muster/job"
	"muster/state"
)

// localFile is a host's copy of cluster.toml, as sent by scontrol reconfigure.
type localFile struct {
	parsed   *conf.File
	host     string
	modified job.Time // in state time
}

// staleReason returns why the file is out of date, or "" if it is an edit of the current
// configuration. Applying a configuration updates no file, so the other hosts' copies go stale.
func (f *localFile) staleReason(ctx context.Context, snap *state.Snapshot) (string, error) {
	current := snap.Configuration()
	history := snap.Configurations()
	for _, earlier := range slices.Backward(history) {
		if earlier.Source == f.parsed.Cluster.Source {
			return fmt.Sprintf("it is the text of the earlier configuration %d", earlier.Serial), nil
		}
	}
	if f.modified < current.At {
		age := time.Duration(current.At-f.modified) * time.Millisecond
		return fmt.Sprintf("it was last modified %s before configuration %d was applied", age, current.Serial), nil
	}
	// On the host that applied the current configuration, a revert is taken as deliberate.
	if f.host == current.By.Host {
		return "", nil
	}
	base, err := f.closestConfiguration(ctx, history)
	if err != nil || base == current.Serial {
		return "", err
	}
	return fmt.Sprintf("it appears to be an edit of the earlier configuration %d", base), nil
}

// closestConfiguration returns the serial of the configuration from which the file differs in the
// fewest settings, preferring the newest.
func (f *localFile) closestConfiguration(ctx context.Context, history []*state.Configuration) (serial uint64, err error) {
	fewest := 0
	for _, c := range slices.Backward(history) {
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		file, err := conf.ParseAccepted("an earlier configuration", []byte(c.Source), c.Defaults)
		if err != nil {
			continue // it cannot be the base of a valid file
		}
		changes := len(conf.Diff(file, f.parsed))
		if serial == 0 || changes < fewest {
			serial = c.Serial
			fewest = changes
		}
	}
	return serial, nil
}

// staleFileError returns the rejection of a stale file, with the changes that it would make to the
// configuration numbered serial.
func staleFileError(path, reason string, serial uint64, changes []string) error {
	difference := fmt.Sprintf("Only its comments or formatting differ from the current configuration (%d).", serial)
	if len(changes) > 0 {
		difference = fmt.Sprintf("It would change the current configuration (%d):\n  %s", serial, strings.Join(changes, "\n  "))
	}
	return &api.Error{
		Kind: api.ErrState,
		Text: fmt.Sprintf("%s is stale and was not applied: %s\n%s", path, reason, difference),
		Hint: fmt.Sprintf("to update the file, replace it with the output of `muster conf show`; to apply it anyway, run `muster conf apply %s`", path),
	}
}
