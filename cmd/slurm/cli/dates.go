package cli

import (
	"fmt"
	"time"

	"muster/slurm"
)

// ParseTime is slurm.ParseTime, and tells the user how an ambiguous date was read.
func (in *Invocation) ParseTime(text string, now time.Time, dir slurm.Direction) (time.Time, error) {
	t, note, err := slurm.ParseTimeNoting(text, now, dir)
	if note != "" {
		fmt.Fprintf(in.Stderr, "%s: warning: %s\n", in.Name, note)
	}
	return t, err
}
