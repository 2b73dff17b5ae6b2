package main

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"muster/cmd/muster/cmdline"
)

// bashCompletion is a bash completion function that asks muster itself for candidates. It passes
// "-" when the current word is a flag, because urfave/cli lists flags only then.
const bashCompletion = `_muster() {
    local word="${COMP_WORDS[COMP_CWORD]}" ask=("${COMP_WORDS[@]:0:COMP_CWORD}")
    [[ $word == -* ]] && ask+=(-)
    COMPREPLY=($(compgen -W "$(SHELL=bash "${ask[@]}" --generate-bash-completion 2>/dev/null)" -- "$word"))
}
complete -o default -F _muster muster
`

// zshCompletion is like bashCompletion. It works as a file in $fpath and with eval. urfave/cli adds
// descriptions if $SHELL is zsh.
const zshCompletion = `#compdef muster
_muster() {
    local -a ask=("${(@)words[1,CURRENT-1]}") candidates
    [[ $PREFIX == -* ]] && ask+=(-)
    candidates=(${(f)"$(SHELL=zsh "${ask[@]}" --generate-bash-completion 2>/dev/null)"})
    _describe command candidates || _files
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
