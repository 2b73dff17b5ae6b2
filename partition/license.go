package partition

import (
	"fmt"
	"strconv"
	"strings"

	"muster/job"
)

// LicenseRequest is a parsed --licenses value (sbatch(1)).
type LicenseRequest struct {
	List []job.License
	Any  bool // the job needs only the first available entry of List
}

// LicenseError reports a license request that is malformed or can never be satisfied.
type LicenseError struct{ Text, Reason string }

// Error starts with Slurm's text for the same error.
func (e *LicenseError) Error() string {
	return fmt.Sprintf("Invalid license specification: %q: %s", e.Text, e.Reason)
}

// ParseLicenses parses name[:count] items separated either by commas (all are required) or by |
// (one is enough). A count defaults to 1 and must be positive. The empty string requests nothing.
// Errors are of type *LicenseError.
func ParseLicenses(text string) (LicenseRequest, error) {
	var out LicenseRequest
	if text == "" {
		return out, nil
	}
	out.Any = strings.Contains(text, "|")
	sep := ","
	if out.Any {
		sep = "|"
		if strings.ContainsAny(text, ",;") {
			return out, &LicenseError{text, "use either , or |, not both"}
		}
	}
	for part := range strings.SplitSeq(strings.ReplaceAll(text, ";", ","), sep) {
		if part == "" && len(out.List) > 0 { // as in "a,"
			continue
		}
		name, count, given := strings.Cut(part, ":")
		if !given {
			name, count, given = strings.Cut(part, "=")
		}
		n := uint64(1)
		if given {
			var err error
			if n, err = strconv.ParseUint(count, 10, 32); err != nil {
				return out, &LicenseError{text, fmt.Sprintf("invalid count %q", count)}
			}
		}
		if name == "" || strings.ContainsAny(name, " \t*") {
			return out, &LicenseError{text, "missing license name"}
		}
		if !out.add(name, n) {
			return out, &LicenseError{text, "the total count is too large"}
		}
	}
	return out, nil
}

func (l *LicenseRequest) add(name string, n uint64) bool {
	for i := range l.List {
		if !l.Any && l.List[i].Name == name {
			sum := uint64(l.List[i].Count) + n
			l.List[i].Count = uint32(sum)
			return sum < 1<<32
		}
	}
	l.List = append(l.List, job.License{Name: name, Count: uint32(n)})
	return true
}

// Validate returns a *LicenseError if the cluster can never satisfy the request. text is the
// request as written, and total returns the configured count of a license, or 0 if it is unknown.
func (l *LicenseRequest) Validate(text string, total func(name string) uint32) error {
	for _, x := range l.List {
		switch has := total(x.Name); {
		case has == 0:
			return &LicenseError{text, fmt.Sprintf("the cluster has no license %s", x.Name)}
		case x.Count > has:
			return &LicenseError{text, fmt.Sprintf("the cluster has %d of %s, but %d were requested", has, x.Name, x.Count)}
		}
	}
	return nil
}

// License is a cluster-wide countable resource, such as a software license.
type License struct {
	Name  string `wire:"1" toml:"name" doc:"License name. Required."`
	Total uint32 `wire:"2" toml:"total" type:"count" doc:"Number of licenses available. Required."`
}
