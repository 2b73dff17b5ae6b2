package listing

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/api/slurm/format"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
)

// The formats of sinfo (sinfo(1)); width 0 becomes the widest text.
const (
	sinfoDefault   = "partition:9 ,available:.5 ,time:.10 ,nodes:.6 ,statecompact:.6 ,nodelist:0"
	sinfoLong      = "partition:9 ,available:.5 ,time:.10 ,size:.10 ,root:.4 ,oversubscribe:.8 ,groups:.10 ,nodes:.6 ,statelong:.11 ,reservation:.11 ,nodelist:0"
	sinfoSummary   = "partition:9 ,available:.5 ,time:.10 ,nodeaiot:.16 ,nodelist:0"
	sinfoNodes     = "nodelist:9 ,nodes:.6 ,partition:.9 ,statecompact:6"
	sinfoNodesLong = "nodelist:9 ,nodes:.6 ,partition:.9 ,statelong:.11 ,cpus:4 ,socketcorethread:.8 ,memory:.6 ,disk:.8 ,weight:.6 ,features:.8 ,reason:20"
	sinfoReasons   = "reason:20 ,user:9 ,timestamp:19 ,nodelist:0"
	sinfoReasonsL  = "reason:20 ,userlong:12 ,timestamp:19 ,statecompact:6 ,nodelist:0"
)

// nodeOptions is a command line of sinfo.
type nodeOptions struct {
	cli.ClusterChoice
	format, long     string
	sort             string
	nodes            []string
	partitions       []string
	all              bool // hidden partitions too
	future           bool // nodes in state FUTURE too
	states           format.NodeStateSet
	byNode           bool
	longTable        bool
	summary          bool
	reasons          bool
	reservations     bool
	dead, responding bool
	exact            bool
	noHeader         bool
	keepUnits        bool
	json, yaml       bool
	interval         time.Duration
	help             string
}

// SinfoFlags is the grammar of sinfo(1).
func SinfoFlags() []opt.Flag {
	const r, n, o = opt.RequiredArg, opt.NoArg, opt.OptionalArg
	return []opt.Flag{
		{Name: "all", Short: 'a', Arg: n}, {Name: "cluster", Short: 'M', Arg: r}, {Name: "clusters", Short: 'M', Arg: r}, {Name: "dead", Short: 'd', Arg: n},
		{Name: "exact", Short: 'e', Arg: n}, {Name: "federation", Arg: n, Note: cli.OneCluster}, {Name: "Format", Short: 'O', Arg: r}, {Name: "format", Short: 'o', Arg: r},
		{Name: "future", Short: 'F', Arg: n}, {Name: "help", Arg: n}, {Name: "helpformat", Arg: n}, {Name: "helpFormat", Arg: n}, {Name: "helpstate", Arg: n}, {Name: "hide", Arg: n},
		{Name: "iterate", Short: 'i', Arg: r}, {Name: "json", Arg: o}, {Name: "list-reasons", Short: 'R', Arg: n}, {Name: "local", Arg: n, Note: cli.OneCluster}, {Name: "long", Short: 'l', Arg: n},
		{Name: "Node", Short: 'N', Arg: n}, {Name: "noconvert", Arg: n}, {Name: "nodes", Short: 'n', Arg: r}, {Name: "noheader", Short: 'h', Arg: n},
		{Name: "partition", Short: 'p', Arg: r}, {Name: "reservation", Short: 'T', Arg: n}, {Name: "responding", Short: 'r', Arg: n}, {Name: "sort", Short: 'S', Arg: r},
		{Name: "states", Short: 't', Arg: r}, {Name: "summarize", Short: 's', Arg: n}, {Name: "usage", Arg: n}, {Name: "verbose", Short: 'v', Arg: n, Note: cli.Wordy},
		{Name: "version", Short: 'V', Arg: n}, {Name: "yaml", Arg: o},
	}
}

// Sinfo lists partitions and nodes: sinfo(1).
func Sinfo(in *cli.Invocation) int {
	given, _, ok, code := in.Options(SinfoFlags(), 1) // words behind the options mean nothing, as in Slurm
	if !ok {
		return code
	}
	o := &nodeOptions{sort: in.Env("SINFO_SORT"), partitions: cli.Words(in.Env("SINFO_PARTITION"))}
	_, o.all = in.Getenv("SINFO_ALL")
	_, o.future = in.Getenv("SINFO_FUTURE")
	o.FromEnv(in)
	for i := range given {
		if code, stop := o.take(in, &given[i]); stop {
			return code
		}
	}
	if o.help != "" {
		return o.printHelp(in)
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

// take acts on one option.
func (o *nodeOptions) take(in *cli.Invocation, g *opt.Given) (code int, stop bool) {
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
		o.long = v
		o.format = ""
	case "format":
		o.format = v
		o.long = ""
	case "help", "usage", "version", "helpformat", "helpFormat", "helpstate":
		o.help = g.Flag.Name
	case "iterate":
		n, err := strconv.Atoi(v)
		if err != nil || n <= 0 {
			return fail(in, "Error: invalid entry for --iterate=%s", v)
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
			return fail(in, "'%s' invalid entry for --nodes", v)
		}
		o.nodes = names
	case "noheader":
		o.noHeader = true
	case "partition":
		o.partitions = cli.Words(v)
		o.all = true
	case "reservation":
		o.reservations = true
	case "sort":
		o.sort = v
	case "states":
		return o.setStates(in, v)
	case "summarize":
		o.summary = true
	case "cluster", "clusters":
		o.SetClusters(v)
	}
	return 0, false // local, federation and verbose change nothing here
}

func (o *nodeOptions) setStates(in *cli.Invocation, list string) (int, bool) {
	o.states = format.NodeStateSet{All: strings.ContainsAny(list, "&+")}
	if strings.EqualFold(list, "all") {
		return 0, false
	}
	for _, w := range strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(",&+", r) }) {
		if !o.states.Add(w) {
			in.Errorf("Bad state string: \"%s\"", w)
			return fail(in, "valid states: %s", format.NodeStateNames)
		}
	}
	return 0, false
}

func (o *nodeOptions) printHelp(in *cli.Invocation) int {
	f := format.NodeFields()
	return printHelp(in, o.help, &helpTexts{format.HelpLetters(f), format.HelpNames(f), format.NodeStateNames, SinfoFlags()})
}

// formatText is the format that is meant, and whether it is one of -O.
func (o *nodeOptions) formatText(in *cli.Invocation) (text string, names bool) {
	switch {
	case o.long != "":
		return o.long, true
	case o.format != "":
		return o.format, false
	case o.summary:
		return sinfoSummary, true
	case o.byNode && o.longTable:
		return sinfoNodesLong, true
	case o.byNode:
		return sinfoNodes, true
	case o.reasons && o.longTable:
		return sinfoReasonsL, true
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

// list prints the nodes once.
func (o *nodeOptions) list(in *cli.Invocation) int {
	if !o.noHeader && !o.json && !o.yaml && (o.interval > 0 || o.longTable) {
		in.Stdout.Write(append(in.Now().AppendFormat(nil, "Mon Jan 02 15:04:05 2006"), '\n'))
	}
	if o.reservations {
		return o.listReservations(in)
	}
	c, err := in.Connect()
	if err != nil {
		return in.LoadFailed("slurm_load_partitions", err)
	}
	defer c.Close()
	var list api.NodeList
	if err := cli.Read(c, api.MethodNodes, &api.NodeQuery{WithUse: true, WithFrag: o.asksFragments(in)}, &list); err != nil {
		return in.LoadFailed("slurm_load_partitions", err)
	}
	if !o.Check(in, list.Cluster) {
		return 1
	}
	if o.json || o.yaml {
		return o.structured(in, &list)
	}
	t := o.table(in)
	lines := o.groups(in, &list, t)
	if bad, ok := format.SortGroups(lines, o.sort, o.byNode); !ok {
		in.Errorf("Invalid sort specification: %c", bad)
		return 1
	}
	x := in.Context(list.Now, list.Cluster, o.keepUnits)
	o.widen(in, t, x, lines)
	var buf []byte
	if !o.noHeader {
		o.Head(in, list.Cluster)
		buf = t.AppendHead(buf)
	}
	for _, g := range lines {
		buf = t.AppendRow(buf, x, g)
	}
	in.Stdout.Write(buf)
	return 0
}

// asksFragments tells whether the field GresFrag is shown, which costs a look at
// the queue.
func (o *nodeOptions) asksFragments(in *cli.Invocation) bool {
	text, names := o.formatText(in)
	return names && strings.Contains(strings.ToLower(text), "gresfrag")
}

func (o *nodeOptions) table(in *cli.Invocation) *format.Table[format.NodeGroup] {
	text, names := o.formatText(in)
	var t format.Table[format.NodeGroup]
	if names {
		t = format.Names(text, format.NodeFields())
	} else {
		t = format.Letters(text, format.NodeFields())
	}
	for _, n := range t.Unknown {
		if names {
			in.Errorf("Invalid job format specification: %s", n)
		} else {
			fmt.Fprintf(in.Stderr, "Invalid node format specification: %s\n", n)
		}
	}
	return &t
}

// groups chooses the nodes and puts them on lines.
func (o *nodeOptions) groups(in *cli.Invocation, list *api.NodeList, t *format.Table[format.NodeGroup]) []*format.NodeGroup {
	g := format.Grouping{ByNode: o.byNode, NoPartition: o.reasons, Exact: o.exact}
	for i := range t.Columns {
		if f := t.Columns[i].Field; f != nil {
			g.Fields = append(g.Fields, f)
		}
	}
	var parts []*api.PartitionRecord
	for i := range list.Partitions {
		p := &list.Partitions[i]
		if len(o.partitions) > 0 && !slices.Contains(o.partitions, p.Name) || p.Hidden && !o.all && in.UID != 0 {
			continue
		}
		parts = append(parts, p)
	}
	chosen := map[string]bool{}
	for _, n := range o.nodes {
		chosen[n] = true
	}
	return g.Groups(parts, list.Nodes, func(n *api.NodeRecord) bool {
		silent := n.Flags&api.NodeNoResponse != 0
		return (len(chosen) == 0 || chosen[n.Name]) &&
			(o.future || n.Base != api.NodeFuture) &&
			(!o.dead || silent) && (!o.responding || !silent) &&
			(o.states.Empty() || o.states.Has(n.Base, n.Flags)) &&
			(!o.reasons || n.Reason != "")
	})
}

// widen gives the columns of the built-in formats that depend on what is in them
// their width, as sinfo does: partition and node list.
func (o *nodeOptions) widen(in *cli.Invocation, t *format.Table[format.NodeGroup], x *format.Context, lines []*format.NodeGroup) {
	if _, names := o.formatText(in); !names || o.long != "" {
		return
	}
	for i := range t.Columns {
		c := &t.Columns[i]
		if c.Field == nil || c.Field.Name != "Partition" && (c.Field.Name != "NodeList" || !o.byNode) {
			continue
		}
		width := max(c.Width, len(c.Field.Head))
		for _, g := range lines {
			width = max(width, len(c.Field.Text(nil, x, g)))
		}
		c.Width = width
	}
}

// listReservations is sinfo --reservation.
func (o *nodeOptions) listReservations(in *cli.Invocation) int {
	c, err := in.Connect()
	if err != nil {
		return in.LoadFailed("slurm_load_reservations", err)
	}
	defer c.Close()
	var list api.ReservationList
	if err := cli.Read(c, api.MethodReservations, &api.NameQuery{}, &list); err != nil {
		return in.LoadFailed("slurm_load_reservations", err)
	}
	if len(list.Reservations) == 0 {
		fmt.Fprintln(in.Stdout, "No reservations in the system")
		return 0
	}
	x := in.Context(list.Now, list.Cluster, false)
	in.Stdout.Write(format.AppendReservationTable(nil, x, list.Reservations, !o.noHeader))
	return 0
}
