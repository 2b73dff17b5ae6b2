// Package enroot implements the part of NVIDIA's enroot command that job scripts use together with pyxis, on Muster's
// images and containers. Its options, output and exit codes are those of enroot 4.1.
//
// It precedes NVIDIA's enroot in PATH if both are installed, and passes on whatever does not concern Muster's containers.
package enroot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"muster/api"
	"muster/job"
	"muster/noded/container/sandbox"
	"muster/noded/data/cache"
)

// Program is the name under which muster-user-helper runs Main.
const Program = "enroot"

// version begins with the release of enroot whose interface this package has, because scripts compare it.
const version = "4.1.2+muster"

// option is an option of a subcommand. Its short form is its first letter.
type option struct {
	name  string
	value string // the name of its argument; "" if it has none
	help  string
}

// command is a subcommand.
type command struct {
	name       string
	operands   string
	summary    string
	options    []option
	minArgs    int
	isVariadic bool // it accepts more than minArgs
	run        func(context.Context, *invocation) error
}

func commands() []command {
	return []command{
		{name: "create", operands: "IMAGE", minArgs: 1, run: create,
			summary: "Create a container on this node from a squashfs file. Steps find pyxis_NAME as --container-name=NAME.",
			options: []option{{"name", "NAME", "Name of the container (default: IMAGE without .sqsh)"}, {"force", "", "Replace an existing container"}}},
		{name: "exec", operands: "PID COMMAND [ARG...]", minArgs: 2, isVariadic: true, run: enter,
			summary: "Run a command in the container of a process that enroot list -f shows.",
			options: []option{{"env", "KEY[=VAL]", "Set a variable, or pass it on"}}},
		{name: "export", operands: "NAME", minArgs: 1, run: export,
			summary: "Write a container on this node to a squashfs file.",
			options: []option{{"output", "FILE", "File to write (default: NAME.sqsh)"}, {"force", "", "Replace an existing file"}}},
		{name: "import", operands: "docker://[USER@][REGISTRY#]IMAGE[:TAG]", minArgs: 1, run: importImage,
			summary: "Write an image from a registry to a squashfs file.",
			options: []option{{"arch", "ARCH", "x86_64, aarch64 or ppc64le (default: this host's)"}, {"output", "FILE", "File to write (default: IMAGE+TAG.sqsh)"}}},
		{name: "list", isVariadic: true, run: list,
			summary: "List your containers on this node.",
			options: []option{{"fancy", "", "Show a table with a process of each running container"}}},
		{name: "remove", operands: "NAME...", minArgs: 1, isVariadic: true, run: remove,
			summary: "Remove containers from this node. Running steps keep their files until they end.",
			options: []option{{"force", "", "Do not ask for confirmation"}}},
		{name: "version", isVariadic: true, run: printVersion, summary: "Print the version."},
	}
}

// replacements holds the advice for enroot's other subcommands.
var replacements = map[string]string{
	"start":  "run srun --container-image=FILE COMMAND, or srun --container-name=NAME COMMAND for the container pyxis_NAME",
	"batch":  "run sbatch --container-image=IMAGE SCRIPT",
	"bundle": "copy the squashfs file, and run it with srun --container-image=FILE",
	"load":   "run srun --container-image=URI --container-name=NAME true, or enroot import and enroot create",
	"digest": "a job resolves each tag once for all its steps; to choose a digest, use --container-image=IMAGE@DIGEST",
	"info":   "run muster cache list to see your images and containers; the settings are in [containers] in cluster.toml",
}

// invocation holds the parsed arguments of a subcommand.
type invocation struct {
	values map[string][]string // by option name; "" for each use of an option without an argument
	args   []string
	// original holds all arguments, beginning with the subcommand.
	original []string
}

func (in *invocation) has(name string) bool { return len(in.values[name]) > 0 }

// value returns the last value of an option, or "".
func (in *invocation) value(name string) string {
	if !in.has(name) {
		return ""
	}
	return in.values[name][len(in.values[name])-1]
}

func (in *invocation) isForced() bool { return in.has("force") || isEnabled("ENROOT_FORCE_OVERRIDE") }

func isEnabled(variable string) bool { return sandbox.EnrootSwitch(os.Getenv(variable)) == job.Yes }

// Main runs the command and returns its exit code.
func Main(args []string) int {
	name := ""
	if len(args) > 0 {
		name = args[0]
	}
	if advice, ok := replacements[name]; ok {
		return report(forwardOr(args, fmt.Errorf("Muster's enroot has no %s command: %s", name, advice)))
	}
	all := commands()
	at := slices.IndexFunc(all, func(c command) bool { return c.name == name })
	if at < 0 {
		fmt.Print("Usage: enroot COMMAND [ARG...]\n\nManage the images and containers of Muster's jobs. To start a container, use srun.\n\n Commands:\n")
		for _, c := range all {
			fmt.Printf("   %s\n", c.synopsis())
		}
		if slices.Contains([]string{"help", "-h", "--help"}, name) {
			return 0
		}
		return 1
	}
	c := &all[at]
	in, err := c.parse(args)
	if err != nil {
		c.printUsage()
		if err == errHelp {
			return 0
		}
		return report(err)
	}
	return report(c.run(context.Background(), in))
}

// report prints an error, if there is one, and returns the exit code.
func report(err error) int {
	if err == nil {
		return 0
	}
	fmt.Fprintln(os.Stderr, "[ERROR]", err)
	return 1
}

var errHelp = errors.New("help was requested")

// parse parses the arguments of c, which begin with its name. As in enroot, the first operand ends the options.
func (c *command) parse(args []string) (*invocation, error) {
	in := &invocation{values: map[string][]string{}, args: args[1:], original: args}
	for len(in.args) > 0 && strings.HasPrefix(in.args[0], "-") && in.args[0] != "-" {
		arg := in.args[0]
		in.args = in.args[1:]
		if arg == "--" {
			break
		}
		if arg == "-h" || arg == "--help" {
			return nil, errHelp
		}
		name, value, hasValue := strings.Cut(arg, "=")
		at := slices.IndexFunc(c.options, func(o option) bool {
			return arg == "-"+o.name[:1] || arg == "--"+o.name || name == "--"+o.name && o.value != ""
		})
		if at < 0 {
			return nil, fmt.Errorf("unknown option %s", arg)
		}
		o := c.options[at]
		if o.value != "" && !hasValue && len(in.args) > 0 {
			value = in.args[0]
			in.args = in.args[1:]
		}
		if o.value != "" && value == "" {
			return nil, fmt.Errorf("option %s needs a value", name)
		}
		in.values[o.name] = append(in.values[o.name], value)
	}
	if len(in.args) < c.minArgs || len(in.args) > c.minArgs && !c.isVariadic {
		return nil, fmt.Errorf("want %s after the options", c.operands)
	}
	return in, nil
}

func (c *command) synopsis() string {
	switch {
	case len(c.options) == 0:
		return c.name
	case c.operands == "":
		return c.name + " [options]"
	}
	return c.name + " [options] [--] " + c.operands
}

func (c *command) printUsage() {
	fmt.Printf("Usage: enroot %s\n\n%s\n", c.synopsis(), c.summary)
	if len(c.options) > 0 {
		fmt.Print("\n Options:\n")
	}
	for _, o := range c.options {
		fmt.Printf("   -%c, --%-14s %s\n", o.name[0], o.name+" "+o.value, o.help)
	}
}

func printVersion(context.Context, *invocation) error {
	_, err := fmt.Println(version)
	return err
}

// untilInterrupted returns a context that ends instead of the process, which can then remove its temporary files.
func untilInterrupted(ctx context.Context) (context.Context, context.CancelFunc) {
	return signal.NotifyContext(ctx, syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM)
}

// warnOfVariables names the variables that a subcommand which writes images or containers ignores.
func warnOfVariables(handled ...string) {
	if warning := sandbox.IgnoredVariablesWarning(os.Environ(), handled...); warning != "" {
		fmt.Fprintln(os.Stderr, "[WARN]", warning)
	}
}

// locate asks this host's agent for the user's store. Its Dir is "" on a host that runs no jobs.
func locate() (*api.ContainerStore, error) {
	if _, err := os.Stat(api.NodeSocket); err == nil && os.Getenv(api.SocketEnv) == "" {
		os.Setenv(api.SocketEnv, api.NodeSocket) // the default socket belongs to a login agent
	}
	location := new(api.ContainerStore)
	client, err := api.Connect()
	if _, isAbsent := errors.AsType[*api.NoAgentError](err); isAbsent && os.Getenv("SLURMD_NODENAME") == "" {
		return location, nil
	}
	if err != nil {
		return nil, err
	}
	defer client.Close()
	if err := api.MethodContainerStore.Invoke(client, &api.Empty{}, location); err != nil {
		return nil, fmt.Errorf("locate this node's containers: %w", err)
	}
	return location, nil
}

var errNotNode = errors.New("containers are kept on compute nodes, and no node daemon runs on this host; run the command through srun")

// openStore opens the user's part of the node's cache, or returns errNotNode.
func openStore() (*cache.Store, *api.ContainerStore, error) {
	location, err := locate()
	if err != nil {
		return nil, nil, err
	}
	if location.Dir == "" {
		return nil, nil, errNotNode
	}
	store, err := cache.Open(location.Dir, location.MaxBytes)
	return store, location, err
}
