package listing

import (
	"fmt"
	"slices"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/slurm"
	"muster/slurm/acctfilter"
	"muster/slurm/format"
	"muster/slurm/opt"
)

func seffFlags() []opt.Flag {
	return []opt.Flag{
		{Name: "help", Short: 'h', Help: cli.HelpHelp},
		{Name: "version", Short: 'v', Help: cli.HelpVersion},
	}
}

// Seff implements seff, which shows how much of its allocation a job used. The exit codes are
// those of Slurm's contributed script: 1 for a usage error and 2 for an unknown job.
func Seff(in *cli.Invocation) int {
	given, rest, ok, code := in.ParseOptions(seffFlags(), 1)
	if !ok {
		return code
	}
	for _, g := range given {
		if g.Flag.Name == "version" {
			return cli.PrintVersion(in)
		}
	}
	if len(given) > 0 || len(rest) != 1 {
		cli.PrintHelp(in, cli.Help{
			Usage:   "[OPTIONS...] job",
			Summary: "Show the CPU and memory efficiency of a job.",
			Flags:   seffFlags(),
		})
		return 1
	}
	refs, err := slurm.ParseJobRefs(rest[0])
	if err != nil || len(refs) != 1 || refs[0].HasStep {
		in.Errorf("%s is not a job ID: give one job, or one array task such as 12_3", rest[0])
		return 1
	}
	c, err := in.Connect()
	if err != nil {
		return in.ReportRPCError("slurmdb_jobs_get", err)
	}
	defer c.Close()
	query := &api.AcctQuery{Filter: api.JobQuery{Fields: api.JobAccounting, Jobs: refs}}
	var list api.JobList
	if err := api.MethodAccounting.Invoke(c, query, &list); err != nil {
		return in.ReportRPCError("slurmdb_jobs_get", err)
	}
	for i := len(list.Jobs) - 1; i >= 0; i-- { // the latest attempt is last in the list
		r := &list.Jobs[i]
		isOtherComponent := r.Het.Offset > 0 && r.Het.Leader == refs[0].ID && !refs[0].HasHet
		if acctfilter.MatchesJob(&refs[0], r) && !isOtherComponent {
			records, err := fetchAllocation(c, r)
			if err != nil {
				return in.ReportRPCError("slurmdb_jobs_get", err)
			}
			in.Stdout.Write(format.AppendEfficiency(nil, records, list.Cluster))
			code := printETTR(in, c, r)
			if r.Array.JobID == refs[0].ID && !refs[0].HasTask {
				in.Stdout.Write(format.AppendArrayEfficiency(nil, list.Jobs))
			}
			return code
		}
	}
	fmt.Fprintln(in.Stderr, "Job not found.")
	return 2
}

// fetchAllocation returns the records of the allocation whose latest record is last, oldest first.
func fetchAllocation(c *api.Client, last *api.JobRecord) ([]api.JobRecord, error) {
	if last.ResizedSLUID == 0 {
		return []api.JobRecord{*last}, nil
	}
	query := &api.AcctQuery{Filter: api.JobQuery{Fields: api.JobAccounting, Jobs: []api.JobRef{{ID: last.ID}}}, From: last.Times.Start, Duplicates: true}
	var list api.JobList
	err := api.MethodAccounting.Invoke(c, query, &list)
	earlier := slices.DeleteFunc(list.Jobs, func(r api.JobRecord) bool { return r.SLUID != last.SLUID || r.ResizedSLUID >= last.ResizedSLUID })
	return append(earlier, *last), err
}

// printETTR prints the incident count and ETTR of a job with incidents or recovery options, and returns
// the exit code.
func printETTR(in *cli.Invocation, c *api.Client, r *api.JobRecord) int {
	if !r.HasETTR {
		return 0
	}
	query := &api.IncidentQuery{Job: api.JobRef{ID: r.ID}}
	if r.Array.JobID != 0 {
		query.Job = api.JobRef{ID: r.Array.JobID, Task: r.Array.Task, HasTask: true}
	}
	var list api.IncidentList
	if err := api.MethodIncidents.Invoke(c, query, &list); err != nil {
		return in.ReportRPCError("slurmdb_jobs_get", err)
	}
	for i := range list.Jobs {
		in.Stdout.Write(format.AppendETTR(nil, &list.Jobs[i]))
	}
	return 0
}
