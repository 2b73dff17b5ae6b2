package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/cmd/muster/cmdline"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/internal/table"
	"muster/internal/version"
)

func upgradeCommand() *cli.Command {
	return &cli.Command{
		Name:  "upgrade",
		Usage: "follow and finish a rolling upgrade",
		Subcommands: []*cli.Command{
			{
				Name:      "status",
				Usage:     "show the cluster version, and the release and supported versions of every daemon",
				UsageText: "muster upgrade status [--json]",
				Flags:     []cli.Flag{cmdline.JSONFlag()},
				Action:    cmdline.NoArgs(showUpgradeStatus),
			},
			{
				Name:  "drain",
				Usage: "drain the upgraded nodes that still have an old shepherd; each resumes once it is empty",
				UsageText: "muster upgrade drain [NODELIST]\n\n" +
					"Without NODELIST, all such nodes drain at once. As in any drain, jobs with --checkpoint-signal are\n" +
					"asked to move, and the others finish. A node that is drained for another reason stays drained.",
				Action: cmdline.WithArgs(0, 1, "a list of nodes, or none", drainForUpgrade),
			},
			{
				Name:  "finalize",
				Usage: "raise the cluster version, which enables the new release's features and ends the option to roll back",
				UsageText: "muster upgrade finalize\n\n" +
					"All controllers must be running the new release. Back up the cluster first: afterwards, the\n" +
					"previous release refuses the controllers' data.",
				Action: cmdline.NoArgs(finalizeUpgrade),
			},
		},
	}
}

// upgradeStatus is the output of muster upgrade status.
type upgradeStatus struct {
	ClusterVersion version.Cluster `json:"cluster_version"`
	// FinalizeTo is the version that muster upgrade finalize would set now.
	FinalizeTo version.Cluster `json:"finalize_to"`
	Daemons    []daemonGroup   `json:"daemons"`

	blockers []string // names of controllers
}

// daemonGroup is the daemons of one kind that have the same build.
type daemonGroup struct {
	Kind        string          `json:"kind"`
	Names       []string        `json:"names"`
	Release     string          `json:"release"`
	Oldest      version.Cluster `json:"oldest_version"`
	Newest      version.Cluster `json:"newest_version"`
	Responding  bool            `json:"responding"`
	OldShepherd bool            `json:"old_shepherd"`
	Draining    bool            `json:"draining"` // set only with OldShepherd
}

func newUpgradeStatus(reply *api.VersionsReply) *upgradeStatus {
	status := &upgradeStatus{ClusterVersion: reply.Cluster, FinalizeTo: reply.Cluster}
	target, blockers := reply.Target()
	for _, c := range blockers {
		status.blockers = append(status.blockers, c.Name)
	}
	slices.Sort(status.blockers)
	if blockers == nil {
		status.FinalizeTo = target
	}
	positions := map[api.DaemonBuild]int{} // by daemon without its name
	for _, d := range reply.Daemons {
		name := d.Name
		d.Name = ""
		if _, ok := positions[d]; !ok {
			positions[d] = len(status.Daemons)
			status.Daemons = append(status.Daemons, daemonGroup{
				Kind: d.Kind, Release: d.Build.Release, Oldest: d.Build.Oldest, Newest: d.Build.Newest, Responding: d.IsResponding,
				OldShepherd: d.HasOldShepherd, Draining: d.IsDraining})
		}
		group := &status.Daemons[positions[d]]
		group.Names = append(group.Names, name)
	}
	kinds := []string{api.DaemonController, api.DaemonNode, api.DaemonAgent, api.DaemonGateway}
	for i := range status.Daemons {
		names := &status.Daemons[i].Names
		slices.SortFunc(*names, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) })
		*names = slices.Compact(*names)
	}
	slices.SortFunc(status.Daemons, func(a, b daemonGroup) int {
		return cmp.Or(cmp.Compare(slices.Index(kinds, a.Kind), slices.Index(kinds, b.Kind)), cmp.Compare(a.Names[0], b.Names[0]))
	})
	return status
}

func (s *upgradeStatus) print(out io.Writer) error {
	t := table.NewWriter(out, 1)
	t.Row("DAEMON", "RELEASE", "SUPPORTS", "UP", "HOSTS")
	for _, g := range s.Daemons {
		supports, up := "?", "no"
		if g.Newest != 0 {
			supports = version.Range(g.Oldest, g.Newest)
		}
		if g.Responding {
			up = "yes"
		}
		t.Row(g.Kind, cmp.Or(english.Printable(g.Release), "?"), supports, up, hostlist.Compress(g.Names))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	next := ""
	switch {
	case s.blockers != nil:
		next = " Before it can be raised, start or upgrade " + hostlist.Compress(s.blockers) + "."
	case s.FinalizeTo > s.ClusterVersion:
		next = fmt.Sprintf(" A rollback is safe until muster upgrade finalize raises it to %d.", s.FinalizeTo)
	}
	_, err := fmt.Fprintf(out, "\nThe cluster version is %d.%s\n%s", s.ClusterVersion, next, s.describeShepherds())
	return err
}

// nodes returns the nodes of the matching groups as a host list.
func (s *upgradeStatus) nodes(match func(daemonGroup) bool) string {
	var names []string
	for _, g := range s.Daemons {
		if g.Kind == api.DaemonNode && match(g) {
			names = append(names, g.Names...)
		}
	}
	return hostlist.Compress(names)
}

// describeShepherds returns lines about the nodes with an old shepherd, or "" if there are none.
func (s *upgradeStatus) describeShepherds() string {
	text := ""
	if nodes := s.nodes(func(g daemonGroup) bool { return g.OldShepherd && !g.Draining }); nodes != "" {
		text += "The new release needs one drain to replace the old shepherd on " + nodes + ": run muster upgrade drain.\n"
	}
	if nodes := s.nodes(func(g daemonGroup) bool { return g.Draining }); nodes != "" {
		text += "Draining " + nodes + ". The old shepherd is replaced when a node's last job ends.\n"
	}
	return text
}

func fetchUpgradeStatus(client *api.Client) (*upgradeStatus, error) {
	var reply api.VersionsReply
	if err := api.MethodVersions.Invoke(client, nil, &reply); err != nil {
		return nil, err
	}
	return newUpgradeStatus(&reply), nil
}

func showUpgradeStatus(c *cli.Context) error {
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	status, err := fetchUpgradeStatus(client)
	if err != nil {
		return err
	}
	if c.Bool("json") {
		return cmdline.PrintJSON(c, status)
	}
	return status.print(c.App.Writer)
}

func finalizeUpgrade(c *cli.Context) error {
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	status, err := fetchUpgradeStatus(client)
	if err != nil {
		return err
	}
	var reply api.FinalizeReply
	if err := api.MethodFinalize.Invoke(client, nil, &reply); err != nil {
		return err
	}
	text := fmt.Sprintf("raised the cluster version from %d to %d", reply.From, reply.To)
	if reply.From == reply.To {
		text = fmt.Sprintf("the cluster already has version %d, the newest that its controllers support", reply.To)
	}
	isOlder := func(g daemonGroup) bool { return g.Newest != 0 && g.Newest < reply.To && !g.OldShepherd }
	if older := status.nodes(isOlder); older != "" {
		text += fmt.Sprintf("\nuntil they are upgraded, these nodes get no jobs that need version %d: %s", reply.To, older)
	}
	_, err = fmt.Fprintf(c.App.Writer, "%s\n%s", text, status.describeShepherds())
	return err
}

func drainForUpgrade(c *cli.Context) error {
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	if err := api.MethodUpgradeDrain.Invoke(client, &api.UpgradeDrainRequest{Nodes: c.Args().First()}, &api.Empty{}); err != nil {
		return err
	}
	status, err := fetchUpgradeStatus(client)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(c.App.Writer, cmp.Or(status.describeShepherds(), "No node with the leader's release needs a drain.\n"))
	return err
}
