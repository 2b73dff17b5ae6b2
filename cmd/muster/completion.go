package main

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/viewrpc"
	"muster/cmd/muster/cmdline"
	"muster/job"
)

// completeCommand is the hidden first argument with which the scripts ask for candidates. The words up to and
// including the current one follow. The completion of urfave/cli cannot complete the value of a flag, and runs the
// command if it contains "--".
const completeCommand = "__complete"

// completionTimeout keeps the shell responsive while the controllers are unreachable.
const completionTimeout = 2 * time.Second

// bashCompletion is a bash completion function. Bash splits --job=12 into three words.
const bashCompletion = `_muster() {
    local word=${COMP_WORDS[COMP_CWORD]}
    [[ $word == = ]] && word=
    COMPREPLY=($(compgen -W "$("${COMP_WORDS[0]}" ` + completeCommand + ` "${COMP_WORDS[@]:1:COMP_CWORD-1}" "$word" 2>/dev/null)" -- "$word"))
}
complete -o default -F _muster muster
`

// zshCompletion is like bashCompletion. It works as a file in $fpath and with eval.
const zshCompletion = `#compdef muster
_muster() {
    local -a ask=("${(@)words[2,CURRENT-1]}") candidates
    compset -P '--*=' && ask+=("${IPREFIX%=}")
    candidates=(${(f)"$("${words[1]}" ` + completeCommand + ` "${ask[@]}" "$PREFIX" 2>/dev/null)"})
    compadd -a candidates || _files
}
if [[ ${funcstack[1]} == _muster ]]; then _muster; else compdef _muster muster; fi
`

func completionCommand() *cli.Command {
	return &cli.Command{
		Name:      "completion",
		Usage:     "print a shell completion script for muster",
		ArgsUsage: "[bash|zsh]",
		Description: "The packages and make install provide these scripts. Otherwise, add this to ~/.bashrc or ~/.zshrc,\n" +
			"with the name of your shell:\n" +
			"  eval \"$(muster completion bash)\"",
		Action: cmdline.WithArgs(0, 1, "bash or zsh", func(c *cli.Context) error {
			script := bashCompletion
			switch shell := c.Args().First(); shell {
			case "", "bash":
			case "zsh":
				script = zshCompletion
			default:
				return fmt.Errorf("unknown shell %q; want bash or zsh", shell)
			}
			_, err := fmt.Fprint(c.App.Writer, script)
			return err
		}),
	}
}

// lister returns the candidates for a word.
type lister func() ([]string, error)

// argumentListers complete the first argument of commands.
var argumentListers = map[string]lister{
	"why": listJobWords, "logs": listJobWords, "rerun": listJobWords, "wait": listJobWords, "incidents": listJobWords,
	"ssh": listRunningJobWords, "port-forward": listRunningJobWords,
	"open": listTemplateNames,
	"web": func() ([]string, error) {
		jobs, err := listJobWords()
		return append(jobs, webPages...), err
	},
	"top": listNodeNames, "upgrade drain": listNodeNames, "rollout start": listNodeNames, "health": listNodeNames, "health clear": listNodeNames,
	"health override": listNodeNames, "health test": listNodeNames, "health breaker apply": listNodeNames,
	"service show": listServiceNames, "service update": listServiceNames, "service scale": listServiceNames,
	"service delete": listServiceNames, "service key create": listServiceNames, "service key revoke": listServiceNames,
}

// flagListers complete the values of flags.
var flagListers = map[string]lister{"job": listJobWords, "node": listNodeNames}

// literalWord matches the candidates that a shell takes literally. compgen would run a $(command) in a job's name.
var literalWord = regexp.MustCompile(`^[\pL\pN_.+@%-]+$`)

// printCompletions prints the candidates for the last of words, one on each line. The shell selects among them.
func printCompletions(app *cli.App, words []string) error {
	if len(words) == 0 {
		return nil
	}
	candidates, list := findCandidates(app, words[:len(words)-1], words[len(words)-1])
	if list != nil {
		listed := make(chan []string, 1)
		go func() { // if abandoned, it ends with the process
			names, _ := list() // an error would garble the prompt, and the command itself will report it
			listed <- names
		}()
		select {
		case names := <-listed:
			candidates = append(candidates, names...)
		case <-time.After(completionTimeout):
		}
	}
	slices.Sort(candidates)
	out := &linePrinter{out: app.Writer}
	for _, candidate := range slices.Compact(candidates) {
		if literalWord.MatchString(candidate) {
			out.printf("%s", candidate)
		}
	}
	return out.err
}

// findCandidates returns the commands or flags that may follow the words before the current one, and the lister of
// further candidates, if any.
func findCandidates(app *cli.App, before []string, current string) ([]string, lister) {
	command := &cli.Command{Subcommands: app.Commands, Flags: []cli.Flag{cli.VersionFlag}}
	var path []string
	var awaitsValue cli.Flag
	hasArguments := false
	for _, word := range before {
		switch {
		case word == "--":
			return nil, nil
		case word == "=":
		case awaitsValue != nil:
			awaitsValue = nil
		case strings.HasPrefix(word, "-"):
			awaitsValue = cmdline.ValueFlag(command, strings.TrimLeft(word, "-"))
		case !hasArguments && command.Command(word) != nil:
			command = command.Command(word)
			path = append(path, command.Name)
		default:
			hasArguments = true
		}
	}
	switch {
	case awaitsValue != nil:
		return nil, flagListers[awaitsValue.Names()[0]]
	case strings.HasPrefix(current, "-"):
		flags := []string{"--help"}
		for _, flag := range command.VisibleFlags() {
			for _, name := range flag.Names() {
				flags = append(flags, strings.Repeat("-", min(len(name), 2))+name)
			}
		}
		return flags, nil
	case hasArguments:
		return nil, nil
	}
	return commandNames(command.Subcommands), argumentListers[strings.Join(path, " ")]
}

func listJobWords() ([]string, error) { return listOwnJobs(&api.JobQuery{AnyState: true}) }

func listRunningJobWords() ([]string, error) {
	return listOwnJobs(&api.JobQuery{States: 1 << job.Running})
}

// listOwnJobs returns the IDs and names of the user's jobs that match. An array counts as one job.
func listOwnJobs(query *api.JobQuery) ([]string, error) {
	query.Users = []string{strconv.Itoa(os.Getuid())}
	var list api.JobList
	err := invoke(api.MethodJobs, query, &list)
	var words []string
	for _, r := range list.Jobs {
		words = append(words, cmp.Or(r.Array.JobID, r.ID).String(), r.Name)
	}
	return words, err
}

func listNodeNames() ([]string, error) {
	var list api.NodeList
	err := invoke(api.MethodNodes, &api.NodeQuery{}, &list)
	var names []string
	for _, node := range list.Nodes {
		names = append(names, node.Name)
	}
	return names, err
}

func listServiceNames() ([]string, error) {
	var list api.ServiceList
	err := invoke(api.MethodServices, &api.ServiceQuery{}, &list)
	var names []string
	for _, service := range list.Services {
		names = append(names, service.Name)
	}
	return names, err
}

func listTemplateNames() ([]string, error) {
	client, err := api.Connect()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	choices, err := cmdline.ReadView(client, viewrpc.MethodSubmitChoices, &struct{}{})
	if err != nil {
		return nil, err
	}
	var names []string
	for _, template := range choices.Templates {
		names = append(names, template.Name)
	}
	return names, nil
}
