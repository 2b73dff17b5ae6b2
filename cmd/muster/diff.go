package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/urfave/cli/v2"

	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/internal/codesnap"
	"muster/internal/english"
	"muster/slurm/sbatch"
)

func diffCommand() *cli.Command {
	return &cli.Command{
		Name:      "diff",
		Usage:     "show how your code has changed since a job's snapshot",
		UsageText: "muster diff [--brief | --json] [JOB]",
		Description: "Compares the code of a job that was submitted with --snapshot with its project's folder today.\n" +
			"JOB is an ID or a name; the default is your latest job. The output is a patch from the job's code to\n" +
			"today's, so patch -R -p1 in a copy of the folder restores the job's text files.",
		Flags:  []cli.Flag{&cli.BoolFlag{Name: "brief", Usage: "list only the files that differ"}, cmdline.JSONFlag()},
		Action: withJSONError(withJob(diffJob)),
	}
}

func diffJob(c *cli.Context, id string) error {
	original, err := fetchOriginal(id, false)
	if err != nil {
		return err
	}
	snapshot := original.Request.Batch.Snapshot
	switch {
	case snapshot == nil:
		return fmt.Errorf("job %s has no snapshot, so its code was not kept; submit with sbatch --snapshot", original.Job)
	case !original.IsOwn: // the paths, and Git's configuration there, are another user's
		return fmt.Errorf("only the owner of job %s can read its snapshot", original.Job)
	}
	store := codesnap.Store{Dir: snapshot.Store}
	m, err := store.Load(snapshot.ID)
	if err != nil {
		return sbatch.ExplainStoreError(original.Job, snapshot, err)
	}
	if err := sbatch.CheckProject(original.Job, m.Root); err != nil {
		return err
	}
	changes, err := store.Compare(c.Context, m)
	if err != nil {
		return fmt.Errorf("compare the code of job %s with its folder: %w", original.Job, err)
	}
	if c.Bool("json") {
		document := v1.JobDiff{ID: original.Job, Snapshot: *convert.JobSnapshot(snapshot), Changes: []v1.FileChange{}}
		for _, change := range changes {
			document.Changes = append(document.Changes, v1.FileChange{Path: change.Path, Kind: string(change.Kind)})
		}
		return cmdline.PrintJSON(c, document)
	}
	verdict := "nothing has changed"
	if len(changes) > 0 {
		verdict = english.Count(len(changes), "file") + english.Choose(len(changes), " has", " have") + " changed"
	}
	fmt.Fprintf(c.App.ErrWriter, "muster: job %s has snapshot %s (%s); since then, %s in %s\n",
		original.Job, snapshot.ShortID(), snapshot.Describe(), verdict, english.Printable(m.Root))
	for _, change := range changes {
		if c.Bool("brief") || change.Kind == codesnap.ModeChanged {
			_, err = fmt.Fprintf(c.App.Writer, "%s: %s\n", change.Kind, english.Printable(change.Path))
		} else {
			err = printPatch(c, store, m.Root, &change)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// printPatch prints one file's change in the unified format. For a symbolic link or an empty file, it only names the change.
func printPatch(c *cli.Context, store codesnap.Store, root string, change *codesnap.Change) (err error) {
	var old []byte
	oldLabel, newLabel, today := os.DevNull, os.DevNull, os.DevNull
	isLink := false
	if change.Old != nil {
		oldLabel, isLink = "a/"+change.Path, change.Old.IsLink()
		if old, err = store.ReadFile(change.Old); err != nil {
			return err
		}
	}
	if change.Kind != codesnap.Deleted {
		newLabel, today = "b/"+change.Path, filepath.Join(root, change.Path)
		info, err := os.Lstat(today)
		if err != nil {
			return err
		}
		isLink = isLink || !info.Mode().IsRegular()
	}
	if !isLink {
		cmd := exec.CommandContext(c.Context, "diff", "-u", "-L", oldLabel, "-L", newLabel, "-", today)
		cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(old), c.App.Writer, c.App.ErrWriter
		err = cmd.Run()
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == 1 { // it has printed differences
			return nil
		}
		if err != nil {
			return fmt.Errorf("run diff for %s: %w; muster diff --brief works without it", english.Printable(change.Path), err)
		}
	}
	_, err = fmt.Fprintf(c.App.Writer, "%s: %s\n", change.Kind, english.Printable(change.Path))
	return err
}
