package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/urfave/cli/v2"

	"muster/api"
	v1 "muster/api/v1"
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
	v1.UpgradeStatus
	hosts [][]string // of each element of Daemons
}

func newUpgradeStatus(reply *api.VersionsReply) *upgradeStatus {
	target, blockers := reply.Target()
	var blocking []string
	for _, c := range blockers {
		blocking = append(blocking, c.Name)
	}
	slices.Sort(blocking)
	if blockers != nil {
		target = reply.Cluster
	}
	status := &upgradeStatus{UpgradeStatus: v1.UpgradeStatus{
		ClusterVersion: uint32(reply.Cluster), FinalizeTo: uint32(target), BlockingControllers: hostlist.Compress(blocking), Daemons: []v1.DaemonGroup{},
	}}
	hosts := map[v1.DaemonGroup][]string{} // by group without its Hosts
	for _, d := range reply.Daemons {
		group := v1.DaemonGroup{
			Kind: d.Kind, Release: d.Build.Release, OldestVersion: uint32(d.Build.Oldest), NewestVersion: uint32(d.Build.Newest),
			Responding: d.IsResponding, OldShepherd: d.HasOldShepherd, Draining: d.IsDraining,
		}
		if hosts[group] == nil {
			status.Daemons = append(status.Daemons, group)
		}
		hosts[group] = append(hosts[group], d.Name)
	}
	for _, names := range hosts {
		slices.SortFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b)) })
	}
	kinds := []string{api.DaemonController, api.DaemonNode, api.DaemonAgent, api.DaemonGateway}
	slices.SortFunc(status.Daemons, func(a, b v1.DaemonGroup) int {
		return cmp.Or(cmp.Compare(slices.Index(kinds, a.Kind), slices.Index(kinds, b.Kind)), cmp.Compare(hosts[a][0], hosts[b][0]))
	})
	for i, group := range status.Daemons {
		names := slices.Compact(hosts[group])
		status.hosts = append(status.hosts, names)
		status.Daemons[i].Hosts = hostlist.Compress(names)
	}
	return status
}

func (s *upgradeStatus) print(out io.Writer) error {
	t := table.NewWriter(out, 1)
	t.Row("DAEMON", "RELEASE", "SUPPORTS", "UP", "HOSTS")
	for _, g := range s.Daemons {
		supports, up := "?", "no"
		if g.NewestVersion != 0 {
			supports = version.Range(version.Cluster(g.OldestVersion), version.Cluster(g.NewestVersion))
		}
		if g.Responding {
			up = "yes"
		}
		t.Row(g.Kind, cmp.Or(english.Printable(g.Release), "?"), supports, up, g.Hosts)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	next := ""
	switch {
	case s.BlockingControllers != "":
		next = " Before it can be raised, start or upgrade " + s.BlockingControllers + "."
	case s.FinalizeTo > s.ClusterVersion:
		next = fmt.Sprintf(" A rollback is safe until muster upgrade finalize raises it to %d.", s.FinalizeTo)
	}
	_, err := fmt.Fprintf(out, "\nThe cluster version is %d.%s\n%s", s.ClusterVersion, next, s.describeShepherds())
	return err
}

// nodes returns the nodes of the matching groups as a host list.
func (s *upgradeStatus) nodes(match func(v1.DaemonGroup) bool) string {
	var names []string
	for i, g := range s.Daemons {
		if g.Kind == api.DaemonNode && match(g) {
			names = append(names, s.hosts[i]...)
		}
	}
	return hostlist.Compress(names)
}

// describeShepherds returns lines about the nodes with an old shepherd, or "" if there are none.
func (s *upgradeStatus) describeShepherds() string {
	text := ""
	if nodes := s.nodes(func(g v1.DaemonGroup) bool { return g.OldShepherd && !g.Draining }); nodes != "" {
		text += "The new release needs one drain to replace the old shepherd on " + nodes + ": run muster upgrade drain.\n"
	}
	if nodes := s.nodes(func(g v1.DaemonGroup) bool { return g.Draining }); nodes != "" {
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
		return cmdline.PrintJSON(c, status.UpgradeStatus)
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
	isOlder := func(g v1.DaemonGroup) bool {
		return g.NewestVersion != 0 && g.NewestVersion < uint32(reply.To) && !g.OldShepherd
	}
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
