package main

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"muster/internal/manpage"
	"muster/internal/manpage/climan"
)

// manualCommand is hidden because only make install and the package build use it.
func manualCommand() *cli.Command {
	return &cli.Command{
		Name:   "manual",
		Usage:  "print the source of the manual page",
		Hidden: true,
		Action: func(c *cli.Context) error {
			page := climan.Page(c.App, 8)
			page.Sections = append(page.Sections, servicesSection(), helpersSection(), filesSection())
			page.SeeAlso = []string{"muster(1)", "cluster.toml(5)"}
			_, err := fmt.Fprint(c.App.Writer, page)
			return err
		},
	}
}

func servicesSection() manpage.Section {
	return manpage.Section{
		Title: "Services",
		Text:  "muster init and muster join configure and start these systemd units.",
		Entries: []manpage.Entry{
			{Term: "muster-ctld", Description: "runs a controller"},
			{Term: "muster-noded", Description: "runs a compute node; jobs keep running while it is stopped or restarted"},
			{Term: "muster-jobs", Description: "owns the cgroups of the jobs; started by muster-noded"},
			{Term: "muster-login", Description: "forwards the commands of a login or controller host to the controllers"},
			{Term: "muster-gateway", Description: "forwards HTTP requests to services and exposed jobs; enable it yourself on a login or controller host"},
		},
	}
}

func helpersSection() manpage.Section {
	return manpage.Section{
		Title: "Helper programs",
		Text:  "musterd noded runs these programs from the directory of its own executable. Do not run them by hand.",
		Entries: []manpage.Entry{
			{Term: "muster-shepherd", Description: "starts and supervises job processes, and outlives musterd"},
			{Term: "muster-user-helper", Description: "runs containers, staging and muster ssh as the job's user"},
			{Term: "muster-nvml", Description: "detects and monitors NVIDIA GPUs"},
			{Term: "muster-pmix", Description: "implements srun --mpi=pmix"},
		},
	}
}

func filesSection() manpage.Section {
	return manpage.Section{
		Title: "Files",
		Entries: []manpage.Entry{
			{Term: "/etc/muster/cluster.toml", Description: "the cluster's configuration, on controllers"},
			{Term: "/etc/muster/environment", Description: "the options that the services pass to musterd"},
			{Term: "/etc/muster/certs", Description: "this host's certificate and key"},
			{Term: "/var/lib/muster", Description: "the default parent of the data directories"},
			{Term: "/run/muster/agent.sock", Description: "the socket that commands connect to"},
		},
	}
}
