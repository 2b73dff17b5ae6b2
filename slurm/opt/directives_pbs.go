package opt

import (
	"bytes"
	"fmt"
	"strings"

	"muster/internal/textfile"
	"muster/slurm"
)

// maxForeignScanLines is the number of non-comment lines after which the search for #PBS and #BSUB
// directives stops.
const maxForeignScanLines = 100

// foreignDirectives translates a script's #PBS and #BSUB lines into sbatch options (sbatch(1),
// --ignore-pbs). As in Slurm, they override #SBATCH lines.
func foreignDirectives(script []byte) ([]ParsedFlag, error) {
	if !bytes.Contains(script, []byte("#PBS")) && !bytes.Contains(script, []byte("#BSUB")) {
		return nil, nil
	}
	var pbs, bsub []string
	commands, isHeader := 0, true
	for line := range bytes.Lines(script) {
		text := strings.TrimRight(string(line), "\r\n")
		unindented := strings.TrimLeftFunc(text, textfile.IsBlank)
		isHeader = isHeader && (unindented == "" || unindented[0] == '#')
		if isHeader && startsDirective(strings.TrimLeftFunc(unindented, func(r rune) bool { return !textfile.IsBlank(r) })) {
			text = unindented
		}
		if rest, ok := strings.CutPrefix(text, "#PBS"); ok {
			words, err := splitDirective(rest, "#PBS")
			if err != nil {
				return nil, err
			}
			pbs = append(pbs, words...)
		} else if rest, ok := strings.CutPrefix(text, "#BSUB"); ok {
			words, err := splitDirective(rest, "#BSUB")
			if err != nil {
				return nil, err
			}
			bsub = append(bsub, words...)
		} else if !strings.HasPrefix(text, "#") {
			commands++
			if commands > maxForeignScanLines {
				break
			}
		}
	}
	out, err := translate(pbs, pbsFlags, pbsOption)
	if err != nil {
		return nil, err
	}
	more, err := translate(bsub, bsubFlags, bsubOption)
	return append(out, more...), err
}

// translate parses words according to the getopt(3) option string flags and converts each result
// with option.
func translate(words []string, flags string, option func(byte, string) ([]ParsedFlag, error)) ([]ParsedFlag, error) {
	var table []Flag
	for i := 0; i < len(flags); i++ {
		f := Flag{Short: flags[i]}
		if i+1 < len(flags) && flags[i+1] == ':' {
			f.Arg = RequiredArg
			i++
		}
		table = append(table, f)
	}
	given, rest, err := Getopt(words, table, true)
	if err != nil {
		return nil, err
	}
	if len(rest) > 0 {
		return nil, scriptError("", "Invalid argument: "+rest[0])
	}
	var out []ParsedFlag
	for _, g := range given {
		more, err := option(g.Flag.Short, g.Value)
		if err != nil {
			return nil, err
		}
		out = append(out, more...)
	}
	return out, nil
}

// sbatchOption returns the named sbatch option with the given value, as a one-element list.
func sbatchOption(name, value string) []ParsedFlag {
	o := lookupOption(name, Sbatch)
	return []ParsedFlag{{Flag: &o.Flag, Value: value, HasValue: value != ""}}
}

// getopt(3) option strings of qsub and bsub. A colon marks an option that takes a value.
const (
	pbsFlags  = "a:A:c:C:d:e:hIj:J:k:l:m:M:N:o:p:q:r:S:t:u:v:VW:w:z"
	bsubFlags = "c:e:J:m:M:n:o:q:W:x"
)

// pbsEquivalents maps qsub options to the sbatch options with the same meaning. It is an array
// because a package-level map would be built at every command startup.
var pbsEquivalents = [256]string{
	'a': "begin", 'A': "account", 'e': "error", 'o': "output", 'w': "chdir", 'd': "chdir", 'J': "array", 't': "array",
	'M': "mail-user", 'N': "job-name", 'p': "nice", 'q': "partition", 'v': "export",
}

// pbsOption translates one qsub option. As in Slurm, options without an equivalent are ignored.
func pbsOption(letter byte, value string) ([]ParsedFlag, error) {
	if name := pbsEquivalents[letter]; name != "" {
		return sbatchOption(name, value), nil
	}
	switch letter {
	case 'h':
		return sbatchOption("hold", ""), nil
	case 'l':
		return pbsResources(value)
	case 'm':
		return sbatchOption("mail-type", pbsMail(value)), nil
	case 'W':
		if dep, ok := slurm.CutPrefixFold(value, "depend="); ok {
			return sbatchOption("dependency", dep), nil
		}
	}
	return nil, nil
}

// pbsMail translates the argument of qsub -m into a --mail-type list.
func pbsMail(letters string) string {
	var words []string
	for _, c := range letters {
		switch c {
		case 'a':
			words = append(words, "FAIL")
		case 'b':
			words = append(words, "BEGIN")
		case 'e':
			words = append(words, "END")
		}
	}
	if words == nil {
		return "NONE"
	}
	return strings.Join(words, ",")
}

// pbsResourceOption returns the sbatch option for a qsub -l resource name, or "" if there is none.
func pbsResourceOption(name string) string {
	switch name {
	case "walltime", "cput", "pcput":
		return "time"
	case "mem", "nice":
		return name
	case "file":
		return "tmp"
	case "proc":
		return "constraint"
	case "ncpus":
		return "mincpus"
	case "mpiprocs":
		return "ntasks-per-node"
	case "select":
		return "nodes"
	}
	return ""
}

// pbsResources translates a qsub -l list, such as walltime=1:00,nodes=2:ppn=4 or select=2:ncpus=8.
func pbsResources(list string) ([]ParsedFlag, error) {
	var out []ParsedFlag
	for part := range strings.SplitSeq(list, ",") {
		if spec, ok := strings.CutPrefix(part, "nodes="); ok {
			out = append(out, pbsNodes(spec)...)
			continue
		}
		for i, item := range strings.Split(part, ":") {
			if strings.HasPrefix(part, "walltime=") || strings.HasPrefix(part, "cput=") || strings.HasPrefix(part, "pcput=") {
				if i > 0 {
					break // these colons belong to a time value
				}
				item = part
			}
			key, value, ok := strings.Cut(item, "=")
			switch name := pbsResourceOption(key); {
			case !ok:
			case key == "ppn":
				out = append(out, sbatchOption("ntasks-per-node", value)...)
			case key == "accelerator" && strings.EqualFold(value, "true"):
				out = append(out, sbatchOption("gpus-per-node", "1")...)
			case key == "naccelerators":
				out = append(out, sbatchOption("gpus-per-node", value)...)
			case name != "":
				out = append(out, sbatchOption(name, value)...)
			}
		}
	}
	return out, nil
}

// pbsNodes translates the value of nodes=, such as 2:ppn=4:gpus=1 or n1:ppn=2+n2:ppn=2. Like Slurm,
// it treats + and : alike, adds up the node counts and the ppn values, and takes any other word
// for a node name.
func pbsNodes(spec string) []ParsedFlag {
	var out []ParsedFlag
	var names []string
	var nodes, tasksPerNode int64
	for _, item := range strings.FieldsFunc(spec, func(r rune) bool { return r == '+' || r == ':' }) {
		key, value, hasValue := strings.Cut(item, "=")
		count, isCount := slurm.ParseDigits(item)
		perNode, isNumber := slurm.ParseDigits(value)
		switch {
		case isCount:
			nodes += count
		case !hasValue:
			names = append(names, item)
		case key == "ppn" && isNumber:
			tasksPerNode += perNode
		case key == "ppn":
			out = append(out, sbatchOption("ntasks", value)...) // reports the invalid number
		case key == "gpus":
			out = append(out, sbatchOption("gpus-per-node", value)...)
		case pbsResourceOption(key) != "":
			out = append(out, sbatchOption(pbsResourceOption(key), value)...)
		}
	}
	if nodes > 0 {
		out = append(out, sbatchOption("nodes", fmt.Sprint(nodes))...)
	}
	if tasksPerNode > 0 {
		out = append(out, sbatchOption("ntasks", fmt.Sprint(tasksPerNode*max(nodes, 1)))...)
	}
	if len(names) > 0 {
		out = append(out, sbatchOption("nodelist", strings.Join(names, ","))...)
	}
	return out
}

// bsubEquivalents maps bsub options to the sbatch options with the same meaning.
var bsubEquivalents = [256]string{'c': "chdir", 'e': "error", 'J': "job-name", 'o': "output", 'q': "partition", 'W': "time"}

// bsubOption translates one bsub option.
func bsubOption(letter byte, value string) ([]ParsedFlag, error) {
	if name := bsubEquivalents[letter]; name != "" {
		return sbatchOption(name, value), nil
	}
	switch letter {
	case 'm':
		return sbatchOption("nodelist", strings.ReplaceAll(value, " ", ",")), nil
	case 'M':
		if slurm.AllDigits(value) {
			value += "K" // LSF's default unit
		}
		return sbatchOption("mem-per-cpu", value), nil
	case 'n':
		if _, max, ok := strings.Cut(value, ","); ok {
			value = max
		}
		if value == "" {
			return nil, scriptError("", fmt.Sprintf("#BSUB -n format not correct given: '%s'", value))
		}
		return sbatchOption("ntasks", value), nil
	case 'x':
		return sbatchOption("exclusive", ""), nil
	}
	return nil, nil
}
