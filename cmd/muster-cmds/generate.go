package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/cmd/slurm/completion"
)

// runGenerate implements "muster-cmds generate manual|bash|zsh COMMAND", which make install and the
// package build use, and returns the exit code.
func runGenerate(args []string) int {
	text, err := generate(args)
	if err == nil {
		_, err = fmt.Print(text)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "muster-cmds:", err)
		return 1
	}
	return 0
}

// generate returns a command's manual page or completion script.
func generate(args []string) (string, error) {
	if len(args) != 2 || lookupCommand(args[1]) == nil {
		return "", errors.New("usage: muster-cmds generate manual|bash|zsh COMMAND")
	}
	name := args[1]
	help := helpOf(name)
	switch args[0] {
	case "manual":
		return help.ManualPage(name).String(), nil
	case "bash":
		return completion.Bash(name, help), nil
	case "zsh":
		return completion.Zsh(name, help), nil
	}
	return "", fmt.Errorf("unknown format %q; want manual, bash or zsh", args[0])
}

// helpOf returns the content of a command's --help, without the options that a site defines.
func helpOf(name string) cli.Help {
	var help cli.Help
	lookupCommand(name)(&cli.Invocation{
		Name: name, Args: []string{"--help"}, Stdout: bufio.NewWriter(io.Discard), Stderr: io.Discard, Dir: "/", Now: time.Now,
		Getenv:  func(string) (string, bool) { return "", false },
		Connect: func() (*api.Client, error) { return nil, errors.ErrUnsupported },
		OnHelp:  func(h cli.Help) { help = h },
	})
	return help
}
