package control

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/job"
	"muster/slurm"
	"muster/slurm/dataparser"
	"muster/slurm/opt"
)

// SdiagTimeLayout is the time layout in the output of sdiag.
const SdiagTimeLayout = "Mon Jan 02 15:04:05 2006"

// SdiagFlags returns the options of sdiag(1).
func SdiagFlags() []opt.Flag {
	return []opt.Flag{
		{Name: "all", Short: 'a', Help: "show the statistics (the default)"},
		{Name: "cluster", Short: 'M', Arg: opt.RequiredArg, ArgName: "LIST", Help: "same as --clusters"},
		{Name: "clusters", Short: 'M', Arg: opt.RequiredArg, ArgName: "LIST", Help: cli.HelpClusters},
		{Name: "help", Short: 'h', Help: cli.HelpHelp},
		{Name: "json", Arg: opt.OptionalArg, ArgName: "PARSER", Help: cli.HelpJSON},
		{Name: "no-trunc", Note: "ignored: output is never truncated"},
		{Name: "reset", Short: 'r', Help: "reset the statistics"},
		{Name: "sort-by-id", Short: 'i', Help: "sort RPC statistics by message type and user ID"},
		{Name: "sort-by-time", Short: 't', Help: "sort RPC statistics by total time"},
		{Name: "sort-by-time2", Short: 'T', Help: "sort RPC statistics by average time"},
		{Name: "usage", Help: cli.HelpUsage},
		{Name: "version", Short: 'V', Help: cli.HelpVersion},
		{Name: "yaml", Arg: opt.OptionalArg, ArgName: "PARSER", Help: cli.HelpYAML},
	}
}

// Sdiag implements sdiag(1), which shows the statistics of the controller that responds.
func Sdiag(in *cli.Invocation) int {
	given, _, ok, code := in.ParseOptions(SdiagFlags(), 1)
	if !ok {
		return code
	}
	var structured, yaml, reset bool
	var order string
	for i := range given {
		switch given[i].Flag.Name {
		case "help", "usage":
			return cli.PrintHelpOrUsage(in, given[i].Flag.Name, cli.Help{
				Usage:   "[OPTIONS...]",
				Summary: "Show the controller's job, scheduler and RPC statistics.",
				Flags:   SdiagFlags(),
			})
		case "version":
			return cli.PrintVersion(in)
		case "cluster", "clusters":
			if code := in.VerifyClusters(given[i].Value); code != 0 {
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
	if code := cli.FetchOrReport(in, "slurm_get_statistics", api.MethodStats, nil, &s); code != 0 {
		return code
	}
	if structured {
		return in.PrintDocument(yaml, "", nil, func(w *dataparser.Writer) { dataparser.WriteStats(w, &s) })
	}
	printStats(in, &s, order)
	return 0
}

// resetStats implements --reset.
func resetStats(in *cli.Invocation) int {
	if code := sendChangeWithPrefix(in, "slurm_reset_statistics: ", api.MethodResetStats, nil, &api.ChangeReply{}); code != 0 {
		return 255 // as in Slurm
	}
	fmt.Fprintln(in.Stdout, "Reset scheduling statistics")
	return 0
}

// userStatsAsRPCs converts per-user statistics to the type of the per-message ones, so that both
// sort and print alike.
func userStatsAsRPCs(users []api.StatsUser) []slurm.RPC {
	var out []slurm.RPC
	for _, u := range users {
		out = append(out, slurm.RPC{Type: u.UID, Name: u.User, Count: u.Count, Time: u.Sum})
	}
	return out
}

// sortRPCStats sorts by the named sort option. Without one it keeps the order, most frequent
// first.
func sortRPCStats(calls []slurm.RPC, option string) {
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

// Mean returns sum divided by count, or 0 if count is 0.
func Mean(sum, count uint64) uint64 {
	if count == 0 {
		return 0
	}
	return sum / count
}

// printStats prints the statistics with Slurm's labels. One scheduling cycle both schedules and
// backfills, so the two sections report the same cycles.
func printStats(in *cli.Invocation, s *api.StatsReply, order string) {
	stars := "*******************************************************"
	formatTime := func(t job.Time) string { return formatSdiagTime(in, t) }
	p := func(format string, args ...any) { fmt.Fprintf(in.Stdout, format+"\n", args...) }
	p("%s\nsdiag output at %s\nData since      %s\n%s", stars, formatTime(s.Now), formatTime(s.Started), stars)
	p("Server thread count:  %d\nRPC queue enabled:    0\nAgent queue size:     0\nAgent count:          0\nAgent thread count:   0\nDBD Agent queue size: 0\n", s.Threads)
	j := &s.Jobs
	p("Jobs submitted: %d\nJobs started:   %d\nJobs completed: %d\nJobs canceled:  %d\nJobs failed:    %d\n", j.Submitted, j.Started, j.Completed, j.Cancelled, j.Failed)
	p("Job states ts:  %s\nJobs pending:   %d\nJobs running:   %d\n", formatTime(s.Now), j.Pending, j.Running)
	printCycles(in, s)
	p("Latency for 1000 calls to gettimeofday(): 0 microseconds\n")
	p("Remote Procedure Call statistics by message type")
	rpcs := slurm.RPCs(s.Calls)
	users := userStatsAsRPCs(s.Users)
	sortRPCStats(rpcs, order)
	sortRPCStats(users, order)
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

// formatSdiagTime formats t as a date followed by Unix seconds in parentheses.
func formatSdiagTime(in *cli.Invocation, t job.Time) string {
	return fmt.Sprintf("%s (%d)", time.Unix(t.Unix(), 0).In(in.Now().Location()).Format(SdiagTimeLayout), t.Unix())
}

// printCycles prints the scheduler statistics.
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
		when = formatSdiagTime(in, s.LastCycle)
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
