package opt

import (
	"bytes"
	"fmt"
	"strings"

	"muster/internal/english"
	"muster/internal/textfile"
	"muster/slurm"
)

// maxForeignScanLines is the number of non-comment lines after which the search for #PBS and #BSUB
// directives stops.
const maxForeignScanLines = 100

// foreignDirectives translates a script's #PBS and #BSUB lines into sbatch options (sbatch(1),
// --ignore-pbs). As in Slurm, they override #SBATCH lines, and #BSUB overrides #PBS.
func (r *directiveReader) foreignDirectives(script []byte) ([]ParsedFlag, error) {
	var pbs, bsub []ParsedFlag
	number, commands, isHeader := 0, 0, true
	for line := range bytes.Lines(script) {
		number++
		unindented := bytes.TrimLeftFunc(line, textfile.IsBlank)
		isHeader = isHeader && (len(unindented) == 0 || unindented[0] == '#')
		if line[0] != '#' {
			if commands++; commands > maxForeignScanLines {
				break
			}
		}
		var err error
		switch keyword, rest := cutForeignKeyword(unindented); {
		case keyword == "", line[0] != '#' && !(isHeader && startsDirective(rest)):
		case keyword == "#PBS":
			pbs, err = r.translate(pbs, number, keyword, rest, pbsFlags, pbsOption)
		case keyword == "#BSUB":
			bsub, err = r.translate(bsub, number, keyword, rest, bsubFlags, bsubOption)
		case isHeader && startsDirective(rest):
			r.warn("line %d is ignored, because it starts with %s instead of %s", number, keyword, strings.ToUpper(keyword))
		}
		if err != nil {
			return nil, onLine(err, number)
		}
	}
	return append(pbs, bsub...), nil
}

// cutForeignKeyword cuts #PBS or #BSUB, in any case, from a line. keyword is "" if it starts with neither.
func cutForeignKeyword(line []byte) (keyword, rest string) {
	for _, k := range []string{"#PBS", "#BSUB"} {
		if len(line) >= len(k) && bytes.EqualFold(line[:len(k)], []byte(k)) {
			return string(line[:len(k)]), strings.TrimRight(string(line[len(k):]), "\r\n")
		}
	}
	return "", ""
}

// translation is what an option of another system means to sbatch.
type translation struct {
	options []ParsedFlag
	ignored []string // its parts that have no equivalent
}

func (t *translation) add(name, value string) {
	t.options = append(t.options, ParsedFlag{Flag: &lookupOption(name, Sbatch).Flag, Value: value, HasValue: value != ""})
}

// translate parses the text of a directive according to the getopt(3) option string flags, converts each result
// with option, and appends it to out.
func (r *directiveReader) translate(out []ParsedFlag, line int, keyword, text, flags string, option func(*translation, byte, string) error) ([]ParsedFlag, error) {
	var table []Flag
	for i := 0; i < len(flags); i++ {
		f := Flag{Short: flags[i]}
		if i+1 < len(flags) && flags[i+1] == ':' {
			f.Arg = RequiredArg
			i++
		}
		table = append(table, f)
	}
	words, err := splitDirective(text, keyword)
	if err != nil {
		return nil, err
	}
	given, rest, err := Getopt(words, table, true)
	if err != nil {
		return nil, err
	}
	if len(rest) > 0 {
		return nil, scriptError(fmt.Sprintf("%q%s is not an option; remove the spaces from a value", english.Clip(rest[0], 80), remarkOn(rest[0])), "Invalid argument: "+rest[0])
	}
	var t translation
	for _, g := range given {
		if err := option(&t, g.Flag.Short, g.Value); err != nil {
			return nil, err
		}
	}
	for _, part := range t.ignored {
		r.warn("%s %s on line %d is ignored, because sbatch has no equivalent", keyword, english.Clip(part, 80), line)
	}
	for _, g := range t.options {
		g.Line = line
		out = append(out, g)
	}
	return out, nil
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

// pbsOption translates one qsub option.
func pbsOption(t *translation, letter byte, value string) error {
	dependency, isDependency := slurm.CutPrefixFold(value, "depend=")
	switch name := pbsEquivalents[letter]; {
	case name != "":
		t.add(name, value)
	case letter == 'h':
		t.add("hold", "")
	case letter == 'l':
		return pbsResources(t, textfile.Plain(value))
	case letter == 'm':
		t.add("mail-type", pbsMail(value))
	case letter == 'W' && isDependency:
		t.add("dependency", dependency)
	case letter == 'V', letter == 'j' && value == "oe": // sbatch does that by default
	default:
		t.ignored = append(t.ignored, strings.TrimSpace(fmt.Sprintf("-%c %s", letter, value)))
	}
	return nil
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
	switch name = strings.ToLower(name); name {
	case "walltime", "cput", "pcput":
		return "time"
	case "mem", "nice":
		return name
	case "gpus", "ngpus", "naccelerators":
		return "gpus-per-node"
	case "file":
		return "tmp"
	case "proc":
		return "constraint"
	case "ncpus":
		return "mincpus"
	case "mpiprocs", "ppn":
		return "ntasks-per-node"
	case "select":
		return "nodes"
	}
	return ""
}

// pbsResources translates a qsub -l list, such as walltime=1:00,nodes=2:ppn=4 or select=2:ncpus=8.
func pbsResources(t *translation, list string) error {
	for part := range strings.SplitSeq(list, ",") {
		key, value, hasValue := strings.Cut(part, "=")
		switch {
		case part == "":
		case !hasValue:
			return scriptError(fmt.Sprintf("%q is not NAME=VALUE; a comma separates resources, so write a fraction with a point", english.Clip(part, 80)), "Invalid argument: "+list)
		case strings.EqualFold(key, "nodes"):
			pbsNodes(t, value)
		case pbsResourceOption(key) == "time": // its colons belong to the value
			t.add("time", value)
		default:
			for item := range strings.SplitSeq(part, ":") {
				pbsResource(t, item)
			}
		}
	}
	return nil
}

// pbsResource translates one NAME=VALUE.
func pbsResource(t *translation, item string) {
	key, value, hasValue := strings.Cut(item, "=")
	switch name := pbsResourceOption(key); {
	case strings.EqualFold(item, "accelerator=true"):
		t.add("gpus-per-node", "1")
	case name != "" && hasValue:
		t.add(name, value)
	default:
		t.ignored = append(t.ignored, "-l "+item)
	}
}

// pbsNodes translates the value of nodes=, such as 2:ppn=4:gpus=1 or n1:ppn=2+n2:ppn=2. Like Slurm,
// it treats + and : alike, adds up the node counts and the ppn values, and takes any other word
// for a node name.
func pbsNodes(t *translation, spec string) {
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
		case !strings.EqualFold(key, "ppn"):
			pbsResource(t, item)
		case isNumber:
			tasksPerNode += perNode
		default:
			t.add("ntasks", value) // reports the invalid number
		}
	}
	if nodes > 0 {
		t.add("nodes", fmt.Sprint(nodes))
	}
	if tasksPerNode > 0 {
		t.add("ntasks", fmt.Sprint(tasksPerNode*max(nodes, 1)))
	}
	if len(names) > 0 {
		t.add("nodelist", strings.Join(names, ","))
	}
}

// bsubEquivalents maps bsub options to the sbatch options with the same meaning.
var bsubEquivalents = [256]string{'c': "chdir", 'e': "error", 'J': "job-name", 'o': "output", 'q': "partition", 'W': "time"}

// bsubOption translates one bsub option.
func bsubOption(t *translation, letter byte, value string) error {
	switch letter {
	case 'm':
		t.add("nodelist", strings.ReplaceAll(value, " ", ","))
	case 'M':
		if slurm.AllDigits(value) {
			value += "K" // LSF's default unit
		}
		t.add("mem-per-cpu", value)
	case 'n':
		if _, max, ok := strings.Cut(value, ","); ok {
			value = max
		}
		if value == "" {
			return scriptError("", fmt.Sprintf("#BSUB -n format not correct given: '%s'", value))
		}
		t.add("ntasks", value)
	case 'x':
		t.add("exclusive", "")
	default:
		t.add(bsubEquivalents[letter], value)
	}
	return nil
}
