// Package cmdline holds the handling of arguments, signals and progress that the subcommands of muster share.
package cmdline

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"muster/internal/english"
	"muster/internal/sharedpath"
)

// CommandArgs in the ArgsUsage of a command stands for another program's command line that follows the first
// argument or, if it is the whole ArgsUsage, begins with it. HoistFlags leaves it unchanged.
const CommandArgs = "[COMMAND...]"

// HoistFlags rewrites a command line so that the flags of the selected subcommand precede its
// arguments. urfave/cli stops parsing flags at the first argument, but users expect
// "muster conf apply FILE --force" to work. Everything after "--" remains an argument. args[0]
// is the program name.
func HoistFlags(commands []*cli.Command, args []string) []string {
	command, rest := findLeafCommand(commands, args[1:])
	if command == nil || command.SkipFlagParsing {
		return args
	}

	out := slices.Clone(args[:len(args)-len(rest)])
	var positional []string
	for len(rest) > 0 {
		arg := rest[0]
		rest = rest[1:]
		name := strings.TrimLeft(arg, "-")
		switch {
		case arg == "--":
			positional = append(positional, rest...)
			rest = nil
		case !strings.HasPrefix(arg, "-") && (command.ArgsUsage == CommandArgs || len(positional) > 0 && strings.Contains(command.ArgsUsage, CommandArgs)):
			positional = slices.Concat(positional, []string{arg}, rest)
			rest = nil
		case arg == "-" || !strings.HasPrefix(arg, "-"):
			positional = append(positional, arg)
		case slices.Contains(cli.HelpFlag.Names(), name):
			return append(out, arg) // arguments would be taken for help topics
		case ValueFlag(command, name) == nil:
			out = append(out, arg)
		case len(rest) == 0:
			return append(out, arg) // let the parser report the missing value
		default:
			out = append(out, arg, rest[0])
			rest = rest[1:]
		}
	}
	if len(positional) == 0 {
		return out
	}
	return slices.Concat(out, []string{"--"}, positional)
}

// findLeafCommand follows the command names at the start of args to the last command that has an
// action, and returns it with the remaining arguments. It returns nil if there is none.
func findLeafCommand(commands []*cli.Command, args []string) (*cli.Command, []string) {
	if len(args) == 0 {
		return nil, nil
	}
	for _, command := range commands {
		if !command.HasName(args[0]) {
			continue
		}
		leaf, rest := findLeafCommand(command.Subcommands, args[1:])
		if leaf == nil && command.Action != nil {
			return command, args[1:]
		}
		return leaf, rest
	}
	return nil, nil
}

// ValueFlag returns the command's flag with this name if it consumes the next argument, and otherwise nil.
func ValueFlag(command *cli.Command, name string) cli.Flag {
	for _, flag := range command.Flags {
		if described, ok := flag.(cli.DocGenerationFlag); ok && described.TakesValue() && slices.Contains(flag.Names(), name) {
			return flag
		}
	}
	return nil
}

// WithArgs returns an action that calls run if CheckArgs accepts the arguments.
func WithArgs(minArgs, maxArgs int, want string, run cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		if err := CheckArgs(c, minArgs, maxArgs, want); err != nil {
			return err
		}
		return run(c)
	}
}

// NoArgs is WithArgs for a command that takes no arguments.
func NoArgs(run cli.ActionFunc) cli.ActionFunc { return WithArgs(0, 0, "none", run) }

// CheckArgs returns an error unless the command has between minArgs and maxArgs arguments. want
// describes the expected arguments for the error message.
func CheckArgs(c *cli.Context, minArgs, maxArgs int, want string) error {
	if n := c.NArg(); n < minArgs || n > maxArgs {
		return fmt.Errorf("got %s, want %s; see %s --help", english.Count(n, "argument"), want, c.Command.HelpName)
	}
	return nil
}

// FormatFlag returns a --format flag that accepts the given formats. The first is the default.
func FormatFlag(formats ...string) cli.Flag {
	return &cli.StringFlag{Name: "format", Value: formats[0], Usage: "output `FORMAT`: " + strings.Join(formats, ", ")}
}

// Format returns the output format of a command that has both FormatFlag and JSONFlag.
func Format(c *cli.Context) (string, error) {
	format := c.String("format")
	if !c.Bool("json") {
		return format, nil
	}
	if c.IsSet("format") && format != "json" {
		return "", fmt.Errorf("--json conflicts with --format %s; give only one", format)
	}
	return "json", nil
}

// WriteOutput writes text to a new file, creating its parent directories, or to standard output if path is "".
// It fails if the file exists.
func WriteOutput(c *cli.Context, path string, text []byte) error {
	if path == "" {
		_, err := c.App.Writer.Write(text)
		return err
	}
	if err := sharedpath.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	f, err := sharedpath.OpenFile(path, os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Close())
}
