package control

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
)

// hostNames is scontrol show hostnames; without a list it is the job's own.
func hostNames(in *cli.Invocation, list string) int {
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
	return 0 // whatever was wrong with the list, as in Slurm
}

// expandHosts expands a host list; a failure is printed.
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

// readNames reads a file of names; - is standard input.
func readNames(in *cli.Invocation, file string) ([]byte, error) {
	if file == "-" {
		return cli.ReadBounded(in.Stdin, "Host list from STDIN")
	}
	return os.ReadFile(file)
}

// hostList is scontrol show hostlist and hostlistsorted; a word with a slash is a
// file of names, - is standard input.
func hostList(in *cli.Invocation, list string, sorted bool) int {
	if list == "" {
		fmt.Fprintln(in.Stderr, "invalid encode argument")
		return 1
	}
	if list == "-" || strings.Contains(list, "/") {
		data, err := readNames(in, list)
		if err != nil {
			fmt.Fprintf(in.Stderr, "unable to read %s: %v\n", list, err)
			return 1
		}
		list = strings.Join(strings.Fields(string(data)), ",")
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

// showAliases is scontrol show aliases: the nodes of a host.
func showAliases(in *cli.Invocation, host string) int {
	if host == "" {
		host, _ = os.Hostname()
	}
	var list api.NodeList
	if code := in.Ask("slurm_load_node", api.MethodNodes, &api.NodeQuery{}, &list); code != 0 {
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

// scontrolAddresses is scontrol getaddrs: where the controllers reach nodes.
func scontrolAddresses(in *cli.Invocation, _ *ScontrolOptions, words []string) int {
	names, err := hostlist.Expand(words[0])
	if err != nil {
		in.Errorf("Invalid node list %s: %v", words[0], err)
		return 1
	}
	var list api.NodeList
	if code := in.Ask("slurm_load_node", api.MethodNodes, &api.NodeQuery{}, &list); code != 0 {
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
		if strings.Contains(address, ":") { // package net, which knows this too, would cost all commands at their start
			address = "[" + address + "]"
		}
		fmt.Fprintf(in.Stdout, "%s: %s:%d\n", name, address, n.Port)
	}
	return code
}

// scontrolErrorText is scontrol errnumstr: what the number of an error means.
func scontrolErrorText(in *cli.Invocation, _ *ScontrolOptions, words []string) int {
	if len(words) != 1 {
		fmt.Fprintln(in.Stderr, "one arguments required for keyword:errnumstr")
		return 1
	}
	number, err := strconv.Atoi(words[0])
	if err != nil {
		fmt.Fprintln(in.Stderr, "numeric arguments required for keyword:errnumstr")
		return 1
	}
	fmt.Fprintln(in.Stdout, slurm.ErrorText(number))
	return 0
}

// scontrolHelp is scontrol help: the options, and the commands that there are.
func scontrolHelp(in *cli.Invocation, _ *ScontrolOptions, _ []string) int {
	cli.PrintFlags(in, "scontrol [OPTIONS...] COMMAND [ARGUMENTS...]", ScontrolFlags())
	fmt.Fprintln(in.Stdout, "\nCommands:")
	for _, v := range Verbs() {
		if !v.Refused() {
			fmt.Fprintln(in.Stdout, "  "+v.Name)
		}
	}
	return 0
}
