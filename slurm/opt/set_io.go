package opt

import (
	"cmp"
	"math"
	"path/filepath"
	"strconv"
	"strings"

	"muster/job"
	"muster/slurm"
)

func setChdir(o *Options, v string) error {
	if !filepath.IsAbs(v) {
		v = o.in.Dir + "/" + v // not cleaned, to match Slurm
	}
	o.Job.Batch.WorkDir = v
	return nil
}

func setStdin(o *Options, v string) error { return setFile(&o.Job.Batch.Stdin, v) }

func setStdout(o *Options, v string) error { return setFile(&o.Job.Batch.Stdout, v) }

func setStderr(o *Options, v string) error { return setFile(&o.Job.Batch.Stderr, v) }

// maxPathLength is PATH_MAX, which includes the final NUL.
const maxPathLength = 4096

// setFile stores an I/O file name. As in Slurm, "none" means /dev/null.
func setFile(field *string, v string) error {
	if len(v) >= maxPathLength {
		return &Error{Text: "A file name is longer than 4095 bytes", Code: 1}
	}
	if strings.EqualFold(v, "none") {
		v = "/dev/null"
	}
	*field = v
	return nil
}

// setOpenMode parses --open-mode. As in Slurm, only the first letter counts.
func setOpenMode(o *Options, v string) error {
	switch low := strings.ToLower(v); {
	case strings.HasPrefix(low, "a"):
		o.Job.Batch.Append = job.Yes
	case strings.HasPrefix(low, "t"):
		o.Job.Batch.Append = job.No
	default:
		return invalidValue("open-mode")
	}
	return nil
}

func setExport(o *Options, v string) error {
	if len(v) > maxValueLength {
		return errValueTooLong()
	}
	if export, _ := slurm.ParseExport(v); export.Unnamed {
		o.warnIgnored("export==VALUE", "the variable has no name")
	}
	o.Job.Batch.Export = v
	return nil
}

// setVerbose counts -v. An input variable gives the count, which the command line replaces.
func setVerbose(o *Options, v string) error {
	if o.set["verbose"] != o.from {
		o.Client.Verbose = 0
	}
	n, ok := slurm.ParseDigits(v)
	isEmptyVariable := v == "" && o.from == FromEnvironment
	if !ok && !isEmptyVariable {
		n = 1
	}
	o.Client.Verbose += int(n)
	return nil
}

// setPropagate stores --propagate. checkPropagate validates the last value.
func setPropagate(o *Options, v string) error {
	o.Client.Propagate = cmp.Or(v, "ALL")
	return nil
}

func checkWaitAll(_ *Options, v string) error {
	n, err := parseNumber("wait-all-nodes", v, 0, math.MaxInt32)
	if err != nil {
		return err
	}
	if n > 1 {
		return invalidValue("wait-all-nodes")
	}
	return nil
}

func setWrap(o *Options, v string) error {
	o.Client.Wrap = v
	o.Client.Wrapped = true
	return nil
}

// IsPerTaskPattern reports whether a file name pattern expands to a different file for each task
// or node. Such files are opened by the nodes rather than by srun.
func IsPerTaskPattern(pattern string) bool { return UsesPatternLetter(pattern, "tnN") }

// UsesPatternLetter reports whether a file name pattern has a % sequence with one of the letters.
func UsesPatternLetter(pattern, letters string) bool {
	if strings.IndexByte(pattern, '\\') >= 0 {
		return false
	}
	for i := 0; i+1 < len(pattern); i++ {
		if pattern[i] != '%' {
			continue
		}
		i++
		for i < len(pattern) && pattern[i] >= '0' && pattern[i] <= '9' {
			i++
		}
		if i < len(pattern) && strings.IndexByte(letters, pattern[i]) >= 0 {
			return true
		}
	}
	return false
}

// ParseTaskNumber parses the value of --input, --output or --error as a task number. It returns
// false for any other value.
func ParseTaskNumber(value string) (uint32, bool) {
	n, err := strconv.ParseUint(value, 10, 31)
	return uint32(n), err == nil && value[0] != '+'
}

// IsAllTasks reports whether a value of -i, -o or -e connects all tasks to srun's own stream.
func IsAllTasks(value string) bool {
	return value == "" || value == "-" || strings.EqualFold(value, "all")
}

// IsFilePattern reports whether a value of srun's -i, -o or -e names files instead of tasks.
func IsFilePattern(value string) bool {
	_, isTask := ParseTaskNumber(value)
	return !isTask && !IsAllTasks(value)
}
