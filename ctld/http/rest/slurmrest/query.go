package slurmrest

import (
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api"
	"muster/job"
	"muster/slurm"
)

// queryParser converts query parameters. Its methods return the zero value for a parameter that is absent
// or invalid, and err holds the first error.
type queryParser struct {
	values url.Values
	err    error
}

func (p *queryParser) reject(name, format string, args ...any) {
	if p.err == nil {
		p.err = errorf(api.CodeInvalidQuery, name, "query parameter "+name+": "+format, args...)
	}
}

// list returns the elements of a parameter that may be repeated or separated by commas, or nil.
func (p *queryParser) list(name string) []string {
	return slices.Collect(strings.FieldsFuncSeq(strings.Join(p.values[name], ","), func(r rune) bool { return r == ',' }))
}

// boolean returns a switch. Without a value it is on.
func (p *queryParser) boolean(name string) bool {
	switch value := p.values.Get(name); strings.ToLower(value) {
	case "":
		return p.values.Has(name)
	case "true", "t", "yes", "y", "on", "1":
		return true
	case "false", "f", "no", "n", "off", "0":
	default:
		p.reject(name, "%q is neither true nor false", value)
	}
	return false
}

// maxUnixTime is the end of the year 9999.
const maxUnixTime = 253402300799

// time returns a Unix time in seconds, or a time as sacct accepts it.
func (p *queryParser) time(name string) job.Time {
	value := p.values.Get(name)
	if value == "" {
		return 0
	}
	if seconds, err := strconv.ParseUint(value, 10, 64); err == nil {
		return job.NewTime(time.Unix(int64(min(seconds, maxUnixTime)), 0))
	}
	at, err := slurm.ParseTime(value, time.Now(), slurm.Past)
	if err != nil {
		p.reject(name, "%q is not a time; give seconds since 1970", value)
		return 0
	}
	return job.NewTime(at.Truncate(time.Second))
}

// jobIDPattern matches an element of a list of job IDs, which may have commas between square brackets.
var jobIDPattern = regexp.MustCompile(`(?:\[[^\]]*\]|[^,])+`)

// maxJobRefs bounds the jobs and array tasks that a parameter may name.
const maxJobRefs = 100_000

// jobs returns a list of job IDs.
func (p *queryParser) jobs(name string) []api.JobRef {
	var all []api.JobRef
	for _, id := range jobIDPattern.FindAllString(strings.Join(p.values[name], ","), -1) {
		refs, err := slurm.ParseJobRefs(id)
		if err != nil {
			p.reject(name, "%v", err)
			return nil
		}
		all = append(all, refs...)
		if len(all) > maxJobRefs {
			p.reject(name, "it names more than %d jobs; split the request", maxJobRefs)
			return nil
		}
	}
	return all
}

// checkShowFlags validates the parameter "flags". No flag has an effect, because responses always include
// hidden records and details, and there is no federation.
func (p *queryParser) checkShowFlags() {
	for _, flag := range p.list("flags") {
		switch strings.ToUpper(flag) {
		case "ALL", "DETAIL", "MIXED", "LOCAL", "SIBLING", "FEDERATION", "FUTURE":
		default:
			p.reject("flags", "unknown flag %q", flag)
		}
	}
}

// rejectFilter refuses a filter that is not supported, because ignoring it would return wrong records.
func (p *queryParser) rejectFilter(name string) {
	p.reject(name, "this filter is not supported; omit it")
}

// warnUnsupported warns about switches that ask for additional data that is not available.
func (c *call) warnUnsupported(p *queryParser, names ...string) {
	for _, name := range names {
		if p.boolean(name) {
			c.warnf(name, "Ignoring unsupported query parameter %q", name)
		}
	}
}

// jobsInPath returns the job ID in the path of a request.
func (c *call) jobsInPath() ([]api.JobRef, error) {
	text := c.request.PathValue("job_id")
	refs, err := slurm.ParseJobRefs(text)
	if err != nil || len(refs) == 0 {
		return nil, errorf(api.CodeInvalidQuery, "job_id", "%q is not a job ID", text)
	}
	return refs, nil
}
