package main

import (
	"fmt"

	"github.com/urfave/cli/v2"
)

// completionScript is a bash completion function that asks muster itself for candidates. It passes
// "-" when the current word is a flag, because urfave/cli lists flags only then.
const completionScript = `_muster() {
    local word="${COMP_WORDS[COMP_CWORD]}" ask=("${COMP_WORDS[@]:0:COMP_CWORD}")
    [[ $word == -* ]] && ask+=(-)
    COMPREPLY=($(compgen -W "$("${ask[@]}" --generate-bash-completion 2>/dev/null)" -- "$word"))
}
complete -o default -F _muster muster
`

func completionCommand() *cli.Command {
	return &cli.Command{
		Name:  "completion",
		Usage: "print a bash completion script for muster",
		Description: "Save the output as /etc/bash_completion.d/muster, or add this to ~/.bashrc:\n" +
			"  eval \"$(muster completion)\"\n" +
			"In zsh, first run: autoload -U bashcompinit && bashcompinit",
		Action: func(c *cli.Context) error {
			if err := checkArgs(c, 0, 0, "none"); err != nil {
				return err
			}
			_, err := fmt.Fprint(c.App.Writer, completionScript)
			return err
		},
	}
}
