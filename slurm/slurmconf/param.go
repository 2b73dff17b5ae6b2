package slurmconf

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Infinite is the number that INFINITE and UNLIMITED stand for.
const Infinite = math.MaxUint64

// Param is a parameter with its value and origin. The zero Param is a parameter that is not set
// and has no default.
type Param struct {
	File  string
	Line  int    // first line of the assignment, from 1; 0 if the value is Slurm's default
	Name  string // as written
	Value string // without quotes and escapes
}

// Is reports whether the parameter has the given name. As in Slurm, case is ignored.
func (p Param) Is(name string) bool { return strings.EqualFold(p.Name, name) }

// IsSet reports whether the value comes from a file rather than from Slurm's defaults.
func (p Param) IsSet() bool { return p.Line > 0 }

// WithValue returns a copy of p with another value, such as an item of its list.
func (p Param) WithValue(value string) Param {
	p.Value = value
	return p
}

func (p Param) withName(name string) Param {
	p.Name = name
	return p
}

// Bool reports whether the value is YES, UP, TRUE or 1.
func (p Param) Bool() bool {
	switch strings.ToLower(p.Value) {
	case "yes", "up", "true", "1":
		return true
	}
	return false
}

func (p Param) isBoolean() bool {
	return p.Bool() || slices.Contains([]string{"no", "down", "false", "0"}, strings.ToLower(p.Value))
}

// Uint parses the value as Slurm parses numbers: a leading 0 means octal, 0x means hexadecimal,
// the suffix K multiplies by 1024, and INFINITE and UNLIMITED yield Infinite. It reports whether
// the value is a number.
func (p Param) Uint() (uint64, bool) {
	text := strings.TrimPrefix(strings.ToLower(p.Value), "+")
	if text == "infinite" || text == "unlimited" {
		return Infinite, true
	}
	digits, isKilo := strings.CutSuffix(text, "k")
	n, err := strconv.ParseUint(digits, 0, 54)
	if err != nil {
		return 0, false
	}
	if isKilo {
		n *= 1024
	}
	return n, true
}

// List returns the non-empty items of a comma-separated value.
func (p Param) List() []string {
	return strings.FieldsFunc(p.Value, func(r rune) bool { return r == ',' })
}

// errorf returns an error that names the parameter and its position.
func (p Param) errorf(format string, args ...any) error {
	return fmt.Errorf("%s:%d: %s=%s: %w", p.File, p.Line, p.Name, p.Value, fmt.Errorf(format, args...))
}

// Line holds the parameters of a line, including its continuation lines. A Line read from a file
// is never empty.
type Line []Param

// Get returns the last parameter with the given name, or the zero Param.
func (l Line) Get(name string) Param {
	for i := len(l) - 1; i >= 0; i-- {
		if l[i].Is(name) {
			return l[i]
		}
	}
	return Param{}
}

// Warning describes input that does not take effect as written.
type Warning struct {
	Param  Param
	Reason string

	// Invalid is set if slurmctld refuses to start with this input. Otherwise slurmctld ignores
	// or corrects it, and the Config holds the result.
	Invalid bool
}
