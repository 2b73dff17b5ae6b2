package listing

import (
	"fmt"
	"strings"

	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
)

// helpTexts are what squeue and sinfo tell of themselves.
type helpTexts struct {
	letters, names []byte // of fields, for -o and -O
	states         string // separated by commas
	flags          []opt.Flag
}

// printHelp prints the one that an option asks for: --help and its like.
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
		cli.PrintUsage(in, "", h.flags)
	default:
		cli.PrintFlags(in, in.Name+" [OPTIONS...]", h.flags)
	}
	return 0
}
