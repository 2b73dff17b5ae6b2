package opt

import (
	"errors"
	"fmt"
)

// HelpError is returned for a value that requests help, such as --hint=help. The command prints
// Text instead of submitting a job and, like Slurm, exits with 1.
type HelpError struct {
	Text     string
	ListGRES bool // also list the cluster's GRES types, and exit successfully
}

// Error returns the help text.
func (e *HelpError) Error() string { return e.Text }

// Error is an invalid option value or combination, with everything needed to report it as Slurm
// does.
type Error struct {
	Preamble string // line printed verbatim before the error messages
	Hint     string // advice printed after the error messages
	Details  string // error messages printed before Text, one per line
	Text     string // Slurm's error text
	// Reason that srun --test-only reports, if Slurm's controller would make this check.
	TestOnlyReason string
	Fatal          bool // print "fatal:" instead of "error:"
	Code           int  // exit code: 1 where Slurm's number parser exits, otherwise 255

	hidesValue bool // Text names neither the value nor what is wrong with it
}

// Error returns Slurm's text, preceded by the details if there are any.
func (e *Error) Error() string {
	if e.Details != "" {
		return e.Details + "; " + e.Text
	}
	return e.Text
}

// invalidValue returns Slurm's generic error for an invalid value of the named option.
func invalidValue(option string) error {
	return &Error{Text: "Invalid --" + option + " specification", Code: 255, hidesValue: true}
}

// invalidBecause is like invalidValue for a value whose parser has said what is wrong with it.
func invalidBecause(option string, cause error) error {
	return &Error{Text: "Invalid --" + option + " specification", Hint: cause.Error(), Code: 255}
}

// fatalf returns an Error that is printed as "fatal:" and has exit code 1.
func fatalf(format string, args ...any) error {
	return &Error{Text: fmt.Sprintf(format, args...), Fatal: true, Code: 1}
}

// submitError returns an error worded as if the controller had rejected the job for the given
// reason.
func (o *Options) submitError(reason string) error {
	prefix := "Unable to allocate resources"
	switch o.in.Program {
	case Sbatch:
		prefix = "Batch job submission failed"
	case Salloc:
		prefix = "Job submit/allocate failed"
	}
	return &Error{Text: prefix + ": " + reason, TestOnlyReason: reason, Code: 1}
}

// hintField returns the Hint of an error of this package, or nil for another error.
func hintField(err error) *string {
	if e, ok := errors.AsType[*Error](err); ok {
		return &e.Hint
	}
	if e, ok := errors.AsType[*UsageError](err); ok {
		return &e.Hint
	}
	if e, ok := errors.AsType[*ScriptError](err); ok {
		return &e.Hint
	}
	return nil
}

// Hint returns the line that a command prints below Slurm's text of err, or "".
func Hint(err error) string {
	if hint := hintField(err); hint != nil {
		return *hint
	}
	return ""
}

// WithHint returns err with its hint in the text, for callers that show only that.
func WithHint(err error) error {
	if hint := Hint(err); hint != "" {
		return fmt.Errorf("%v: %s", err, hint) // not wrapped, so that a second call adds nothing
	}
	return err
}

// onLine adds a line of the script to the hint of err. line is 0 for an option from elsewhere.
func onLine(err error, line int) error {
	if line == 0 {
		return err
	}
	return withOrigin(err, fmt.Sprint("line ", line), fmt.Sprintf("the option is on line %d of the script", line))
}

// withOrigin puts the origin of a value before the hint of err, or makes sentence its hint if it has none.
func withOrigin(err error, origin, sentence string) error {
	switch hint := hintField(err); {
	case hint == nil:
	case *hint == "":
		*hint = sentence
	default:
		*hint = origin + ": " + *hint
	}
	return err
}
