package control

import (
	"errors"
	"fmt"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/dataparser"
	"muster/api/slurm/format"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/job"
)

// showingVerbs are the commands of scontrol that change nothing.
func showingVerbs() []Verb {
	return []Verb{
		{"completing", 3, 0, 0, func(in *cli.Invocation, _ *ScontrolOptions, _ []string) int { return completing(in) }, ""},
		{"errnumstr", 2, 0, -1, scontrolErrorText, ""},
		{"errnostr", 6, 0, -1, scontrolErrorText, ""},
		{"getaddrs", 8, 1, 1, scontrolAddresses, ""},
		{"help", 2, 0, 0, scontrolHelp, ""},
		{"ping", 3, 0, 0, func(in *cli.Invocation, o *ScontrolOptions, _ []string) int { return Ping(in, o, "Slurmctld") }, ""},
		{"show", 3, 1, -1, func(in *cli.Invocation, o *ScontrolOptions, words []string) int { return show(in, o, words) }, ""},
	}
}

// Entity is a thing that scontrol show knows; its name may be cut to least bytes.
type Entity struct {
	Name  string
	least int
	Show  func(in *cli.Invocation, o *ScontrolOptions, id string) int // nil: there is none here
	Why   string                                                      // and what to use instead, or what is different
}

// Entities lists them in the order in which show looks them up.
func Entities() []Entity {
	says := func(text string) func(*cli.Invocation, *ScontrolOptions, string) int {
		return func(in *cli.Invocation, _ *ScontrolOptions, _ string) int {
			fmt.Fprintln(in.Stdout, text)
			return 0
		}
	}
	const noBuffers = "prints nothing: there are no burst buffers"
	none := func(*cli.Invocation, *ScontrolOptions, string) int { return 0 }
	return []Entity{
		{"aliases", 2, func(in *cli.Invocation, _ *ScontrolOptions, id string) int { return showAliases(in, id) }, ""},
		{"assoc_mgr", 2, showAllOf, ""},
		{"bbstat", 3, none, noBuffers},
		{"burstbuffer", 2, none, noBuffers},
		{"config", 1, func(in *cli.Invocation, o *ScontrolOptions, _ string) int { return showConfig(in, o) }, ""},
		{"daemons", 1, says("slurmctld slurmd"), ""},
		{"dwstat", 2, none, noBuffers},
		{"federation", 1, none, "prints nothing: there is no federation"},
		{"hostnames", 5, func(in *cli.Invocation, _ *ScontrolOptions, id string) int { return hostNames(in, id) }, ""},
		{"hostlistsorted", 9, func(in *cli.Invocation, _ *ScontrolOptions, id string) int { return hostList(in, id, true) }, ""},
		{"hostlist", 5, func(in *cli.Invocation, _ *ScontrolOptions, id string) int { return hostList(in, id, false) }, ""},
		{"jobs", 1, showJobs, ""},
		{"licenses", 2, showLicenses, ""},
		{"nodes", 1, showNodes, ""},
		{"partitions", 1, showPartitions, ""},
		{"reservations", 1, showReservations, ""},
		{"slurmd", 2, showDaemon, "without the daemon's process, log file and level"},
		{"steps", 2, showSteps, ""},
		{"topology", 1, none, "LinkSpeed is always 1, and aggregated blocks are listed where the cluster file names block_sizes"}, // showTopology
		{"topoconf", 5, nil, "the cluster file has the network: muster conf history prints it"},
	}
}

// findEntity finds what show is asked for by a start of its name; nil if it is
// nothing that it knows.
func findEntity(word string) *Entity {
	word = strings.ToLower(word)
	for _, e := range Entities() {
		if len(word) >= e.least && strings.HasPrefix(e.Name, word) {
			return &e
		}
	}
	return nil
}

// show is scontrol show ENTITY [ID]; the two may be joined by =.
func show(in *cli.Invocation, o *ScontrolOptions, args []string) int {
	word, id, _ := strings.Cut(args[0], "=")
	if len(args) > 1 {
		id = args[1]
	}
	e := findEntity(word)
	if e == nil { // jobid=, nodename=
		e = findEntity(strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(word), "id"), "name"))
	}
	switch {
	case e != nil && e.Name == "assoc_mgr":
		return showManager(in, o, args[1:])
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
		fmt.Fprintf(in.Stderr, "scontrol: show %s: this cluster has nothing of that kind: %s\n", e.Name, e.Why)
		return 1
	}
	return e.Show(in, o, id)
}

// showJobs is scontrol show job.
func showJobs(in *cli.Invocation, o *ScontrolOptions, id string) int {
	q := &api.JobQuery{Fields: api.JobAll &^ api.JobSteps, AnyState: true}
	for _, w := range cli.SplitRefs(id) {
		refs, err := slurm.ParseJobRefs(w)
		if err != nil {
			fmt.Fprintln(in.Stderr, "scontrol_print_job error: Invalid job id specified")
			return 1
		}
		q.Jobs = append(q.Jobs, refs...)
	}
	var list api.JobList
	if err := in.Fetch(api.MethodJobs, q, &list); err != nil {
		if o.quiet {
			return 1
		}
		return in.LoadFailed("slurm_load_jobs", err)
	}
	if o.json || o.yaml {
		return writeJobs(in, o.yaml, &list)
	}
	in.ShownLength(list.Jobs)
	if len(list.Jobs) == 0 {
		if id != "" {
			fmt.Fprintf(in.Stderr, "Job %s not found\n", id)
			return 1
		}
		fmt.Fprintln(in.Stdout, "No jobs in the system")
		return 0
	}
	x := in.Context(list.Now, list.Cluster, false)
	for i := range list.Jobs {
		in.Stdout.Write(format.AppendJob(nil, x, &list.Jobs[i], o.oneliner, o.details))
	}
	return 0
}

// showNodes is scontrol show node.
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
	if code := in.Ask("slurm_load_node", api.MethodNodes, &api.NodeQuery{Names: names, WithUse: true}, &list); code != 0 {
		return code
	}
	if o.json || o.yaml {
		return writeNodes(in, o.yaml, &list)
	}
	x := in.Context(list.Now, list.Cluster, false)
	have := map[string]bool{}
	for i := range list.Nodes {
		n := &list.Nodes[i]
		if n.Base == api.NodeFuture && !o.future {
			continue
		}
		have[n.Name] = true
		in.Stdout.Write(format.AppendNode(nil, x, n, o.oneliner, o.details))
	}
	return notFound(in, "Node", names, have)
}

// notFound says which of the names asked for there are not.
func notFound(in *cli.Invocation, what string, names []string, found map[string]bool) int {
	code := 0
	for _, n := range names {
		if !found[n] {
			fmt.Fprintf(in.Stdout, "%s %s not found\n", what, n)
			code = 1
		}
	}
	return code
}

// showPartitions is scontrol show partition.
func showPartitions(in *cli.Invocation, o *ScontrolOptions, id string) int {
	var list api.PartitionList
	if code := in.Ask("slurm_load_partitions", api.MethodPartitions, &api.PartitionQuery{Names: cli.Words(id)}, &list); code != 0 {
		return code
	}
	x := in.Context(job.TimeOf(in.Now()), list.Cluster, false)
	if o.json || o.yaml {
		return writePartitions(in, o.yaml, x, &list)
	}
	found := map[string]bool{}
	for i := range list.Partitions {
		p := &list.Partitions[i]
		if p.Hidden && !o.all && in.UID != 0 {
			continue
		}
		found[p.Name] = true
		in.Stdout.Write(format.AppendPartition(nil, x, p, o.oneliner))
	}
	return notFound(in, "Partition", cli.Words(id), found)
}

// showReservations is scontrol show reservation.
func showReservations(in *cli.Invocation, o *ScontrolOptions, id string) int {
	var list api.ReservationList
	if code := in.Ask("slurm_load_reservations", api.MethodReservations, &api.NameQuery{Names: cli.Words(id)}, &list); code != 0 {
		return code
	}
	if o.json || o.yaml {
		return writeReservations(in, o.yaml, &list)
	}
	x := in.Context(list.Now, list.Cluster, false)
	found := map[string]bool{}
	for i := range list.Reservations {
		found[list.Reservations[i].Name] = true
		in.Stdout.Write(format.AppendReservation(nil, x, &list.Reservations[i], o.oneliner))
	}
	if id == "" && len(list.Reservations) == 0 {
		fmt.Fprintln(in.Stdout, "No reservations in the system")
	}
	return notFound(in, "Reservation", cli.Words(id), found)
}

// showLicenses is scontrol show licenses.
func showLicenses(in *cli.Invocation, o *ScontrolOptions, id string) int {
	var list api.LicenseList
	if code := in.Ask("slurm_load_licenses", api.MethodLicenses, &api.NameQuery{Names: cli.Words(id)}, &list); code != 0 {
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
	for _, n := range cli.Words(id) {
		if !found[n] {
			in.Errorf("query \"%s\" matched zero licenses.", n)
			return 1
		}
	}
	return 0
}

// showConfig is scontrol show config.
func showConfig(in *cli.Invocation, o *ScontrolOptions) int {
	var reply api.ConfigReply
	if code := in.Ask("slurm_load_ctl_conf", api.MethodConfig, &api.NameQuery{}, &reply); code != 0 {
		return code
	}
	if o.json || o.yaml {
		return writeConfig(in, o.yaml, &reply)
	}
	in.Stdout.Write(format.AppendConfig(nil, in.Context(reply.Now, reply.Cluster, false), &reply))
	return Ping(in, &ScontrolOptions{}, "Slurmctld")
}

// showSteps is scontrol show step.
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
	var list api.JobList
	if err := in.Fetch(api.MethodJobs, q, &list); err != nil {
		in.Errorf("scontrol_print_step: slurm_get_job_steps(%s) failed: %s", id, cli.CallText(err))
		return 1
	}
	wanted := func(s *job.Step) bool { return !named || s.ID == step }
	if o.json || o.yaml {
		return in.Document(o.yaml, list.Cluster, nil, func(w *dataparser.Writer) { dataparser.Steps(w, &list, wanted) })
	}
	x := in.Context(list.Now, list.Cluster, false)
	shown := 0
	for i := range list.Jobs {
		r := &list.Jobs[i]
		for _, s := range format.Steps(r) {
			if s.End == 0 && wanted(&s) {
				in.Stdout.Write(format.AppendStep(nil, x, &format.AcctRow{Job: r, Step: &s}, o.oneliner))
				shown++
			}
		}
	}
	if shown == 0 && id != "" {
		fmt.Fprintf(in.Stdout, "Job step %s not found\n", id)
		return 1
	} else if shown == 0 {
		fmt.Fprintln(in.Stdout, "No job steps in the system")
	}
	return 0
}

// Ping is scontrol ping: one line a controller, the leader first as the primary.
func Ping(in *cli.Invocation, o *ScontrolOptions, service string) int {
	var reply api.PingReply
	begun := in.Now()
	c, err := in.Connect()
	if err == nil {
		defer c.Close()
		_, err = c.Ask(api.MethodPing, &api.NameQuery{}, &reply)
	}
	if o.json || o.yaml {
		return writePing(in, o.yaml, &reply, in.Now().Sub(begun), err)
	}
	if err != nil {
		fmt.Fprintf(in.Stdout, "%s(primary) at unknown is DOWN\n", service)
		var none *api.NoAgentError
		if errors.As(err, &none) {
			in.Errorf("%v", err)
		}
		return 1
	}
	code, role := 1, "primary"
	for _, leader := range []bool{true, false} {
		for _, ctl := range reply.Controllers {
			if ctl.Leader != leader {
				continue
			}
			word, name := "DOWN", ctl.Name
			if ctl.Up {
				word = "UP"
				code = 0
			}
			if name == "" {
				name = ctl.Address
			}
			fmt.Fprintf(in.Stdout, "%s(%s) at %s is %s\n", service, role, name, word)
			role = "backup"
		}
	}
	return code
}

// completing lists jobs that still clean up.
func completing(in *cli.Invocation) int {
	var list api.JobList
	if code := in.Ask("slurm_load_jobs", api.MethodJobs, &api.JobQuery{Flags: job.Completing}, &list); code != 0 {
		return code
	}
	x := in.Context(list.Now, list.Cluster, false)
	for i := range list.Jobs {
		r := &list.Jobs[i]
		fmt.Fprintf(in.Stdout, "JobId=%d EndTime=%s CompletingTime=%s Nodes(COMPLETING)=%s \n",
			r.ID, x.Times.Append(nil, r.Times.End, "Unknown"), slurm.AppendSpan(nil, list.Now.Unix()-r.Times.End.Unix()), r.Nodes)
	}
	return 0
}
