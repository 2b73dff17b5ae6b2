// Package field declares the fields of a job's request, with their names in each of Slurm's interfaces.
//
// The option, the key of scontrol update, the REST and Lua fields, the range check, the column of squeue and the audit
// record are all derived from the declaration. Where an interface treats a field irregularly, the declaration omits
// that interface, whose package has an entry of its own.
package field

import (
	"strconv"

	"muster/job"
)

// Field is one value in job.Request, or another property of a job that scontrol update sets.
type Field struct {
	// Value is a Text, Flag, Count, Megabytes, Number, Signal, Formatted or Custom. It is nil if the request does not hold the value.
	Value interface{ in(*job.Request) any }
	Limit Limit  // of a Text
	Noun  string // names a Line or Path in errors

	Update string // the key in scontrol update and in audit records
	Abbrev int    // length of the shortest abbreviation of Update; 0 allows none
	Rules  Rules

	REST     string // the key in job_desc_msg
	Lua      string // the member of job_desc
	LuaFixed bool   // scripts can only read it
	Option   Option
	Column   Column
}

// The kinds of values. Each selects a member of the request, whose zero value means unset.
type (
	// Text is a string.
	Text func(*job.Request) *string
	// Flag is set by an option without a value.
	Flag func(*job.Request) *bool
	// Count is a number from 1 to MaxCount.
	Count func(*job.Request) *uint16
	// Megabytes is a size of up to MaxMegabytes.
	Megabytes func(*job.Request) *uint64
	// Custom returns a value for audit records. Only Update, Abbrev and Rules apply to it.
	Custom func(*job.Request) any
)

func (at Text) in(q *job.Request) any      { return *at(q) }
func (at Flag) in(q *job.Request) any      { return *at(q) }
func (at Count) in(q *job.Request) any     { return *at(q) }
func (at Megabytes) in(q *job.Request) any { return *at(q) }
func (at Custom) in(q *job.Request) any    { return at(q) }

// Number is a count or a duration from 0 to Max. It has either At or Optional.
type Number struct {
	At         func(*job.Request) *uint32  // 0 means unset
	Optional   func(*job.Request) **uint32 // nil means unset
	Max        uint32
	IsDuration bool // in seconds
}

// Get returns the number in q, and whether it is set.
func (n Number) Get(q *job.Request) (uint32, bool) {
	if n.At != nil {
		return *n.At(q), *n.At(q) != 0
	}
	if value := *n.Optional(q); value != nil {
		return *value, true
	}
	return 0, false
}

// Set stores a number in q. nil unsets it.
func (n Number) Set(q *job.Request, value *uint32) {
	switch {
	case n.At == nil:
		*n.Optional(q) = value
	case value == nil:
		*n.At(q) = 0
	default:
		*n.At(q) = *value
	}
}

// Format returns value in the syntax of the option, in which a duration without a unit would mean minutes.
func (n Number) Format(value int64) string {
	if n.IsDuration {
		return strconv.FormatInt(value, 10) + "s"
	}
	return strconv.FormatInt(value, 10)
}

func (n Number) in(q *job.Request) any {
	if value, isSet := n.Get(q); isSet {
		return n.Format(int64(value))
	}
	return ""
}

// Signal is [B:]SIGNAL or, if it is a warning, {[B:]SIGNAL|none}[@SECONDS].
type Signal struct {
	At        func(*job.Request) *job.Signal
	IsWarning bool
}

// in gives the signal by number, because the names are in package slurm, which imports this one.
func (s Signal) in(q *job.Request) any {
	signal := *s.At(q)
	if signal == (job.Signal{}) {
		return ""
	}
	text := strconv.Itoa(int(signal.Number))
	if signal.Shell {
		text = "B:" + text
	}
	if s.IsWarning {
		text += "@" + strconv.Itoa(int(signal.Before))
	}
	return text
}

// Formatted is a choice, a list or another value that has the same text in all interfaces. "" means unset.
type Formatted struct {
	Format func(*job.Request) string
	// Parse must replace lists and pointers instead of changing them, since requests share those. Its error says
	// what a valid text looks like.
	Parse func(q *job.Request, text string) error
}

func (f Formatted) in(q *job.Request) any { return f.Format(q) }

// In returns the field's value in q. f.Value must not be nil.
func (f *Field) In(q *job.Request) any { return f.Value.in(q) }

// IsSet reports whether the field has a value in q. f.Value must be neither nil nor Custom.
func (f *Field) IsSet(q *job.Request) bool {
	switch f.In(q) {
	case "", false, uint16(0), uint64(0):
		return false
	}
	return true
}

// The largest values.
const (
	MaxCount     = 1<<16 - 3 // Slurm reserves those beyond
	MaxMegabytes = 1 << 40   // 1 EiB, which keeps sums far from overflow
)

// Limit restricts a Text.
type Limit uint8

// Limits of texts.
const (
	Line Limit = iota // 1 KiB, without line breaks and NUL
	Path              // 4 KiB, without NUL
	Note              // 1 KiB
	Long              // limited only by the size of a request
)

// Rules says who may update a field, when and how. Without any, the job's owner and administrators may while it is pending.
type Rules uint8

// Rules of updates.
const (
	// Delegated also admits coordinators and operators. It must not be given to a field that can become part of a path,
	// as JobName does through %x and $SLURM_JOB_NAME: whoever chooses a job's files can act as its owner.
	Delegated Rules = 1 << iota
	Operator        // requires operator rights
	Running         // also while the job runs; job.Request.MayChangeWhileRunning has the last word
	Relative        // accepts += and -=
	Timestamp       // scontrol converts the value to Unix seconds
)

// Has reports whether r includes all of rules.
func (r Rules) Has(rules Rules) bool { return r&rules == rules }

// Option is an option of sbatch, salloc and srun. With only a Name, it refers to an irregular one in package opt.
type Option struct {
	Name         string
	Short        byte
	Arg, Help    string   // for --help
	Env          []string // sbatch's input variables; a later one takes precedence
	PerComponent bool     // not inherited by later components of a heterogeneous job
	Bare         string   // the value of the option without an argument; "" if it needs one
	BatchOnly    bool     // salloc and srun lack it
	Extension    bool     // Slurm lacks it
	Note         string   // how it differs from Slurm's
}

// Column is an output field of squeue.
type Column struct {
	Name, Header string
	Letter       byte   // for -o and -S
	Sorts        bool   // -S accepts the letter
	Unset        string // replaces (null) for an unset Text, or 0 for an unset Count
}

// ForUpdate returns the field with the given full name in scontrol update, or nil.
func ForUpdate(name string) *Field {
	for i := range All {
		if name != "" && All[i].Update == name {
			return &All[i]
		}
	}
	return nil
}
