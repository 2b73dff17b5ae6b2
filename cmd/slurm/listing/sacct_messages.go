package listing

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/job"
	"muster/slurm"
	"muster/slurm/format"
)

// checkConflicts rejects invalid combinations of options.
func (o *sacctOptions) checkConflicts(in *cli.Invocation) (code int, stop bool) {
	const script, environment = "job scripts", "job environment"
	requested := ""
	if o.script {
		requested = script
	}
	if o.envVars {
		requested = environment
	}
	switch {
	case requested != "" && len(o.query.Filter.Jobs) == 0:
		return fatalf(in, "When requesting %s you must also request specific jobs with the '-j' option.", requested)
	case o.script && o.envVars:
		return fatalf(in, "Options --batch-script and --env-vars are mutually exclusive")
	case o.long && o.formatGiven:
		return fatalf(in, "Options -o(--format) and -l(--long) are mutually exclusive. Please remove one and retry.")
	}
	return 0, false
}

// checkUnknownUsers rejects users that neither this host nor the accounting registry knows. The
// registry is consulted because jobs outlive their users' logins, and users in an imported history
// may never have had a login here.
func (o *sacctOptions) checkUnknownUsers(in *cli.Invocation) int {
	if len(o.unknownUsers) == 0 {
		return 0
	}
	list, code := in.FetchAccounting(api.AccountingListQuery{Kinds: api.ListUsers, Deleted: true})
	if code != 0 {
		return code
	}
	known := map[string]bool{}
	for i := range list.Users {
		known[list.Users[i].Name] = true
	}
	for _, name := range o.unknownUsers {
		if !known[name] && !in.KnowsUser(name) {
			in.Errorf("Invalid user id: %s", name)
			return 1
		}
	}
	return 0
}

// checkQOS rejects unknown names in --qos and returns the exit code.
func (o *sacctOptions) checkQOS(in *cli.Invocation) int {
	if len(o.query.Filter.QOS) == 0 {
		return 0
	}
	list, code := in.FetchAccounting(api.AccountingListQuery{Kinds: api.ListQOS})
	if code != 0 {
		return code
	}
	var known []string
	for i := range list.QOS {
		known = append(known, list.QOS[i].Name)
	}
	for _, name := range o.query.Filter.QOS {
		if !cli.Selects(known, name) {
			in.Errorf("You gave a bad qos '%s'. Valid QOS's are %s", name, strings.Join(known, ","))
			fmt.Fprintln(in.Stderr, "sacct: fatal: problem processing qos list")
			return 1
		}
	}
	return 0
}

// isTransientState reports whether word names a state flag that exists only while a job is in the
// queue and is not recorded in the job history.
func isTransientState(word string) bool {
	var s slurm.JobStates
	s.Add(word)
	return s.States == 0 && s.Flags&^(job.Requeued|job.Resizing) != 0
}

// longStateName returns the full name for a job state or its abbreviation.
func longStateName(word string) string {
	var s slurm.JobStates
	s.Add(word)
	for st := job.Pending; st <= job.OutOfMemory; st++ {
		if s.States == 1<<st {
			return st.String()
		}
	}
	return job.StateName(0, s.Flags, false)
}

// printWindow prints the selected states and time window, for --verbose.
func (o *sacctOptions) printWindow(in *cli.Invocation, from, to job.Time) {
	const layout = "Mon Jan 02 15:04:05 2006"
	formatTime := func(t job.Time) string { return time.Unix(t.Unix(), 0).In(in.Now().Location()).Format(layout) }
	start, states := "Epoch 0", "Eligible"
	if from != 0 {
		start = formatTime(from)
	}
	if len(o.states) > 0 {
		states = strings.Join(o.states, ",")
	}
	fmt.Fprintf(in.Stderr, "sacct: Jobs %s in the time window from %s to %s\n", states, start, formatTime(to))
}

func (o *sacctOptions) printHelp(in *cli.Invocation) int {
	switch o.help {
	case "version":
		return cli.PrintVersion(in)
	case "help-fields", "helpformat":
		in.Stdout.Write(format.AcctHelp())
	case "helpreason":
		printColumns(in, job.ReasonNames(), 2, 39)
	case "helpstate":
		var words []string
		for s := job.Pending; s <= job.OutOfMemory; s++ {
			words = append(words, s.String())
		}
		printColumns(in, words, 4, 19)
	case "usage":
		fmt.Fprint(in.Stdout, "Usage: sacct [options]\n\tUse --help for help\n")
	default:
		cli.PrintHelp(in, cli.Help{
			Usage:   "[OPTIONS...]",
			Summary: "Show accounting data for finished, running and pending jobs and their steps.",
			Flags:   SacctFlags(),
		})
	}
	return 0
}

// printColumns prints words in the given number of columns, each padded to width.
func printColumns(in *cli.Invocation, words []string, columns, width int) {
	for i, w := range words {
		switch {
		case i%columns != 0:
			fmt.Fprint(in.Stdout, " ")
		case i > 0:
			fmt.Fprintln(in.Stdout)
		}
		fmt.Fprintf(in.Stdout, "%-*s", width, w)
	}
	fmt.Fprintln(in.Stdout)
}

// printScripts implements --batch-script and --env-vars.
func (o *sacctOptions) printScripts(in *cli.Invocation) int {
	type selectedJob struct {
		id    job.ID
		label string
	}
	var jobs []selectedJob
	code := o.streamJobs(in, func(part *api.JobList) {
		for _, r := range part.Jobs {
			if r.Period.Status != job.StatusResized {
				jobs = append(jobs, selectedJob{r.ID, string(format.AppendJobID(nil, &r))})
			}
		}
	})
	if code != 0 {
		return code
	}
	c, err := in.Connect()
	if err != nil {
		return in.ReportRPCError("slurmdb_jobs_get", err)
	}
	defer c.Close()
	for _, j := range jobs {
		title := fmt.Sprintf("Batch Script for %s", j.label)
		if o.envVars {
			title = fmt.Sprintf("Environment used for %s (must be batch to display)", j.label)
		}
		if !o.noHeader {
			fmt.Fprintf(in.Stdout, "%s\n%s\n", title, strings.Repeat("-", 80))
		}
		var reply api.ScriptReply
		err := api.MethodScript.Invoke(c, &api.ScriptRequest{Job: api.JobRef{ID: j.id}, Environment: o.envVars}, &reply)
		switch {
		case err != nil:
			fmt.Fprintln(in.Stdout, "NONE")
			if e := new(api.Error); !errors.As(err, &e) || e.Kind != api.ErrNotFound { // the script may exist but could not be read
				in.Errorf("job %s: %v", j.label, err)
				code = 1
			}
		case o.envVars:
			fmt.Fprint(in.Stdout, strings.ReplaceAll(string(reply.Data), "\x00", "\n"))
		default:
			in.Stdout.Write(reply.Data)
		}
	}
	return code
}
