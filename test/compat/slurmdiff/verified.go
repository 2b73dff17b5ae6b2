package slurmdiff

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Name identifies an option, variable or field of a Slurm command. It corresponds to one row of the
// compatibility page.
type Name struct {
	Command string // sbatch, squeue, etc.
	Kind    string // option, variable, output, letter, field, jobfield, etc.
	Name    string // without leading dashes or %
}

// Verified returns the options, variables and fields whose value or effect the generated suites
// compare with Slurm's. dir is the directory of this package.
//
// A name counts only if it makes a visible difference in one of Slurm's recorded outputs, at a
// location that no known difference covers. It is not enough that Slurm and Muster both accept it.
func Verified(dir string) ([]Name, error) {
	var out []Name
	known := NewClassifier()
	for file, collect := range map[string]func(*Recording, *Classifier) []Name{
		"slurm26.json.gz":    verifiedBySubmissions,
		"listings26.json.gz": verifiedByListings,
		"changes26.json.gz":  verifiedByUpdates,
	} {
		recording, err := ReadRecording(filepath.Join(dir, "testdata", file))
		if err != nil {
			return nil, err
		}
		out = append(out, collect(recording, known)...)
	}
	for _, s := range probeSuites() {
		out = append(out, s.verifies...)
	}
	return out, nil
}

// excuses reports whether a known difference could hide a wrong value at a location of a case's
// answer, given Slurm's value.
func (c *Classifier) excuses(cs *Case, where, want string) bool {
	return slices.ContainsFunc(c.entries, func(k knownDifference) bool {
		comparesContent := k.anyOrder || k.extraLines != "" || k.missingLines != ""
		k.got = ""
		return !comparesContent && k.matches(&Difference{Case: cs, Where: where, Want: want})
	})
}

// showsEffect reports whether values differs from usual at a location that is compared. prefix is
// "record:" or "env:".
func (c *Classifier) showsEffect(cs *Case, prefix string, values, usual map[string]string) bool {
	for key, value := range values {
		echoesCommandLine := key == "SubmitLine" || key == "Command"
		if value != usual[key] && !echoesCommandLine && !c.excuses(cs, prefix+key, value) {
			return true
		}
	}
	return false
}

// verifiedBySubmissions returns the options and input variables of sbatch that change the job on
// their own, and the output variables whose values are compared.
func verifiedBySubmissions(r *Recording, known *Classifier) []Name {
	found := make(map[Name]bool)
	for i := range r.Cases {
		cs := &r.Cases[i]
		if !cs.Runs && len(cs.Options) != 1 {
			continue
		}
		answer := r.Answer(i)
		for variable, value := range answer.Env {
			name := Name{"sbatch", "output", variable}
			found[name] = found[name] || value != "(set)" && !known.excuses(cs, "env:"+variable, value)
		}
		var name Name
		switch {
		case len(cs.Env) == 1 && len(cs.Args) == 0 && len(cs.Directives) == 1:
			variable, _, _ := strings.Cut(cs.Env[0], "=")
			name = Name{"sbatch", "variable", variable}
			delete(answer.Env, variable) // it is exported like any other variable
		case len(cs.Env) == 0 && len(cs.Args) == 1 && len(cs.Options) == 1:
			name = Name{"sbatch", "option", cs.Options[0]}
		default:
			continue
		}
		found[name] = found[name] || known.showsEffect(cs, "record:", answer.Record, r.Record) || known.showsEffect(cs, "env:", answer.Env, r.Env)
	}
	var out []Name
	for name, verified := range found {
		if verified {
			out = append(out, name)
		}
	}
	return out
}

// columnCases describe the listing cases that print one column. The patterns match the arguments
// and capture the column's name.
var columnCases = []struct {
	command, kind string
	args          *regexp.Regexp
	label         *regexp.Regexp // the text around the column's values
}{
	{"squeue", "letter", regexp.MustCompile(`^-h -S j -o %(\w)$`), regexp.MustCompile(`\A`)},
	{"squeue", "field", regexp.MustCompile(`^-S j -O ([\w-]+)$`), regexp.MustCompile(`\A.*`)},
	{"sinfo", "letter", regexp.MustCompile(`^-o %(\w)$`), regexp.MustCompile(`\A.*`)},
	{"sinfo", "field", regexp.MustCompile(`^-O ([\w-]+)$`), regexp.MustCompile(`\A.*`)},
	{"sacct", "field", regexp.MustCompile(`^-X -n -j \S+ -o jobname,(\w+)$`), regexp.MustCompile(`(?m)^ *\w+`)},
}

// placeholderValue matches a value that a field without an implementation could print too, or that
// normalization has masked.
var placeholderValue = regexp.MustCompile(`(?i)^(\(null\)|n/a|none|unknown|0|\*|<now>|<span>)$`)

// verifiedByListings returns the format letters and fields that have a real value in a listing.
func verifiedByListings(r *Recording, known *Classifier) []Name {
	var out []Name
	for i := range r.Cases {
		cs := &r.Cases[i]
		answer := r.Answer(i)
		for _, column := range columnCases {
			match := column.args.FindStringSubmatch(strings.Join(cs.Args, " "))
			if cs.Command != column.command || match == nil || answer.Stderr != "" {
				continue
			}
			values := strings.Fields(column.label.ReplaceAllString(answer.Stdout, ""))
			hasValue := len(slices.DeleteFunc(values, placeholderValue.MatchString)) > 0
			if hasValue && !known.excuses(cs, "stdout", answer.Stdout) {
				out = append(out, Name{cs.Command, column.kind, match[1]})
			}
		}
	}
	return out
}

// verifiedByUpdates returns the fields of scontrol update that change an object on their own.
func verifiedByUpdates(r *Recording, known *Classifier) []Name {
	var out []Name
	for family, kind := range map[string]string{"waiting": "jobfield", "node": "nodefield", "partition": "partitionfield", "reservation": "reservationfield"} {
		updates := r.filterFamilies([]string{family})
		var records []map[string]string
		for i := range updates.Cases {
			records = append(records, updates.Answer(i).Record)
		}
		usual := commonValues(records)
		for i := range updates.Cases {
			cs := &updates.Cases[i]
			updatesOneField := cs.Command == "scontrol" && len(cs.Args) == 3 && cs.Args[0] == "update"
			if updatesOneField && updates.Answers[i].Code == 0 && known.showsEffect(cs, "record:", records[i], usual) {
				field, _, _ := strings.Cut(cs.Args[2], "=")
				out = append(out, Name{"scontrol", kind, strings.TrimRight(field, "+-")})
			}
		}
	}
	return out
}
