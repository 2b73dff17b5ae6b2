package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/doctor"
	"muster/cmd/muster/setup"
	"muster/internal/english"
	"muster/internal/sharedpath"
)

func doctorCommand() *cli.Command {
	return &cli.Command{
		Name:      "doctor",
		Usage:     "check this host and the cluster for common mistakes, and explain how to fix them",
		UsageText: "muster doctor [--local] [--user NAME …] [--json]\nmuster doctor --bundle FILE [--node NAME] [--force]",
		Description: "It checks services, the state of each controller, quorum, gateways, ports, name resolution, clocks, user IDs,\n" +
			"versions, certificates, tokens, backups, disk space, configured programs,\n" +
			"cgroups, GPU drivers, user namespaces, health conditions, drift between like nodes, clones and rollbacks, and changes\n" +
			"nothing. For root on a controller and for operators it checks all nodes, and for other users a sample. The\n" +
			"exit status is 1 if it finds an error or a check cannot run, and 0 if it finds only warnings or nothing.\n\n" +
			"With --bundle, it writes one JSON file without secrets, to attach to a report of a problem: the findings, the\n" +
			"configuration, recent events and the controllers' recent logs. Run it as an administrator. With --node too, the\n" +
			"file instead holds what that node's hardware reports, how Muster interprets that, its versions and its recent\n" +
			"logs. This requires operator rights, or root on that node.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "local", Usage: "check only this host, without contacting the cluster"},
			&cli.StringSliceFlag{Name: "user", DefaultText: "you, and some users from /etc/passwd and /home", Usage: "compare the IDs of the user `NAME` on all hosts; repeatable"},
			&cli.BoolFlag{Name: "json", Usage: "print the findings as JSON"},
			&cli.StringFlag{Name: "bundle", Usage: "write the support bundle of the cluster, or of --node, to `FILE`"},
			&cli.StringFlag{Name: "node", Usage: "with --bundle, record the hardware of the node `NAME`"},
			&cli.BoolFlag{Name: "force", Usage: "with --bundle, replace FILE if it exists"},
			&cli.StringFlag{Name: "dir", Usage: "`DIR` of a host that was set up with --dir"},
		},
		Action: cmdline.NoArgs(runDoctor),
	}
}

func runDoctor(c *cli.Context) error {
	d := &doctor.Doctor{Host: &setup.Host{Layout: setup.SystemLayout()}, Users: c.StringSlice("user")}
	if len(d.Users) > api.MaxCheckedUsers {
		return fmt.Errorf("--user: want at most %d users", api.MaxCheckedUsers)
	}
	socket := cmp.Or(os.Getenv(api.SocketEnv), api.DefaultSocket)
	if dir := c.String("dir"); dir != "" {
		d.Host.Layout = setup.DirLayout(dir)
		socket = d.Host.Layout.Socket
	} else if setup.HasSystemd() {
		d.Host.Services = setup.Systemd{}
	}
	if c.IsSet("bundle") || c.IsSet("node") || c.IsSet("force") {
		return writeBundle(c, d, socket)
	}
	if !c.Bool("local") {
		d.Client = api.New(socket)
		defer d.Client.Close()
	}
	report := d.Run(c.Context)
	var err error
	if c.Bool("json") {
		err = cmdline.PrintJSON(c, report.DoctorReport)
	} else {
		err = report.WriteText(c.App.Writer)
	}
	if n := report.Count(doctor.Error); err == nil && n > 0 {
		return fmt.Errorf("found %s", english.Count(n, "error"))
	}
	return err
}

// bundleTimeout exceeds the time for which the leader waits for the node.
const bundleTimeout = time.Minute

func writeBundle(c *cli.Context, d *doctor.Doctor, socket string) error {
	file := c.String("bundle")
	if file == "" {
		return errors.New("--bundle: want the name of the file to write")
	}
	for _, flag := range []string{"local", "user", "json"} {
		if c.IsSet(flag) {
			return fmt.Errorf("--%s does not apply to --bundle", flag)
		}
	}
	client := api.New(socket)
	defer client.Close()
	create := func() (*os.File, error) { return createBundleFile(file, c.Bool("force")) }
	if c.IsSet("node") {
		return saveBundle(c.App.Writer, client, c.String("node"), create)
	}
	d.Client = client
	bundle := d.RecordBundle(c.Context)
	data, err := bundle.Encode()
	if err != nil {
		return err
	}
	if _, err := writeCreated(create, data); err != nil {
		return err
	}
	for _, part := range bundle.Missing {
		fmt.Fprintf(c.App.ErrWriter, "muster: warning: the bundle lacks %s\n", part)
	}
	_, err = fmt.Fprintf(c.App.Writer, "Wrote the bundle of the cluster to %s. It includes the names of hosts, users and jobs; read it before you publish it.\n", file)
	return err
}

// createBundleFile opens a file for a bundle. Without force, it accepts an existing one only if nothing is lost, as with
// /dev/stdout or a file from mktemp.
func createBundleFile(path string, force bool) (*os.File, error) {
	if force {
		return sharedpath.OpenFile(path, os.O_TRUNC, 0o600)
	}
	f, err := sharedpath.OpenFile(path, 0, 0o600)
	if err != nil {
		return nil, err
	}
	info, err := f.Stat()
	if err == nil && info.Mode().IsRegular() && info.Size() > 0 {
		err = fmt.Errorf("%s already exists; use --force to replace it", path)
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// writeCreated writes data to the file that create returns, and returns its name.
func writeCreated(create func() (*os.File, error), data []byte) (string, error) {
	f, err := create()
	if err != nil {
		return "", err
	}
	_, err = f.Write(data)
	return f.Name(), errors.Join(err, f.Close())
}

// saveBundle records the support bundle of a node in the file that create returns, and tells w its name.
func saveBundle(w io.Writer, client *api.Client, node string, create func() (*os.File, error)) error {
	client.SetTimeout(bundleTimeout)
	var reply api.BundleReply
	if err := api.MethodBundle.Invoke(client, &api.BundleRequest{Node: node}, &reply); err != nil {
		return fmt.Errorf("record the bundle: %w", err)
	}
	name, err := writeCreated(create, reply.JSON)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(w, "Wrote the bundle of node %s to %s. It includes host names and serial numbers; read it before you publish it.\n", reply.Node, name)
	return err
}
