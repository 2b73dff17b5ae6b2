package listing

import (
	"fmt"
	"strings"

	"muster/cmd/slurm/cli"
)

// helpTexts holds the output of the help options that squeue and sinfo share.
type helpTexts struct {
	letters, names []byte // format fields for -o and -O
	states         string // comma-separated state names
	command        cli.Help
}

// printHelp prints the text for a help option such as --help, --usage or --helpformat and returns
// the exit code.
func printHelp(in *cli.Invocation, option string, h *helpTexts) int {
	switch option {
	case "version":
		return cli.PrintVersion(in)
	case "helpformat":
		in.Stdout.Write(h.letters)
	case "helpFormat":
		in.Stdout.Write(h.names)
	case "helpstate":
		fmt.Fprintln(in.Stdout, strings.ReplaceAll(h.states, ",", "\n"))
	case "usage":
		cli.PrintUsage(in, "", h.command.Flags)
	default:
		cli.PrintHelp(in, h.command)
	}
	return 0
}
