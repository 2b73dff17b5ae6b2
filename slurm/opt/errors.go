package opt

import "fmt"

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
	return &Error{Text: "Invalid --" + option + " specification", Code: 255}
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
