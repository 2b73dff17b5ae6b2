package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/cmd/muster/cmdline"
	"muster/internal/english"
	"muster/job"
	"muster/slurm"
	"muster/slurm/format"
)

// jobUse is what a command does with a job. It decides among several jobs of one name.
type jobUse int

const (
	toRead   jobUse = iota // the only unfinished job, or else the latest
	toEnter                // the only running job
	toRepeat               // the only job, because a wrong guess would use resources
)

// withJob returns the action of a command that reads the job in its argument or, without one, the user's latest job.
func withJob(action func(c *cli.Context, id string) error) cli.ActionFunc {
	return cmdline.WithArgs(0, 1, "at most one job's ID or name", func(c *cli.Context) error {
		id, err := resolveJob(c, c.Args().First(), toRead)
		if err != nil {
			return err
		}
		return action(c, id)
	})
}

// resolveJob returns text if it is a job ID, and otherwise the ID of the job with that SLUID, or of the user's job with
// that name. If the command has no arguments, that is the latest job.
func resolveJob(c *cli.Context, text string, use jobUse) (string, error) {
	if spec, err := slurm.ParseJobSpec(text); err == nil {
		if spec.SLUID != 0 {
			return resolveSLUID(text, spec.SLUID)
		}
		return text, nil
	}
	if text == "" && c.Args().Present() { // probably an unset variable
		return "", errors.New("the job's ID or name is empty")
	}
	var found api.FoundJobs
	if err := invoke(api.MethodFindJobs, &api.FindJobsRequest{Name: text, Unfinished: use == toEnter}, &found); err != nil {
		return "", fmt.Errorf("search your jobs: %w", err)
	}
	if err := checkMatches(&found, text, use); err != nil {
		return "", err
	}
	first := found.Jobs[0]
	switch {
	case text == "":
		fmt.Fprintf(c.App.ErrWriter, "muster: your latest job is %d (%s)\n", first.ID, english.Printable(first.Name))
	case use == toRead && len(found.Jobs) > 1:
		var others []string
		for _, j := range found.Jobs[1:] {
			others = append(others, j.ID.String())
		}
		fmt.Fprintf(c.App.ErrWriter, "muster: showing job %d; other recent jobs named %q: %s\n", first.ID, text, strings.Join(others, ", "))
	}
	return first.ID.String(), nil
}

// resolveSLUID replaces the SLUID at the start of text with the ID of its job.
func resolveSLUID(text string, sluid uint64) (string, error) {
	name, _, _ := strings.Cut(text, ".")
	query := &api.AcctQuery{Filter: api.JobQuery{Jobs: []api.JobRef{{SLUID: sluid}}}, Duplicates: true}
	var list api.JobList
	if err := invoke(api.MethodAccounting, query, &list); err != nil {
		return "", fmt.Errorf("look up job %s: %w", name, err)
	}
	if len(list.Jobs) == 0 {
		return "", fmt.Errorf("no job has the SLUID %s; sacct -o JobID,SLUID lists your jobs", name)
	}
	return string(format.AppendJobID(nil, &list.Jobs[0])) + text[len(name):], nil
}

// resolveJobFlag applies resolveJob to each item of the comma-separated list in --job.
func resolveJobFlag(c *cli.Context, use jobUse) ([]string, error) {
	ids := splitCommas(c.String("job"))
	for i, text := range ids {
		var err error
		if ids[i], err = resolveJob(c, text, use); err != nil {
			return nil, fmt.Errorf("--job: %w", err)
		}
	}
	return ids, nil
}

// checkMatches returns an error unless the name stands for the first of the jobs.
func checkMatches(found *api.FoundJobs, name string, use jobUse) error {
	candidates := slices.DeleteFunc(slices.Clone(found.Jobs), func(j api.FoundJob) bool {
		return use == toRead && j.State.HasEnded() || use == toEnter && j.State != job.Running
	})
	switch {
	case len(candidates) > 1:
		var list strings.Builder
		for _, j := range candidates {
			fmt.Fprintf(&list, "\n  %d  %s  %s", j.ID, j.Submit.Std().Local().Format(time.DateTime), j.State)
		}
		if found.IsTruncated && len(candidates) == len(found.Jobs) {
			list.WriteString("\n  ...")
		}
		return fmt.Errorf("several of your jobs are named %q; give one of their IDs:%s", name, &list)
	case len(found.Jobs) > 0:
		return nil
	case name == "":
		return errors.New("you have submitted no jobs; give a job's ID or name")
	case use == toEnter:
		return fmt.Errorf("you have no running job named %q; squeue --me lists your jobs", name)
	case found.IsTruncated:
		return fmt.Errorf("none of your recent jobs is named %q; find the ID of an older one with sacct --name and --starttime", name)
	}
	return fmt.Errorf("you have no job named %q; sacct lists your jobs", name)
}
