// Package completion generates bash and zsh completion scripts from the --help tables of the Slurm
// commands. The scripts complete supported options, subcommands and partition names.
package completion

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"muster/cmd/slurm/cli"
	"muster/slurm/opt"
)

const listPartitions = "sinfo --noheader --format=%R 2>/dev/null"

// bashScript takes the command's name, its options, the options that take a partition, the other
// options that take a value, the case branches for subcommands, and listPartitions.
const bashScript = `_muster_%[1]s() {
    local word=${COMP_WORDS[COMP_CWORD]} previous=${COMP_WORDS[COMP_CWORD-1]} candidates= operands= w
    [[ $word == = ]] && word=
    [[ $previous == = ]] && previous=${COMP_WORDS[COMP_CWORD-2]}
    if [[ " %[3]s " == *" $previous "* ]]; then
        candidates=$(%[6]s)
    elif [[ " %[4]s " == *" $previous "* ]]; then
        candidates=
    elif [[ $word == -* ]]; then
        candidates='%[2]s'
    else
        for w in "${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
            [[ $w == -* ]] || operands+=$w
        done
        case $operands in
%[5]s        esac
    fi
    COMPREPLY=($(compgen -W "$candidates" -- "$word"))
    [[ ${COMPREPLY[0]-} != *= ]] || compopt -o nospace
}
complete -o default -F _muster_%[1]s %[1]s
`

// Bash returns the bash completion script of the named command.
func Bash(name string, help cli.Help) string {
	var options, takePartition, takeValue []string
	for _, f := range help.Flags {
		if f.Unsupported != "" {
			continue
		}
		for _, spelling := range spellings(f) {
			switch {
			case isPartition(f):
				takePartition = append(takePartition, spelling)
			case f.Arg == opt.RequiredArg:
				takeValue = append(takeValue, spelling)
			}
			if f.Arg == opt.RequiredArg && strings.HasPrefix(spelling, "--") {
				spelling += "="
			}
			options = append(options, spelling)
		}
	}
	return fmt.Sprintf(bashScript, name, strings.Join(options, " "), strings.Join(takePartition, " "), strings.Join(takeValue, " "),
		subcommandBranches(help, "        '%s') candidates='%s' ;;\n"), listPartitions)
}

// zshScript takes the command's name, the specifications of its options for _arguments,
// listPartitions, and the case branches for subcommands.
const zshScript = `#compdef %s
local context state state_descr line
local -A opt_args
_arguments -s \
%s    '*: :->operand' && return
case $state in
partition) compadd -- $(%s) ;;
operand)
    case ${(j::)line[1,-2]} in
%s    *) _files ;;
    esac
    ;;
esac
`

// Zsh returns the zsh completion function of the named command, for a file in $fpath.
func Zsh(name string, help cli.Help) string {
	escaper := strings.NewReplacer(`\`, `\\`, "[", `\[`, "]", `\]`, ":", `\:`, "'", `'\''`)
	var specs strings.Builder
	for _, f := range help.Flags {
		if f.Unsupported != "" {
			continue
		}
		action := "_files"
		if isPartition(f) {
			action = "->partition"
		}
		value := ":" + escaper.Replace(cmp.Or(f.ArgName, "VALUE")) + ":" + action
		switch f.Arg {
		case opt.NoArg:
			value = ""
		case opt.OptionalArg:
			value = ":" + value
		}
		for _, spelling := range spellings(f) {
			fmt.Fprintf(&specs, "    '*%s%s[%s]%s' \\\n", spelling, zshValueMarker(spelling, f), escaper.Replace(cli.Describe(f)), value)
		}
	}
	return fmt.Sprintf(zshScript, name, &specs, listPartitions, subcommandBranches(help, "    '%s') compadd -- %s ;;\n"))
}

// zshValueMarker returns the suffix that tells _arguments how a value follows an option; see
// zshcompsys(1).
func zshValueMarker(spelling string, f opt.Flag) string {
	isLong := strings.HasPrefix(spelling, "--")
	switch {
	case f.Arg == opt.NoArg:
		return ""
	case f.Arg == opt.RequiredArg && isLong:
		return "="
	case f.Arg == opt.RequiredArg:
		return "+"
	case isLong:
		return "=-"
	}
	return "-"
}

// spellings returns the short and long forms of an option, such as "-p" and "--partition".
func spellings(f opt.Flag) []string {
	var forms []string
	if f.Short != 0 {
		forms = append(forms, "-"+string(f.Short))
	}
	if f.Name != "" && f.Name != string(f.Short) {
		forms = append(forms, "--"+f.Name)
	}
	return forms
}

func isPartition(f opt.Flag) bool {
	return f.Name == "partition" && f.Arg == opt.RequiredArg
}

// subcommandBranches formats each subcommand and the words that may follow it as a case branch.
func subcommandBranches(help cli.Help, format string) string {
	var b strings.Builder
	next := subcommands(help)
	for _, parent := range slices.Sorted(maps.Keys(next)) {
		fmt.Fprintf(&b, format, parent, strings.Join(next[parent], " "))
	}
	return b.String()
}

// subcommands maps "" to the supported subcommands, and each subcommand to the keywords that may follow
// it.
func subcommands(help cli.Help) map[string][]string {
	next := map[string][]string{}
	add := func(parent, word string) {
		isKeyword := word != strings.ToUpper(word) && !strings.ContainsAny(word, "[=")
		if isKeyword && !slices.Contains(next[parent], word) {
			next[parent] = append(next[parent], word)
		}
	}
	for _, section := range help.Sections {
		parent, listsEntities := strings.CutPrefix(section.Title, "Entities for ")
		if !listsEntities {
			parent = ""
		}
		for _, e := range section.Entries {
			if strings.HasPrefix(e.Description, "not supported") {
				continue
			}
			words := strings.Fields(e.Term)
			add(parent, words[0])
			if parent == "" && len(words) > 1 {
				add(words[0], words[1])
			}
		}
	}
	return next
}
