package restore

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
)

// SkipOptions names the commands that SkipEntry removes.
type SkipOptions struct {
	Index    uint64
	Commands []int // positions within the entry, from 1; may be empty if it has only one command
	All      bool  // remove every command of the entry
}

// SkipEntry removes commands from one entry in the Raft log of a stopped controller, and writes the
// resulting entry to w. It must be run with the same options on every controller. It succeeds
// without a change if the log ends before the entry, and fails if a snapshot already includes it.
func SkipEntry(w io.Writer, data string, opts SkipOptions, log *slog.Logger) (err error) {
	l, err := openLog(data, log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	if opts.Index <= l.SnapshotIndex {
		return fmt.Errorf("entry %d cannot be skipped: this controller has applied it and has a snapshot up to entry %d; "+
			"keep its state with \"muster controllers recover\", or skip the entry on the others and move this one's data directory away, which drops the jobs and changes that only it holds",
			opts.Index, l.SnapshotIndex)
	}
	if opts.Index > l.Last {
		fmt.Fprintf(w, "Nothing changed: this log ends at entry %d. The controller will receive entry %d from the leader.\n", l.Last, opts.Index)
		return nil
	}
	e, err := l.Read(opts.Index)
	if err != nil {
		return err
	}
	var positions []int
	for _, n := range opts.Commands {
		positions = append(positions, n-1)
	}
	if e.Entry != nil && len(positions) == 0 {
		if len(e.Entry.Commands) > 1 && !opts.All {
			return fmt.Errorf("entry %d holds %d commands, possibly of different users; name the one to remove with --command "+
				"(\"muster controllers inspect-log --replay\" finds it), or pass --all", opts.Index, len(e.Entry.Commands))
		}
		for i := range e.Entry.Commands {
			positions = append(positions, i)
		}
	}
	saved, err := l.Skip(e, positions)
	if err != nil {
		return err
	}
	printHeader(w)
	logPrinter{}.printEntry(w, e)
	fmt.Fprintf(w, "The original entry is saved in %s. Run the same command on every other controller before you start any.\n", saved)
	return nil
}
