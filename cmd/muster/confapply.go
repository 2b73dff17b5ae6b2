package main

import (
	"fmt"
	"io"
	"strconv"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/conf"
	"muster/conf/scriptfile"
	"muster/conf/settings"
	"muster/internal/table"
)

// liveConfCommands returns the conf subcommands that need a running cluster.
func liveConfCommands() []*cli.Command {
	force := &cli.BoolFlag{Name: "force", Usage: "drop changes made with scontrol, remove nodes that have joined, which revokes their certificates, and terminate running jobs and reservations that do not fit"}
	return []*cli.Command{
		{
			Name:      "diff",
			Usage:     "preview the changes that a cluster file would make to the running cluster, and their effects",
			UsageText: "muster conf diff FILE [--json]",
			Flags:     []cli.Flag{cmdline.JSONFlag()},
			Action:    confDiff,
		},
		{
			Name:      "apply",
			Usage:     "apply a cluster file to the running cluster",
			UsageText: "muster conf apply [--force] FILE [--json]",
			Flags:     []cli.Flag{force, cmdline.JSONFlag()},
			Action:    confApply,
		},
		{
			Name:      "undo",
			Usage:     "roll back to the previous configuration, or to an earlier one",
			UsageText: "muster conf undo [--to NUMBER] [--force]",
			Flags:     []cli.Flag{force, &cli.Uint64Flag{Name: "to", Usage: "roll back to configuration `NUMBER`, as listed by muster conf history"}},
			Action:    cmdline.NoArgs(confUndo),
		},
		{
			Name:      "history",
			Usage:     "list past configurations and nodes with a stale one, or print one configuration",
			UsageText: "muster conf history [NUMBER] [--json]",
			Flags:     []cli.Flag{&cli.BoolFlag{Name: "json", Usage: "print JSON (with NUMBER, it is unstable: it may change in any release)"}},
			Action:    cmdline.WithArgs(0, 1, "a configuration number, or none", confHistory),
		},
	}
}

func confDiff(c *cli.Context) error {
	request, err := requestFromFile(c)
	if err != nil {
		return err
	}
	var reply api.ConfigureReply
	if err := invoke(api.MethodConfigure, request, &reply); err != nil {
		return err
	}
	if c.Bool("json") {
		return cmdline.PrintJSON(c, describePreview(&reply))
	}
	return writePreview(c.App.Writer, &reply)
}

// describePreview returns the output of muster conf diff and apply with --json.
func describePreview(r *api.ConfigureReply) v1.ConfigDiff {
	return v1.ConfigDiff{
		CurrentNumber: r.Serial, Changed: !r.Unchanged, Changes: cmdline.List(r.Changes), Effects: cmdline.List(r.Effects),
		RequiresForce: cmdline.List(r.Displaced), Warnings: cmdline.List(r.Warnings),
	}
}

func confApply(c *cli.Context) error {
	request, err := requestFromFile(c)
	if err != nil {
		return err
	}
	return applyConfig(c, request)
}

func confUndo(c *cli.Context) error {
	return applyConfig(c, &api.ConfigureRequest{RollbackTo: c.Uint64("to"), RollbackPrevious: !c.IsSet("to")})
}

// requestFromFile builds a request from the cluster file named by the command's only argument.
func requestFromFile(c *cli.Context) (*api.ConfigureRequest, error) {
	if err := cmdline.CheckArgs(c, 1, 1, "the cluster file"); err != nil {
		return nil, err
	}
	text, err := scriptfile.ReadClusterFile(c.Args().First())
	if err != nil {
		return nil, fmt.Errorf("read cluster file: %w", err)
	}
	request := &api.ConfigureRequest{Name: c.Args().First(), Source: string(text)}
	if file, err := conf.ParseDaemons(request.Name, text); err == nil { // the controller reports what is invalid
		warnOfUnknownNames(c, file)
	}
	if conf.KeepsDefaults(request.Source) {
		err = resolveKeep(request)
	}
	return request, err
}

// resolveKeep resolves defaults = "keep" here, because during an upgrade the controllers may not know the key yet.
func resolveKeep(request *api.ConfigureRequest) (err error) {
	var active api.ConfigReply
	if err := invoke(api.MethodConfig, &api.Empty{}, &active); err != nil || active.HasRecommendedDefaults {
		return err
	}
	if request.Source, err = conf.ResolveKeep(request.Source, active.Source, settings.SlurmDefaults); err != nil {
		return fmt.Errorf("%s: %w", request.Name, err)
	}
	return nil
}

// applyConfig prints a preview of the request and then commits it. The commit fails if the
// configuration changed in between.
func applyConfig(c *cli.Context, request *api.ConfigureRequest) error {
	var preview api.ConfigureReply
	if err := invoke(api.MethodConfigure, request, &preview); err != nil {
		return err
	}
	if !c.Bool("json") {
		return commitConfig(c, c.App.Writer, request, &preview)
	}
	if err := commitConfig(c, c.App.ErrWriter, request, &preview); err != nil {
		return err
	}
	return cmdline.PrintJSON(c, describePreview(&preview))
}

// commitConfig commits a request unless its preview is empty, and reports both to out.
func commitConfig(c *cli.Context, out io.Writer, request *api.ConfigureRequest, preview *api.ConfigureReply) error {
	if err := writePreview(out, preview); err != nil || preview.Unchanged {
		return err
	}
	request.Commit = true
	request.Force = c.Bool("force")
	request.Base = preview.Serial
	if request.RollbackPrevious { // pin the target, so that a retried request does not undo twice
		request.RollbackTo = preview.RollbackTo
		request.RollbackPrevious = false
	}
	var applied api.ConfigureReply
	if err := invoke(api.MethodConfigure, request, &applied); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "Applied as configuration %d. To roll back to configuration %d, run muster conf undo.\n", applied.Serial, preview.Serial)
	return err
}

// writePreview prints the changes in a configuration and their effects.
func writePreview(out io.Writer, r *api.ConfigureReply) error {
	p := &linePrinter{out: out}
	for _, w := range r.Warnings {
		p.printf("%s", w)
	}
	if r.Unchanged {
		p.printf("No changes from the current configuration (%d).", r.Serial)
		return p.err
	}
	for _, c := range r.Changes {
		p.printf("%s", c)
	}
	if len(r.Changes) == 0 {
		p.printf("Only comments or formatting differ from the current configuration (%d).", r.Serial)
	}
	p.printList("Effects:", r.Effects)
	p.printList("Requires --force:", r.Displaced)
	return p.err
}

// printList prints indented lines under a heading, or nothing if there are none.
func (p *linePrinter) printList(heading string, lines []string) {
	if len(lines) > 0 {
		p.printf("%s", heading)
	}
	for _, line := range lines {
		p.printf("  %s", line)
	}
}

func confHistory(c *cli.Context) error {
	request := &api.ConfigHistoryRequest{}
	if arg := c.Args().First(); arg != "" {
		n, err := strconv.ParseUint(arg, 10, 64)
		if err != nil || n == 0 {
			return fmt.Errorf("invalid configuration number %q; want 1 or more", arg)
		}
		request.Serial = n
	}
	var reply api.ConfigHistoryReply
	if err := invoke(api.MethodConfigHistory, request, &reply); err != nil {
		return err
	}
	if request.Serial != 0 {
		return printClusterFile(c, reply.Source)
	}
	if c.Bool("json") {
		return cmdline.PrintJSON(c, describeHistory(&reply))
	}
	return writeHistory(c.App.Writer, &reply)
}

// describeHistory returns the output of muster conf history --json.
func describeHistory(r *api.ConfigHistoryReply) v1.ConfigRevisionList {
	var list []v1.ConfigRevision
	for i, c := range r.Configs {
		list = append(list, v1.ConfigRevision{
			Number: c.Serial, ApplyTime: convert.Time(c.At), User: c.By, Host: c.Host, RollbackTo: c.RollbackTo, Forced: c.Forced, Current: i == len(r.Configs)-1,
		})
	}
	return v1.ConfigRevisionList{List: v1.NewList(list), StaleNodes: r.StaleNodes}
}

// writeHistory prints the list of configurations.
func writeHistory(out io.Writer, r *api.ConfigHistoryReply) error {
	t := table.NewWriter(out, 1)
	t.Row("NUMBER", "SINCE", "BY", "SOURCE")
	for i, c := range r.Configs {
		source := "file"
		if c.RollbackTo != 0 {
			source = fmt.Sprintf("rollback to %d", c.RollbackTo)
		}
		if c.Forced {
			source += ", forced"
		}
		if i == len(r.Configs)-1 {
			source += ", current"
		}
		by := c.By
		if c.Host != "" && c.Host != c.By {
			by += "@" + c.Host
		}
		t.Row(fmt.Sprint(c.Serial), c.At.Std().Local().Format("2006-01-02T15:04:05"), by, source)
	}
	if r.StaleNodes != "" {
		fmt.Fprintln(t, "Nodes with a stale configuration (no new jobs until updated):", r.StaleNodes)
	}
	return t.Flush()
}
