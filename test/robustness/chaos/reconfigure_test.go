package chaos

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"muster/test/framework/cluster"
)

// applySecondConfig applies a configuration with one extra partition to a test cluster. From then
// on `muster conf undo` toggles between the two.
func applySecondConfig(c *cluster.Cluster) error {
	text, err := os.ReadFile(filepath.Join(c.Dir, "cluster.toml"))
	if err != nil {
		return err
	}
	file := filepath.Join(c.Dir, "more.toml")
	if err := os.WriteFile(file, append(text, "\n[[partition]]\nname = \"more\"\nnodes = \"ALL\"\n"...), 0o644); err != nil {
		return err
	}
	if o := c.Run(context.Background(), c.Dir, "", "muster", "conf", "apply", file); o.Code != 0 {
		return fmt.Errorf("muster conf apply: exit code %d: %s", o.Code, o.Stderr)
	}
	return nil
}

// toggleConfig switches between the two configurations every second until ctx is done, and returns
// the number of acknowledged changes. Failures are ignored, since there may be no leader.
func toggleConfig(ctx context.Context, c *cluster.Cluster) (done int) {
	for ctx.Err() == nil {
		if o := c.Run(context.Background(), c.Dir, "", "muster", "conf", "undo"); o.Code == 0 {
			done++
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
	return done
}
