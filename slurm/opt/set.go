package opt

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/slurm"

	"muster/job"
	"muster/slurm/field"
)

// maxValueLength is the maximum length of a free-text option value, in bytes.
const maxValueLength = 64 << 10

// setField stores the value of a declared field's option.
func setField(o *Options, f *field.Field, v string) error {
	switch at := f.Value.(type) {
	case field.Text:
		return stringSetter(func(o *Options) *string { return at(&o.Job) })(o, v)
	case field.Count:
		return uint16Setter(f.Option.Name, func(o *Options) *uint16 { return at(&o.Job) })(o, v)
	case field.Flag:
		*at(&o.Job) = true
	case field.Megabytes:
		mb, err := slurm.ParseMegabytes(v)
		if err != nil {
			return invalidBecause(f.Option.Name, err)
		}
		*at(&o.Job) = mb
	case field.Number, field.Signal, field.Formatted:
		return setParsedField(&o.Job, f, cmp.Or(v, f.Option.Bare))
	}
	return nil
}

// setParsedField refuses an empty value and a timeout of 0. They remove an option in an update, but are more likely
// a mistake here, such as an unset shell variable.
func setParsedField(req *job.Request, f *field.Field, v string) error {
	if len(v) > maxValueLength {
		return errValueTooLong()
	}
	if err := slurm.SetField(req, f, v); err != nil {
		return &Error{Text: err.Error(), Code: 1}
	}
	number, _ := f.Value.(field.Number)
	switch {
	case v == "":
		return &Error{Text: fmt.Sprintf(`invalid --%s "": give a value, or omit the option`, f.Option.Name), Code: 1}
	case number.IsDuration && !f.IsSet(req):
		return &Error{Text: fmt.Sprintf("invalid --%s %q: use at least 1s, or omit the option", f.Option.Name, v), Code: 1}
	}
	return nil
}

// stringSetter returns a setter that stores the value unchanged in the given field.
func stringSetter(at func(*Options) *string) func(*Options, string) error {
	return func(o *Options, v string) error {
		if len(v) > maxValueLength {
			return errValueTooLong()
		}
		*at(o) = v
		return nil
	}
}

func errValueTooLong() error {
	return &Error{Text: "An option value is longer than 65536 bytes", Code: 1}
}

// uint16Setter returns a setter for a count from 1 to 65533. name is the option's name for error
// messages.
func uint16Setter(name string, at func(*Options) *uint16) func(*Options, string) error {
	return func(o *Options, v string) error {
		n, err := parseNumber(name, v, 1, field.MaxCount)
		if err == nil {
			*at(o) = uint16(n)
		}
		return err
	}
}

// parseNumber parses a numeric option value in the range min to max. As in Slurm, an invalid value
// gives exit code 1, and an empty one means 0.
func parseNumber(option, value string, min, max int64) (int64, error) {
	digits := strings.TrimPrefix(strings.TrimLeft(value, slurm.Blanks), "+") // strtol(3) allows leading blanks and a plus sign
	if value == "" && min == 0 {
		return 0, nil
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	parsed := err == nil || errors.Is(err, strconv.ErrRange)
	ok := parsed && digits != "" && slurm.AllDigits(digits)
	switch {
	case ok && n > max:
		return 0, &Error{Text: fmt.Sprintf("Numeric argument (%d) too large for --%s.", n, option), Code: 1}
	case !ok || n < min:
		return 0, &Error{Text: fmt.Sprintf("Invalid numeric value \"%s\" for --%s.", value, option), Code: 1}
	}
	return n, nil
}

// validateNumber returns a setter that checks a numeric value and then discards it.
func validateNumber(option string, min, max int64) func(*Options, string) error {
	return func(_ *Options, v string) error {
		_, err := parseNumber(option, v, min, max)
		return err
	}
}

// Set changes req as the named option of sbatch would. It suits only options that are stored at once.
func Set(req *job.Request, name, value string) error {
	o := NewOptions(&Input{Program: Sbatch})
	o.Job = *req
	if err := o.Apply([]ParsedFlag{{Flag: &Flag{Name: name}, Value: value}}, FromCommandLine); err != nil {
		return err
	}
	*req = o.Job
	return nil
}

// ReplaceCPUsPerTask sets the CPUs of each task, also if --tres-per-task has given them. 0 unsets them.
func ReplaceCPUsPerTask(req *job.Request, cpus uint16) {
	req.Size.CPUsPerTask = cpus
	isCPUs := func(item string) bool { return strings.HasPrefix(strings.ToLower(item), "cpu") }
	req.GRES.TaskText = strings.Join(slices.DeleteFunc(strings.Split(req.GRES.TaskText, ","), isCPUs), ",")
}

// QualifyTRES adds the gres/ that scontrol update lets users omit from the items of a list.
func QualifyTRES(list string) []string {
	items := strings.Split(list, ",")
	for i, item := range items {
		kind := item[:strings.IndexAny(item+":", "/:=")]
		if !slices.Contains([]string{"", "0", "cpu", "gres", "license"}, kind) {
			items[i] = "gres/" + item
		}
	}
	return items
}
