package control

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/dataparser"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/job"
)

// SdiagTime is how sdiag writes moments.
const SdiagTime = "Mon Jan 02 15:04:05 2006"

// SdiagFlags is the grammar of sdiag(1).
func SdiagFlags() []opt.Flag {
	return []opt.Flag{
		{Name: "all", Short: 'a'}, {Name: "cluster", Short: 'M', Arg: opt.RequiredArg}, {Name: "clusters", Short: 'M', Arg: opt.RequiredArg}, {Name: "help", Short: 'h'},
		{Name: "json", Arg: opt.OptionalArg}, {Name: "no-trunc", Note: "what is done always"}, {Name: "reset", Short: 'r'}, {Name: "sort-by-id", Short: 'i'},
		{Name: "sort-by-time", Short: 't'}, {Name: "sort-by-time2", Short: 'T'}, {Name: "usage"}, {Name: "version", Short: 'V'},
		{Name: "yaml", Arg: opt.OptionalArg},
	}
}

// Sdiag shows the counters of the controller that answers: sdiag(1).
func Sdiag(in *cli.Invocation) int {
	given, _, ok, code := in.Options(SdiagFlags(), 1)
	if !ok {
		return code
	}
	structured := false
	yaml := false
	reset := false
	order := ""
	for i := range given {
		switch given[i].Flag.Name {
		case "help", "usage":
			fmt.Fprintln(in.Stdout, "Usage: sdiag [--json|--yaml]")
			return 0
		case "version":
			return cli.PrintVersion(in)
		case "cluster", "clusters":
			if code := in.OwnCluster(given[i].Value); code != 0 {
				return code
			}
		case "json", "yaml":
			structured = true
			yaml = given[i].Flag.Name == "yaml"
		case "all", "reset":
			reset = given[i].Flag.Name == "reset"
		case "sort-by-id", "sort-by-time", "sort-by-time2":
			order = given[i].Flag.Name
		}
	}
	if reset {
		return resetStats(in)
	}
	var s api.StatsReply
	if code := in.Ask("slurm_get_statistics", api.MethodStats, &api.NameQuery{}, &s); code != 0 {
		return code
	}
	if structured {
		return in.Document(yaml, "", nil, func(w *dataparser.Writer) { dataparser.Stats(w, &s) })
	}
	printStats(in, &s, order)
	return 0
}

// resetStats begins the counters anew.
func resetStats(in *cli.Invocation) int {
	if code := changeSaying(in, "slurm_reset_statistics: ", api.MethodResetStats, &api.NameQuery{}, &api.ChangeReply{}); code != 0 {
		return 255 // as Slurm's
	}
	fmt.Fprintln(in.Stdout, "Reset scheduling statistics")
	return 0
}

// callers are the counts by user in the form of those by message.
func callers(users []api.StatsUser) []slurm.RPC {
	var out []slurm.RPC
	for _, u := range users {
		out = append(out, slurm.RPC{Type: u.UID, Name: u.User, Count: u.Count, Time: u.Sum})
	}
	return out
}

// sortCalls puts counts in the order of an option; without one the most frequent stay first.
func sortCalls(calls []slurm.RPC, option string) {
	slices.SortStableFunc(calls, func(a, b slurm.RPC) int {
		switch option {
		case "sort-by-id":
			return cmp.Compare(a.Type, b.Type)
		case "sort-by-time":
			return cmp.Compare(b.Time, a.Time)
		case "sort-by-time2":
			return cmp.Compare(b.Mean(), a.Mean())
		}
		return 0
	})
}

// Mean is sum over count, 0 if there were none.
func Mean(sum, count uint64) uint64 {
	if count == 0 {
		return 0
	}
	return sum / count
}

// printStats prints the counters with Slurm's labels. One pass of the planner both
// schedules and backfills, so both parts count the same cycles.
func printStats(in *cli.Invocation, s *api.StatsReply, order string) {
	stars := "*******************************************************"
	at := func(t job.Time) string { return moment(in, t) }
	p := func(format string, args ...any) { fmt.Fprintf(in.Stdout, format+"\n", args...) }
	p("%s\nsdiag output at %s\nData since      %s\n%s", stars, at(s.Now), at(s.Started), stars)
	p("Server thread count:  %d\nRPC queue enabled:    0\nAgent queue size:     0\nAgent count:          0\nAgent thread count:   0\nDBD Agent queue size: 0\n", s.Threads)
	j := &s.Jobs
	p("Jobs submitted: %d\nJobs started:   %d\nJobs completed: %d\nJobs canceled:  %d\nJobs failed:    %d\n", j.Submitted, j.Started, j.Completed, j.Cancelled, j.Failed)
	p("Job states ts:  %s\nJobs pending:   %d\nJobs running:   %d\n", at(s.Now), j.Pending, j.Running)
	printCycles(in, s)
	p("Latency for 1000 calls to gettimeofday(): 0 microseconds\n")
	p("Remote Procedure Call statistics by message type")
	rpcs := slurm.RPCs(s.Calls)
	users := callers(s.Users)
	sortCalls(rpcs, order)
	sortCalls(users, order)
	for _, c := range rpcs {
		p("\t%-40s(%5d) count:%-6d ave_time:%-6d total_time:%d", c.Name, c.Type, c.Count, c.Mean(), c.Time)
	}
	if len(rpcs) == 0 {
		p("\tNo RPCs recorded yet.")
	}
	p("\nRemote Procedure Call statistics by user")
	for _, u := range users {
		p("\t%-16s(%8d) count:%-6d ave_time:%-6d total_time:%d", u.Name, u.Type, u.Count, u.Mean(), u.Time)
	}
	p("\nPending RPC statistics\n\tNo pending RPCs")
}

// moment is a time as sdiag writes it.
func moment(in *cli.Invocation, t job.Time) string {
	return fmt.Sprintf("%s (%d)", time.Unix(t.Unix(), 0).In(in.Now().Location()).Format(SdiagTime), t.Unix())
}

// printCycles prints the counters of the scheduler.
func printCycles(in *cli.Invocation, s *api.StatsReply) {
	c := &s.Cycles
	depth := Mean(c.DepthSum, c.Count)
	title := func(text string) { fmt.Fprintln(in.Stdout, text) }
	line := func(label string, n uint64) { fmt.Fprintf(in.Stdout, "\t%s%d\n", label, n) }
	minutes := uint64(max(1, s.Now.Sub(s.Started)/time.Minute))
	title("Main schedule statistics (microseconds):")
	line("Last cycle:   ", c.Last)
	line("Max cycle:    ", c.Max)
	line("Total cycles: ", c.Count)
	line("Mean cycle:   ", Mean(c.Sum, c.Count))
	line("Mean depth cycle:  ", depth)
	line("Cycles per minute: ", c.Count/minutes)
	line("Last queue length: ", c.QueueLen)
	title("\nMain scheduler exit:")
	line("End of job queue: ", c.Count)
	for _, label := range []string{"Hit default_queue_depth: ", "Hit sched_max_job_start: ", "Blocked on licenses: ", "Hit max_rpc_cnt: ", "Timeout (max_sched_time): "} {
		line(label, 0)
	}
	title("\nBackfilling stats")
	line("Total backfilled jobs (since last slurm start): ", s.Backfilled)
	line("Total backfilled jobs (since last stats cycle start): ", s.Backfilled)
	line("Total backfilled heterogeneous job components: ", 0)
	line("Total cycles: ", c.Count)
	when := "N/A"
	if s.LastCycle != 0 {
		when = moment(in, s.LastCycle)
	}
	title("\tLast cycle when: " + when)
	line("Last cycle: ", c.Last)
	line("Max cycle:  ", c.Max)
	line("Mean cycle: ", Mean(c.Sum, c.Count))
	line("Last depth cycle: ", c.LastDepth)
	line("Last depth cycle (try sched): ", c.LastDepth)
	line("Depth Mean: ", depth)
	line("Depth Mean (try depth): ", depth)
	line("Last queue length: ", c.QueueLen)
	line("Queue length mean: ", depth)
	line("Last table size: ", 0)
	line("Mean table size: ", 0)
	title("\nBackfill exit")
	line("End of job queue: ", c.Count)
	for _, label := range []string{"Hit bf_max_job_start: ", "Hit bf_max_job_test: ", "System state changed: ", "Hit table size limit (bf_node_space_size): ", "Timeout (bf_max_time): "} {
		line(label, 0)
	}
	title("")
}
