package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/doctor"
	"muster/cmd/muster/setup"
	"muster/internal/english"
)

func doctorCommand() *cli.Command {
	return &cli.Command{
		Name:      "doctor",
		Usage:     "check this host and the cluster for common mistakes, and explain how to fix them",
		UsageText: "muster doctor [--local] [--user NAME …] [--json]",
		Description: "It checks services, quorum, ports, clocks, user IDs, versions, certificates, disk space, configured programs,\n" +
			"cgroups, GPU drivers and user namespaces, and changes nothing. For root on a controller and for operators it\n" +
			"checks all nodes, and for other users a sample. The exit status is 1 if it finds an error, and 0 if it finds\n" +
			"only warnings or nothing.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "local", Usage: "check only this host, without contacting the cluster"},
			&cli.StringSliceFlag{Name: "user", DefaultText: "you, and some users from /etc/passwd and /home", Usage: "compare the IDs of the user `NAME` on all hosts; repeatable"},
			&cli.BoolFlag{Name: "json", Usage: "print the findings as JSON"},
			&cli.StringFlag{Name: "dir", Usage: "`DIR` of a host that was set up with muster init --dir or muster join --dir"},
		},
		Action: runDoctor,
	}
}

func runDoctor(c *cli.Context) error {
	if err := cmdline.CheckArgs(c, 0, 0, "none"); err != nil {
		return err
	}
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
	if !c.Bool("local") {
		d.Client = api.New(socket)
		defer d.Client.Close()
	}
	report := d.Run(c.Context)
	var err error
	if c.Bool("json") {
		encoder := json.NewEncoder(c.App.Writer)
		encoder.SetIndent("", "  ")
		err = encoder.Encode(report)
	} else {
		err = report.WriteText(c.App.Writer)
	}
	if n := report.Count(doctor.Error); err == nil && n > 0 {
		return fmt.Errorf("found %s", english.Count(n, "error"))
	}
	return err
}
