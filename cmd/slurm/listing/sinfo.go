package listing

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/partition"
	"muster/slurm/format"
	"muster/slurm/opt"
)

// Built-in formats, from sinfo(1). A width of 0 fits the widest value.
const (
	sinfoDefault     = "partition:9 ,available:.5 ,time:.10 ,nodes:.6 ,statecompact:.6 ,nodelist:0"
	sinfoLong        = "partition:9 ,available:.5 ,time:.10 ,size:.10 ,root:.4 ,oversubscribe:.8 ,groups:.10 ,nodes:.6 ,statelong:.11 ,reservation:.11 ,nodelist:0"
	sinfoSummary     = "partition:9 ,available:.5 ,time:.10 ,nodeaiot:.16 ,nodelist:0"
	sinfoNodes       = "nodelist:9 ,nodes:.6 ,partition:.9 ,statecompact:6"
	sinfoNodesLong   = "nodelist:9 ,nodes:.6 ,partition:.9 ,statelong:.11 ,cpus:4 ,socketcorethread:.8 ,memory:.6 ,disk:.8 ,weight:.6 ,features:.8 ,reason:20"
	sinfoReasons     = "reason:20 ,user:9 ,timestamp:19 ,nodelist:0"
	sinfoReasonsLong = "reason:20 ,userlong:12 ,timestamp:19 ,statecompact:6 ,nodelist:0"
)

// sinfoOptions is the parsed command line of sinfo.
type sinfoOptions struct {
	clusters          cli.ClusterSelection
	format, fieldList string
	sort              string
	nodes             []string
	partitions        []string
	all               bool // include hidden partitions
	future            bool // include nodes in state FUTURE
	states            format.NodeStateSet
	byNode            bool
	longTable         bool
	summary           bool
	reasons           bool
	reservations      bool
	dead, responding  bool
	exact             bool
	noHeader          bool
	keepUnits         bool
	json, yaml        bool
	interval          time.Duration
	help              string
	verbose           int // number of -v options
}

// SinfoFlags returns the options of sinfo(1).
func SinfoFlags() []opt.Flag {
	const required, optional = opt.RequiredArg, opt.OptionalArg
	return []opt.Flag{
		{Name: "all", Short: 'a', Help: "include hidden partitions"},
		{Name: "cluster", Short: 'M', Arg: required, ArgName: "LIST", Help: "same as --clusters"},
		{Name: "clusters", Short: 'M', Arg: required, ArgName: "LIST", Help: cli.HelpClusters},
		{Name: "dead", Short: 'd', Help: "show only nodes that are not responding"},
		{Name: "exact", Short: 'e', Help: "group nodes only if their configurations are identical"},
		{Name: "federation", Note: cli.NoteSingleCluster},
		{Name: "Format", Short: 'O', Arg: required, ArgName: "FIELDS", Help: "comma-separated fields to show, each as NAME[:[.]WIDTH]"},
		{Name: "format", Short: 'o', Arg: required, ArgName: "FORMAT", Help: "output format with %-letters, such as \"%P %.6D %N\""},
		{Name: "future", Short: 'F', Help: "include nodes in state FUTURE"},
		{Name: "help", Help: cli.HelpHelp},
		{Name: "helpformat", Help: "list the letters for --format"},
		{Name: "helpFormat", Help: "list the fields for --Format"},
		{Name: "helpstate", Help: "list the states for --states"},
		{Name: "hide", Help: "omit hidden partitions (the default)"},
		{Name: "iterate", Short: 'i', Arg: required, ArgName: "SECONDS", Help: "repeat the listing at this interval"},
		{Name: "json", Arg: optional, ArgName: "PARSER", Help: cli.HelpJSON},
		{Name: "list-reasons", Short: 'R', Help: "show why nodes are down or drained"},
		{Name: "local", Note: cli.NoteSingleCluster},
		{Name: "long", Short: 'l', Help: "show more fields"},
		{Name: "Node", Short: 'N', Help: "show one line per node and partition"},
		{Name: "noconvert", Help: cli.HelpNoConvert},
		{Name: "nodes", Short: 'n', Arg: required, ArgName: "NODES", Help: "show only these nodes"},
		{Name: "noheader", Short: 'h', Help: cli.HelpNoHeader},
		{Name: "partition", Short: 'p', Arg: required, ArgName: "LIST", Help: "show only these partitions"},
		{Name: "reservation", Short: 'T', Help: "show reservations instead of nodes"},
		{Name: "responding", Short: 'r', Help: "show only nodes that are responding"},
		{Name: "sort", Short: 'S', Arg: required, ArgName: "KEYS", Help: cli.HelpSort},
		{Name: "states", Short: 't', Arg: required, ArgName: "LIST", Help: "show only nodes in any of these states, or in all of them if joined by &"},
		{Name: "summarize", Short: 's', Help: "show one line per partition, with node counts by state"},
		{Name: "usage", Help: cli.HelpUsage},
		{Name: "verbose", Short: 'v', Help: helpVerbose},
		{Name: "version", Short: 'V', Help: cli.HelpVersion},
		{Name: "yaml", Arg: optional, ArgName: "PARSER", Help: cli.HelpYAML},
	}
}

// Sinfo implements sinfo(1), which lists partitions and nodes.
func Sinfo(in *cli.Invocation) int {
	given, _, ok, code := in.ParseOptions(SinfoFlags(), 1) // extra arguments are ignored, as in Slurm
	if !ok {
		return code
	}
	o := &sinfoOptions{sort: in.Env("SINFO_SORT"), partitions: cli.SplitList(in.Env("SINFO_PARTITION"))}
	_, o.all = in.Getenv("SINFO_ALL")
	_, o.future = in.Getenv("SINFO_FUTURE")
	o.clusters.SetFromEnv(in)
	for i := range given {
		if code, stop := o.applyOption(in, &given[i]); stop {
			return code
		}
	}
	if o.help != "" {
		return o.printHelp(in)
	}
	if o.verbose > 0 && !o.json && !o.yaml {
		printSettings(in, o.settings(in, given))
	}
	for {
		code := o.list(in)
		if o.interval == 0 || code != 0 {
			return code
		}
		fmt.Fprintln(in.Stdout)
		if in.Stdout.Flush() != nil {
			return 1
		}
		time.Sleep(o.interval)
	}
}

// applyOption applies one option. If stop is true, the command must exit with code.
func (o *sinfoOptions) applyOption(in *cli.Invocation, g *opt.ParsedFlag) (code int, stop bool) {
	v := g.Value
	switch g.Flag.Name {
	case "all":
		o.all = true
	case "hide":
		o.all = false
	case "dead":
		o.dead = true
	case "responding":
		o.responding = true
	case "exact":
		o.exact = true
	case "Format":
		o.fieldList = v
		o.format = ""
	case "format":
		o.format = v
		o.fieldList = ""
	case "help", "usage", "version", "helpformat", "helpFormat", "helpstate":
		o.help = g.Flag.Name
	case "iterate":
		n, err := strconv.Atoi(v)
		if err != nil || n <= 0 {
			return failf(in, "Error: invalid entry for --iterate=%s", v)
		}
		o.interval = time.Duration(n) * time.Second
	case "future":
		o.future = true
	case "json", "yaml":
		o.json = g.Flag.Name == "json"
		o.yaml = g.Flag.Name == "yaml"
	case "list-reasons":
		o.reasons = true
	case "long":
		o.longTable = true
	case "Node":
		o.byNode = true
	case "noconvert":
		o.keepUnits = true
	case "nodes":
		names, err := hostlist.Expand(v)
		if err != nil {
			return failf(in, "'%s' invalid entry for --nodes", v)
		}
		o.nodes = names
	case "noheader":
		o.noHeader = true
	case "partition":
		o.partitions = cli.SplitList(v)
		o.all = true
	case "reservation":
		o.reservations = true
	case "sort":
		o.sort = v
	case "states":
		return o.setStates(in, v)
	case "verbose":
		o.verbose++
	case "summarize":
		o.summary = true
	case "cluster", "clusters":
		o.clusters.Set(v)
	}
	return 0, false // --local and --federation are ignored
}

func (o *sinfoOptions) setStates(in *cli.Invocation, list string) (int, bool) {
	o.states = format.NodeStateSet{All: strings.ContainsAny(list, "&+")}
	if strings.EqualFold(list, "all") {
		return 0, false
	}
	for _, w := range strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(",&+", r) }) {
		if !o.states.Add(w) {
			in.Errorf("Bad state string: \"%s\"", w)
			return failf(in, "valid states: %s", format.NodeStateNames)
		}
	}
	return 0, false
}

func (o *sinfoOptions) printHelp(in *cli.Invocation) int {
	f := format.NodeFields()
	return printHelp(in, o.help, &helpTexts{
		letters: format.HelpLetters(f),
		names:   format.HelpNames(f),
		states:  format.NodeStateNames,
		command: cli.Help{Usage: "[OPTIONS...]", Summary: "Show the state of partitions and nodes.", Flags: SinfoFlags()},
	})
}

// selectedFormat returns the format to use and whether it lists field names (-O) rather than
// %-letters (-o).
func (o *sinfoOptions) selectedFormat(in *cli.Invocation) (text string, names bool) {
	switch {
	case o.fieldList != "":
		return o.fieldList, true
	case o.format != "":
		return o.format, false
	case o.summary:
		return sinfoSummary, true
	case o.byNode && o.longTable:
		return sinfoNodesLong, true
	case o.byNode:
		return sinfoNodes, true
	case o.reasons && o.longTable:
		return sinfoReasonsLong, true
	case o.reasons:
		return sinfoReasons, true
	}
	if f := in.Env("SINFO_FORMAT"); f != "" {
		return f, false
	}
	if o.longTable {
		return sinfoLong, true
	}
	return sinfoDefault, true
}

// list prints the listing once and returns the exit code.
func (o *sinfoOptions) list(in *cli.Invocation) int {
	hasHeader := !o.noHeader && !o.json && !o.yaml
	if hasHeader && (o.interval > 0 || o.longTable || o.verbose > 0) {
		in.Stdout.Write(append(in.Now().AppendFormat(nil, "Mon Jan 02 15:04:05 2006"), '\n'))
	}
	if o.reservations {
		return o.listReservations(in)
	}
	c, err := in.Connect()
	if err != nil {
		return in.ReportRPCError("slurm_load_partitions", err)
	}
	defer c.Close()
	var list api.NodeList
	if err := api.MethodNodes.At(o.readLevel(in)).Invoke(c, &api.NodeQuery{WithFrag: o.showsGRESFrag(in)}, &list); err != nil {
		return in.ReportRPCError("slurm_load_partitions", err)
	}
	if !o.clusters.Check(in, list.Cluster) {
		return 1
	}
	if o.json || o.yaml {
		return o.printDocument(in, &list)
	}
	t := o.table(in)
	for _, column := range t.Columns {
		if column.Field != nil && column.Field.Letter == 'U' {
			lookUpReasonUIDs(list.Nodes)
		}
	}
	lines := o.groupNodes(in, &list, t)
	if bad, ok := format.SortGroups(lines, o.sort, o.byNode); !ok {
		in.Errorf("Invalid sort specification: %c", bad)
		return 1
	}
	x := in.FormatContext(list.Now, list.Cluster, o.keepUnits)
	o.fitColumnWidths(in, t, x, lines)
	if !o.noHeader {
		o.clusters.PrintHeader(in, list.Cluster)
		in.Stdout.Write(t.AppendHeader(nil))
	}
	var buf []byte
	for _, g := range lines {
		buf = t.AppendRow(buf[:0], x, g)
		in.Stdout.Write(buf)
	}
	return 0
}

// unknownUID is Slurm's NO_VAL, which stands for a user who cannot be found.
const unknownUID = 0xfffffffe

// lookUpReasonUIDs sets each node's ReasonUID. Muster's own reasons count as root's.
func lookUpReasonUIDs(nodes []api.NodeRecord) {
	uids := map[string]uint32{"": 0, partition.ControllerUser: 0, partition.HealthUser: 0}
	for i := range nodes {
		name := nodes[i].ReasonBy
		if _, ok := uids[name]; !ok {
			uids[name] = unknownUID
			if user, err := cli.LookupUser(name, 0); err == nil {
				uids[name] = user.UID
			}
		}
		nodes[i].ReasonUID = uids[name]
	}
}

// showsGRESFrag reports whether the format includes the GresFrag field, which requires the
// controller to scan the job queue.
func (o *sinfoOptions) showsGRESFrag(in *cli.Invocation) bool {
	text, names := o.selectedFormat(in)
	return names && strings.Contains(strings.ToLower(text), "gresfrag")
}

// readLevel returns api.ReadLive if the output may depend on the nodes' load or free memory.
func (o *sinfoOptions) readLevel(in *cli.Invocation) api.ReadLevel {
	if o.json || o.yaml {
		return api.ReadLive
	}
	for _, column := range o.parseFormat(in).Columns {
		if column.Field != nil && (column.Field.Letter == 'e' || column.Field.Letter == 'O') {
			return api.ReadLive
		}
	}
	return api.ReadLinearizable
}

// table returns the table for the selected format and reports unknown fields.
func (o *sinfoOptions) table(in *cli.Invocation) *format.Table[format.NodeGroup] {
	t := o.parseFormat(in)
	_, names := o.selectedFormat(in)
	for _, n := range t.Unknown {
		if names {
			in.Errorf("Invalid job format specification: %s", n)
		} else {
			fmt.Fprintf(in.Stderr, "Invalid node format specification: %s\n", n)
		}
	}
	return t
}

// parseFormat returns the table for the selected format without reporting unknown fields.
func (o *sinfoOptions) parseFormat(in *cli.Invocation) *format.Table[format.NodeGroup] {
	text, names := o.selectedFormat(in)
	if names {
		return new(format.ParseNameFormat(text, format.NodeFields()))
	}
	return new(format.ParseLetterFormat(text, format.NodeFields()))
}

// groupNodes filters the nodes and groups them into output lines.
func (o *sinfoOptions) groupNodes(in *cli.Invocation, list *api.NodeList, t *format.Table[format.NodeGroup]) []*format.NodeGroup {
	g := format.Grouping{ByNode: o.byNode, NoPartition: o.reasons, Exact: o.exact}
	for i := range t.Columns {
		if f := t.Columns[i].Field; f != nil {
			g.Fields = append(g.Fields, f)
		}
	}
	var parts []*api.PartitionRecord
	for i := range list.Partitions {
		p := &list.Partitions[i]
		excluded := len(o.partitions) > 0 && !slices.Contains(o.partitions, p.Name)
		hidden := p.Hidden && !o.all && in.UID != 0
		if excluded || hidden {
			continue
		}
		parts = append(parts, p)
	}
	selected := map[string]bool{}
	for _, n := range o.nodes {
		selected[n] = true
	}
	return g.Groups(parts, list.Nodes, func(n *api.NodeRecord) bool {
		unresponsive := n.Flags&api.NodeNoResponse != 0
		switch {
		case len(selected) > 0 && !selected[n.Name],
			!o.future && n.Base == api.NodeFuture,
			o.dead && !unresponsive,
			o.responding && unresponsive,
			!o.states.Empty() && !o.states.Has(n.Base, n.Flags),
			o.reasons && n.Reason == "":
			return false
		}
		return true
	})
}

// fitColumnWidths widens the partition and node list columns of the built-in formats to fit their
// contents, as Slurm's sinfo does.
func (o *sinfoOptions) fitColumnWidths(in *cli.Invocation, t *format.Table[format.NodeGroup], x *format.Context, lines []*format.NodeGroup) {
	if _, names := o.selectedFormat(in); !names || o.fieldList != "" {
		return
	}
	for i := range t.Columns {
		c := &t.Columns[i]
		if c.Field == nil {
			continue
		}
		fitsContent := c.Field.Name == "Partition" || c.Field.Name == "NodeList" && o.byNode
		if !fitsContent {
			continue
		}
		width := max(c.Width, len(c.Field.Header))
		for _, g := range lines {
			width = max(width, len(c.Field.Text(nil, x, g)))
		}
		c.Width = width
	}
}

// listReservations implements --reservation.
func (o *sinfoOptions) listReservations(in *cli.Invocation) int {
	c, err := in.Connect()
	if err != nil {
		return in.ReportRPCError("slurm_load_reservations", err)
	}
	defer c.Close()
	var list api.ReservationList
	if err := api.MethodReservations.Invoke(c, &api.NameQuery{}, &list); err != nil {
		return in.ReportRPCError("slurm_load_reservations", err)
	}
	if len(list.Reservations) == 0 {
		fmt.Fprintln(in.Stdout, "No reservations in the system")
		return 0
	}
	x := in.FormatContext(list.Now, list.Cluster, false)
	in.Stdout.Write(format.AppendReservationTable(nil, x, list.Reservations, !o.noHeader))
	return 0
}
