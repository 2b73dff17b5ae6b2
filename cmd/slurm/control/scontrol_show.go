package control

import (
	"cmp"
	"fmt"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
	"muster/slurm/dataparser"
	"muster/slurm/format"
)

// Entity is a kind of object that "scontrol show" can display.
type Entity struct {
	Name      string
	minAbbrev int                                                         // length of the shortest accepted abbreviation
	Show      func(in *cli.Invocation, o *ScontrolOptions, id string) int // nil if unsupported

	args string // synopsis of the arguments, for --help
	help string // description, for --help; Note is shown if it is empty
	Note string // how it differs from Slurm or, if unsupported, what to do instead
}

// Entities returns all entities of "scontrol show" in the order in which abbreviations are
// matched.
func Entities() []Entity {
	printText := func(text string) func(*cli.Invocation, *ScontrolOptions, string) int {
		return func(in *cli.Invocation, _ *ScontrolOptions, _ string) int {
			fmt.Fprintln(in.Stdout, text)
			return 0
		}
	}
	const noBuffers = "prints nothing: there are no burst buffers"
	printNothing := func(*cli.Invocation, *ScontrolOptions, string) int { return 0 }
	return []Entity{
		{Name: "aliases", minAbbrev: 2, Show: func(in *cli.Invocation, _ *ScontrolOptions, id string) int { return showAliases(in, id) },
			args: "[HOST]", help: "the node names of a host"},
		{Name: "assoc_mgr", minAbbrev: 2, Show: showAssocMgrUnfiltered,
			args: "[users=|accounts=|qos=|flags=...]", help: "current limits and usage of users, associations and QOS"},
		{Name: "bbstat", minAbbrev: 3, Show: printNothing, Note: noBuffers},
		{Name: "burstbuffer", minAbbrev: 2, Show: printNothing, Note: noBuffers},
		{Name: "config", minAbbrev: 1, Show: func(in *cli.Invocation, o *ScontrolOptions, _ string) int { return showConfig(in, o) },
			help: "the configuration, under Slurm's parameter names"},
		{Name: "daemons", minAbbrev: 1, Show: printText("slurmctld slurmd"),
			help: "the names of Slurm's daemons"},
		{Name: "dwstat", minAbbrev: 2, Show: printNothing, Note: noBuffers},
		{Name: "federation", minAbbrev: 1, Show: printNothing, Note: "prints nothing: there is no federation"},
		{Name: "hostnames", minAbbrev: 5, Show: func(in *cli.Invocation, _ *ScontrolOptions, id string) int { return showHostnames(in, id) },
			args: "[HOSTLIST]", help: "one host name per line (default: the current job's nodes)"},
		{Name: "hostlistsorted", minAbbrev: 9, Show: func(in *cli.Invocation, _ *ScontrolOptions, id string) int { return showHostlist(in, id, true) },
			args: "NAMES|FILE", help: "like hostlist, but sorted"},
		{Name: "hostlist", minAbbrev: 5, Show: func(in *cli.Invocation, _ *ScontrolOptions, id string) int { return showHostlist(in, id, false) },
			args: "NAMES|FILE", help: "host names compressed to a list such as n[1-4]"},
		{Name: "jobs", minAbbrev: 1, Show: showJobs,
			args: "[JOBS]", help: "details of jobs"},
		{Name: "licenses", minAbbrev: 2, Show: showLicenses,
			args: "[NAMES]", help: "licenses and their usage"},
		{Name: "nodes", minAbbrev: 1, Show: showNodes,
			args: "[NODES]", help: "details of nodes"},
		{Name: "partitions", minAbbrev: 1, Show: showPartitions,
			args: "[NAMES]", help: "details of partitions"},
		{Name: "reservations", minAbbrev: 1, Show: showReservations,
			args: "[NAMES]", help: "details of reservations"},
		{Name: "slurmd", minAbbrev: 2, Show: showSlurmd,
			help: "the status of this host's node daemon", Note: "omits the daemon's process ID, log file and log level"},
		{Name: "steps", minAbbrev: 2, Show: showSteps,
			args: "[JOB[.STEP]]", help: "details of running steps"},
		{Name: "topology", minAbbrev: 1, Show: printNothing, // show calls showTopology directly
			args: "[NAME] [unit=NAME] [node=NODES]", help: "the switches or blocks of the network",
			Note: "LinkSpeed is always 1, and aggregated blocks are listed if cluster.toml sets block_sizes"},
		{Name: "topoconf", minAbbrev: 5, Note: "the topology is part of cluster.toml, which muster conf history prints"},
	}
}

// findEntity returns the entity that word names or abbreviates, or nil.
func findEntity(word string) *Entity {
	word = strings.ToLower(word)
	for _, e := range Entities() {
		if len(word) >= e.minAbbrev && strings.HasPrefix(e.Name, word) {
			return &e
		}
	}
	return nil
}

// show implements "scontrol show ENTITY [ID]" and "scontrol show ENTITY=ID".
func show(in *cli.Invocation, o *ScontrolOptions, args []string) int {
	word, id, _ := strings.Cut(args[0], "=")
	if len(args) > 1 {
		id = args[1]
	}
	e := findEntity(word)
	if e == nil { // accept forms such as jobid= and nodename=
		e = findEntity(strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(word), "id"), "name"))
	}
	switch {
	case e != nil && e.Name == "assoc_mgr":
		return showAssocMgr(in, o, args[1:])
	case e != nil && e.Name == "topology":
		return showTopology(in, args[1:])
	}
	if len(args) > 2 {
		fmt.Fprintln(in.Stderr, "too many arguments for keyword:show")
		return 1
	}
	if key, value, ok := strings.Cut(id, "="); ok && len(args) > 1 && !strings.ContainsAny(key, ",[") {
		id = value
	}
	switch {
	case e == nil:
		fmt.Fprintf(in.Stderr, "invalid entity:%s for keyword:show\n", args[0])
		return 1
	case e.Show == nil:
		fmt.Fprintf(in.Stderr, "scontrol: show %s is not supported: %s\n", e.Name, e.Note)
		return 1
	}
	return e.Show(in, o, id)
}

// jobFields returns the parts of a job that "scontrol show job" prints. The shares of its nodes are most of a wide job.
func (o *ScontrolOptions) jobFields() api.JobFields {
	fields := api.JobAll&^api.JobSteps | api.JobStanding
	if o.details || o.json || o.yaml {
		return fields
	}
	return fields &^ api.JobAllocated
}

// showJobs implements "scontrol show job".
func showJobs(in *cli.Invocation, o *ScontrolOptions, id string) int {
	q := &api.JobQuery{Fields: o.jobFields(), AnyState: true}
	for _, w := range cli.SplitJobIDs(id) {
		refs, err := slurm.ParseJobRefs(w)
		if err != nil {
			fmt.Fprintln(in.Stderr, "scontrol_print_job error: Invalid job id specified")
			return 1
		}
		q.Jobs = append(q.Jobs, refs...)
	}
	chunks, head, err := fetchJobs(in, q)
	if err != nil {
		if o.quiet {
			return 1
		}
		return in.ReportRPCError("slurm_load_jobs", err)
	}
	if o.json || o.yaml {
		return in.PrintJobDocument(o.yaml, head.Cluster, func(w *dataparser.Writer) error { return dataparser.WriteJobChunks(w, chunks) })
	}
	count, err := printJobs(in, o, chunks, in.FormatContext(head.Now, head.Cluster, false))
	switch {
	case err != nil:
		return in.ReportRPCError("slurm_load_jobs", err)
	case count == 0 && id != "":
		fmt.Fprintf(in.Stderr, "Job %s not found\n", id)
		return 1
	case count == 0:
		fmt.Fprintln(in.Stdout, "No jobs in the system")
	}
	return 0
}

// fetchJobs returns the jobs that q selects, and the result of their Head.
func fetchJobs(in *cli.Invocation, q *api.JobQuery) (cli.JobChunks, *api.JobList, error) {
	chunks, err := in.FetchJobs(q)
	if err != nil {
		return nil, nil, err
	}
	head, err := chunks.Head()
	return chunks, head, err
}

// printJobs prints jobs as they are decoded, and returns their number.
func printJobs(in *cli.Invocation, o *ScontrolOptions, chunks cli.JobChunks, x *format.Context) (count int, err error) {
	if o.verbose {
		total := 0
		err := api.DecodeJobs(chunks.Read, func(list *api.JobList) error {
			total += len(list.Jobs)
			return nil
		})
		if err != nil {
			return 0, err
		}
		o.printRecordCount(in, total)
	}
	var buf []byte
	err = api.DecodeJobs(chunks.Drain, func(list *api.JobList) error {
		count += len(list.Jobs)
		in.ApplyBitstrLen(list.Jobs)
		for i := range list.Jobs {
			buf = format.AppendJob(buf[:0], x, &list.Jobs[i], o.oneliner, o.details)
			in.Stdout.Write(buf)
		}
		return nil
	})
	return count, err
}

// showNodes implements "scontrol show node".
func showNodes(in *cli.Invocation, o *ScontrolOptions, id string) int {
	var names []string
	if id != "" {
		var err error
		if names, err = hostlist.Expand(id); err != nil {
			fmt.Fprintf(in.Stderr, "Invalid node list %s: %v\n", id, err)
			return 1
		}
	}
	var list api.NodeList
	if code := cli.FetchOrReport(in, "slurm_load_node", api.MethodNodes, &api.NodeQuery{Names: names}, &list); code != 0 {
		return code
	}
	if o.json || o.yaml {
		return writeNodes(in, o.yaml, &list)
	}
	x := in.FormatContext(list.Now, list.Cluster, false)
	o.printRecordCount(in, len(list.Nodes))
	have := map[string]bool{}
	for i := range list.Nodes {
		n := &list.Nodes[i]
		if n.Base == api.NodeFuture && !o.future {
			continue
		}
		have[n.Name] = true
		in.Stdout.Write(format.AppendNode(nil, x, n, o.oneliner, o.details))
	}
	return reportNotFound(in, "Node", names, have)
}

// printRecordCount prints the line that --verbose puts before a listing of n records.
func (o *ScontrolOptions) printRecordCount(in *cli.Invocation, n int) {
	if o.verbose {
		fmt.Fprintf(in.Stdout, "last_update_time=%s, records=%d\n", in.Now().Format("2006-01-02T15:04:05"), n)
	}
}

// reportNotFound prints a message for each name that is missing from found. It returns exit code 1
// if there are any.
func reportNotFound(in *cli.Invocation, kind string, names []string, found map[string]bool) int {
	code := 0
	for _, n := range names {
		if !found[n] {
			fmt.Fprintf(in.Stdout, "%s %s not found\n", kind, n)
			code = 1
		}
	}
	return code
}

// showPartitions implements "scontrol show partition".
func showPartitions(in *cli.Invocation, o *ScontrolOptions, id string) int {
	var list api.PartitionList
	if code := cli.FetchOrReport(in, "slurm_load_partitions", api.MethodPartitions, &api.PartitionQuery{Names: cli.SplitList(id)}, &list); code != 0 {
		return code
	}
	x := in.FormatContext(job.NewTime(in.Now()), list.Cluster, false)
	if o.json || o.yaml {
		return writePartitions(in, o.yaml, x, &list)
	}
	o.printRecordCount(in, len(list.Partitions))
	found := map[string]bool{}
	for i := range list.Partitions {
		p := &list.Partitions[i]
		if p.Hidden && !o.all && in.UID != 0 {
			continue
		}
		found[p.Name] = true
		in.Stdout.Write(format.AppendPartition(nil, x, p, o.oneliner))
	}
	return reportNotFound(in, "Partition", cli.SplitList(id), found)
}

// showReservations implements "scontrol show reservation".
func showReservations(in *cli.Invocation, o *ScontrolOptions, id string) int {
	var list api.ReservationList
	if code := cli.FetchOrReport(in, "slurm_load_reservations", api.MethodReservations, &api.NameQuery{Names: cli.SplitList(id)}, &list); code != 0 {
		return code
	}
	if o.json || o.yaml {
		return writeReservations(in, o.yaml, &list)
	}
	x := in.FormatContext(list.Now, list.Cluster, false)
	o.printRecordCount(in, len(list.Reservations))
	found := map[string]bool{}
	for i := range list.Reservations {
		found[list.Reservations[i].Name] = true
		in.Stdout.Write(format.AppendReservation(nil, x, &list.Reservations[i], o.oneliner))
	}
	if id == "" && len(list.Reservations) == 0 {
		fmt.Fprintln(in.Stdout, "No reservations in the system")
	}
	return reportNotFound(in, "Reservation", cli.SplitList(id), found)
}

// showLicenses implements "scontrol show licenses".
func showLicenses(in *cli.Invocation, o *ScontrolOptions, id string) int {
	var list api.LicenseList
	if code := cli.FetchOrReport(in, "slurm_load_licenses", api.MethodLicenses, &api.NameQuery{Names: cli.SplitList(id)}, &list); code != 0 {
		return code
	}
	if o.json || o.yaml {
		return writeLicenses(in, o.yaml, &list)
	}
	found := map[string]bool{}
	for i := range list.Licenses {
		found[list.Licenses[i].Name] = true
		in.Stdout.Write(format.AppendLicense(nil, &list.Licenses[i], o.oneliner))
	}
	if id == "" && len(list.Licenses) == 0 {
		fmt.Fprintln(in.Stdout, "No licenses configured in Slurm.")
	}
	for _, n := range cli.SplitList(id) {
		if !found[n] {
			in.Errorf("query \"%s\" matched zero licenses.", n)
			return 1
		}
	}
	return 0
}

// showConfig implements "scontrol show config".
func showConfig(in *cli.Invocation, o *ScontrolOptions) int {
	var reply api.ConfigReply
	if code := cli.FetchOrReport(in, "slurm_load_ctl_conf", api.MethodConfig, nil, &reply); code != 0 {
		return code
	}
	for i := range reply.Pairs {
		if p := &reply.Pairs[i]; p.Key == "SLURM_CONF" { // the file that "scontrol reconfigure" reads on this host
			p.Value = cmp.Or(in.Env(api.ConfEnv), p.Value)
			p.Items = []string{p.Value}
		}
	}
	if o.json || o.yaml {
		return writeConfig(in, o.yaml, &reply)
	}
	in.Stdout.Write(format.AppendConfig(nil, in.FormatContext(reply.Now, reply.Cluster, false), &reply))
	return ping(in, &ScontrolOptions{}, "Slurmctld")
}

// showSteps implements "scontrol show step".
func showSteps(in *cli.Invocation, o *ScontrolOptions, id string) int {
	q := &api.JobQuery{Fields: api.JobSteps | api.JobAllocated | api.JobRequest | api.JobEnding, States: 1<<job.Running | 1<<job.Suspended}
	step := job.StepID(0)
	named := false
	if id != "" {
		refs, err := slurm.ParseJobRefs(id)
		if err != nil || len(refs) != 1 {
			in.Errorf("scontrol_print_step: slurm_get_job_steps(%s) failed: JobID can not be zero", id)
			return 1
		}
		q.Jobs = refs
		step = refs[0].Step
		named = refs[0].HasStep
	}
	fail := func(err error) int {
		in.Errorf("scontrol_print_step: slurm_get_job_steps(%s) failed: %s", id, cli.ErrorText(err))
		return 1
	}
	chunks, head, err := fetchJobs(in, q)
	if err != nil {
		return fail(err)
	}
	wanted := func(s *job.Step) bool { return !named || s.ID == step }
	if o.json || o.yaml {
		return in.PrintJobDocument(o.yaml, head.Cluster, func(w *dataparser.Writer) error { return dataparser.WriteSteps(w, chunks.Drain, wanted) })
	}
	x := in.FormatContext(head.Now, head.Cluster, false)
	shown := 0
	err = api.DecodeJobs(chunks.Drain, func(list *api.JobList) error {
		for i := range list.Jobs {
			r := &list.Jobs[i]
			for _, s := range format.CurrentSteps(r) {
				if wanted(&s) {
					in.Stdout.Write(format.AppendStep(nil, x, &format.AcctRow{Job: r, Step: &s}, o.oneliner))
					shown++
				}
			}
		}
		return nil
	})
	if err != nil {
		return fail(err)
	}
	if shown == 0 && id != "" {
		fmt.Fprintf(in.Stdout, "Job step %s not found\n", id)
		return 1
	} else if shown == 0 {
		fmt.Fprintln(in.Stdout, "No job steps in the system")
	}
	return 0
}

// accountingService is the daemon name that "sacctmgr ping" reports.
const accountingService = "slurmdbd"

// PingAccounting implements "sacctmgr ping". It names the controllers by their hosts, as
// AccountingStorageHost does.
func PingAccounting(in *cli.Invocation, json, yaml bool) int {
	return ping(in, &ScontrolOptions{json: json, yaml: yaml}, accountingService)
}

// ping implements "scontrol ping". It prints one line per controller, starting with the leader as
// "primary", under the daemon name service. A stalled controller is DOWN. Without a working leader, it
// adds a summary line and the exit code is 1.
func ping(in *cli.Invocation, o *ScontrolOptions, service string) int {
	var reply api.PingReply
	start := in.Now()
	c, err := in.Connect()
	if err == nil {
		defer c.Close()
		err = api.MethodPing.Invoke(c, nil, &reply)
	}
	if service == accountingService {
		for i, ctl := range reply.Controllers {
			reply.Controllers[i].Name = hostOf(ctl.Address)
		}
	}
	if o.json || o.yaml {
		return writePing(in, o.yaml, &reply, in.Now().Sub(start), err)
	}
	if err != nil {
		fmt.Fprintf(in.Stdout, "%s(primary) at unknown is DOWN\n", service)
		in.Errorf("%v", err)
		return 1
	}
	role := "primary"
	for _, leader := range []bool{true, false} {
		for _, ctl := range reply.Controllers {
			if ctl.Leader != leader {
				continue
			}
			status, name := "DOWN", ctl.Name
			if ctl.IsWorking() {
				status = "UP"
			}
			if name == "" {
				name = ctl.Address
			}
			fmt.Fprintf(in.Stdout, "%s(%s) at %s is %s\n", service, role, name, status)
			role = "backup"
		}
	}
	if !reply.HasWorkingLeader() {
		fmt.Fprintln(in.Stdout, reply.Summary())
		return 1
	}
	for _, ctl := range reply.Controllers {
		if ctl.State.IsStalled() {
			fmt.Fprintln(in.Stderr, ctl.State.Describe(ctl.Name))
		}
	}
	return 0
}

// showCompleting lists the jobs in state COMPLETING.
func showCompleting(in *cli.Invocation) int {
	chunks, err := in.FetchJobs(&api.JobQuery{Flags: job.Completing})
	if err != nil {
		return in.ReportRPCError("slurm_load_jobs", err)
	}
	err = api.DecodeJobs(chunks.Drain, func(list *api.JobList) error {
		x := in.FormatContext(list.Now, list.Cluster, false)
		for i := range list.Jobs {
			r := &list.Jobs[i]
			fmt.Fprintf(in.Stdout, "JobId=%d EndTime=%s CompletingTime=%s Nodes(COMPLETING)=%s \n",
				r.ID, x.Times.Append(nil, r.Times.End, "Unknown"), slurm.AppendDuration(nil, list.Now.Unix()-r.Times.End.Unix()), r.Nodes)
		}
		return nil
	})
	if err != nil {
		return in.ReportRPCError("slurm_load_jobs", err)
	}
	return 0
}

// hostOf returns the host of HOST:PORT. Linking package net would slow the start of every command.
func hostOf(address string) string {
	host, _, _ := strings.CutLast(address, ":")
	return strings.Trim(host, "[]")
}
