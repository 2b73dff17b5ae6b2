package control

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/internal/textfile"
	"muster/slurm"
)

// showHostnames implements "scontrol show hostnames". Without a list it expands the node list of
// the current job.
func showHostnames(in *cli.Invocation, list string) int {
	if list == "" {
		list = in.Env("SLURM_JOB_NODELIST")
		if list == "" {
			list = in.Env("SLURM_NODELIST")
		}
	}
	names, _ := expandHosts(in, list)
	for _, n := range names {
		fmt.Fprintln(in.Stdout, n)
	}
	return 0 // even for an invalid list, as in Slurm
}

// expandHosts expands a host list. On failure it prints an error and returns a nonzero exit code.
func expandHosts(in *cli.Invocation, list string) (names []string, code int) {
	if list == "" {
		in.Errorf("host list is empty")
		return nil, 1
	}
	names, err := hostlist.Expand(list)
	if err != nil {
		fmt.Fprintf(in.Stderr, "Invalid hostlist: %s\nscontrol: %v\n", list, err)
		return nil, 1
	}
	return names, 0
}

const maxHostFileBytes = 4 << 20

// readHostFile reads a file of host names; "-" means standard input.
func readHostFile(in *cli.Invocation, file string) ([]byte, error) {
	if file == "-" {
		return textfile.Read(in.Stdin, maxHostFileBytes)
	}
	return textfile.ReadFile(file, maxHostFileBytes)
}

// showHostlist implements "scontrol show hostlist" and "hostlistsorted". If list contains a slash
// it names a file of host names; "-" means standard input.
func showHostlist(in *cli.Invocation, list string, sorted bool) int {
	if list == "" {
		fmt.Fprintln(in.Stderr, "invalid encode argument")
		return 1
	}
	if list == "-" || strings.Contains(list, "/") {
		data, err := readHostFile(in, list)
		if err != nil {
			fmt.Fprintf(in.Stderr, "unable to read %s: %v\n", list, err)
			return 1
		}
		list = strings.Join(strings.Fields(textfile.Plain(string(data))), ",")
		if list == "" {
			fmt.Fprintln(in.Stdout)
			return 0
		}
	}
	names, code := expandHosts(in, list)
	if code != 0 {
		return code
	}
	if sorted {
		hostlist.Sort(names)
	}
	fmt.Fprintln(in.Stdout, hostlist.Compress(names))
	return 0
}

// showAliases implements "scontrol show aliases", which lists the node names of a host.
func showAliases(in *cli.Invocation, host string) int {
	if host == "" {
		host, _ = os.Hostname()
	}
	var list api.NodeList
	if code := cli.FetchOrReport(in, "slurm_load_node", api.MethodNodes, &api.NodeQuery{}, &list); code != 0 {
		return code
	}
	var names []string
	for i := range list.Nodes {
		if n := &list.Nodes[i]; n.HostName == host || n.Name == host {
			names = append(names, n.Name)
		}
	}
	fmt.Fprintln(in.Stdout, strings.Join(names, " "))
	return 0
}

// scontrolAddresses implements "scontrol getaddrs", which prints the addresses of nodes.
func scontrolAddresses(in *cli.Invocation, _ *ScontrolOptions, args []string) int {
	names, err := hostlist.Expand(args[0])
	if err != nil {
		in.Errorf("Invalid node list %s: %v", args[0], err)
		return 1
	}
	var list api.NodeList
	if code := cli.FetchOrReport(in, "slurm_load_node", api.MethodNodes, &api.NodeQuery{}, &list); code != 0 {
		return code
	}
	code := 0
	for _, name := range names {
		i := slices.IndexFunc(list.Nodes, func(n api.NodeRecord) bool { return n.Name == name })
		if i < 0 {
			in.Errorf("%s is not a node of this cluster", name)
			code = 1
			continue
		}
		n := &list.Nodes[i]
		address := cmp.Or(n.Address, n.Name)
		// Not net.JoinHostPort: linking package net would slow the start of every command.
		if strings.Contains(address, ":") {
			address = "[" + address + "]"
		}
		fmt.Fprintf(in.Stdout, "%s: %s:%d\n", name, address, n.Port)
	}
	return code
}

// scontrolErrorText implements "scontrol errnumstr", which prints the message for an error number.
func scontrolErrorText(in *cli.Invocation, _ *ScontrolOptions, args []string) int {
	if len(args) != 1 {
		fmt.Fprintln(in.Stderr, "one arguments required for keyword:errnumstr")
		return 1
	}
	number, err := strconv.Atoi(args[0])
	if err != nil {
		fmt.Fprintln(in.Stderr, "numeric arguments required for keyword:errnumstr")
		return 1
	}
	fmt.Fprintln(in.Stdout, slurm.ErrorText(number))
	return 0
}

// scontrolHelp prints the options and subcommands of scontrol and the entities of "scontrol show".
func scontrolHelp(in *cli.Invocation, _ *ScontrolOptions, _ []string) int {
	commands := cli.HelpSection{Title: "Commands"}
	for _, c := range Subcommands() {
		entry := cli.HelpEntry{Term: strings.TrimSpace(c.Name + " " + c.args), Description: c.help}
		if c.IsUnsupported() {
			entry.Description = "not supported: " + c.Note
		}
		commands.Entries = append(commands.Entries, entry)
	}
	slices.SortFunc(commands.Entries, func(a, b cli.HelpEntry) int { return strings.Compare(a.Term, b.Term) })

	entities := cli.HelpSection{Title: "Entities for show"}
	for _, e := range Entities() {
		entry := cli.HelpEntry{Term: strings.TrimSpace(e.Name + " " + e.args), Description: cmp.Or(e.help, e.Note)}
		if e.Show == nil {
			entry.Description = "not supported: " + e.Note
		}
		entities.Entries = append(entities.Entries, entry)
	}
	return cli.PrintHelp(in, cli.Help{
		Usage:    "[OPTIONS...] [COMMAND [ARGUMENTS...]]",
		Summary:  "Show or change jobs, nodes, partitions, reservations and the configuration. Without a command, read commands from standard input.",
		Flags:    ScontrolFlags(),
		Sections: []cli.HelpSection{commands, entities},
	})
}
