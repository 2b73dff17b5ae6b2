package main

import (
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"muster/slurm"
)

// pastTime returns the time in the named flag, and tells the user how an ambiguous date was read.
func pastTime(c *cli.Context, flag string) (time.Time, error) {
	t, note, err := slurm.ParseTimeNoting(c.String(flag), time.Now(), slurm.Past)
	if err != nil {
		return t, fmt.Errorf("--%s: %w", flag, err)
	}
	if note != "" {
		fmt.Fprintf(c.App.ErrWriter, "Warning: --%s: %s.\n", flag, note)
	}
	return t, nil
}
