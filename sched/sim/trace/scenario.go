package trace

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"muster/internal/textfile"
	"muster/job"
)

// maxScenarioJobs is the maximum number of jobs in a scenario.
const maxScenarioJobs = 10_000_000

// ParseScenario parses a hand-written workload with one submission per line:
//
//	at=10m run=1h user=alice count=20 every=30s -- -N 2 -n 8 -t 2:00:00
//
// The fields before -- are:
//   - at: the submit time
//   - run: the actual run time (required)
//   - user: the job's owner
//   - count and every: the number of copies and the interval between them
//   - id: a name by which a later line's --dependency can refer to this line's jobs
//
// The words after -- are sbatch options, which are passed to options. Times are in seconds or have
// a unit: s, m, h or d. Words may be quoted, and # starts a comment. Errors name the line.
func ParseScenario(data []byte, options func(words []string, resolve NameResolver) (*Submission, error)) (*Workload, error) {
	w := &Workload{}
	s := scenarioParser{w: w, options: options, names: map[string][]int{}}
	err := eachLine(data, func(n int, line []byte) error {
		words, err := splitWords(string(plainLine(line)))
		if err == nil && len(words) > 0 {
			err = s.parseLine(words)
		}
		if err != nil {
			return fmt.Errorf("line %d: %w%s", n, err, textfile.Note(string(line)))
		}
		return nil
	})
	return w, err
}

// Submission is the parsed form of the sbatch options on one scenario line.
type Submission struct {
	Request *job.Request
	Array   *Array // nil if not an array
	Deps    []job.Dependency
	AnyDep  bool
}

// NameResolver returns the IDs of the jobs on the earlier line with the given id=, or an error if
// there is none.
type NameResolver func(name string) ([]int64, error)

// scenarioParser holds the state of ParseScenario.
type scenarioParser struct {
	w       *Workload
	options func(words []string, resolve NameResolver) (*Submission, error)
	names   map[string][]int // id= name to indexes in w.Jobs
}

// resolver returns the NameResolver for a line submitted at time from. It rejects jobs that are
// submitted later.
func (s *scenarioParser) resolver(from int64) NameResolver {
	return func(name string) ([]int64, error) {
		indexes, ok := s.names[name]
		if !ok {
			return nil, fmt.Errorf("no earlier line has id=%s", name)
		}
		ids := make([]int64, len(indexes))
		for i, at := range indexes {
			j := &s.w.Jobs[at]
			if j.Submit > from {
				return nil, fmt.Errorf("a job with id=%s is submitted %d s after this one", name, j.Submit-from)
			}
			ids[i] = j.ID
		}
		return ids, nil
	}
}

// parseLine adds the jobs of one line.
func (s *scenarioParser) parseLine(words []string) error {
	w := s.w
	j := Job{User: "user", Limit: -1, Run: -1, Procs: 1, Held: 1}
	count := int64(1)
	every := int64(0)
	var sbatchArgs []string
	var id string
	for i, word := range words {
		if word == "--" {
			sbatchArgs = words[i+1:]
			break
		}
		name, value, ok := strings.Cut(word, "=")
		if !ok {
			return fmt.Errorf("%q, want name=value, or -- before sbatch options", word)
		}
		var err error
		switch name {
		case "at":
			j.Submit, err = parseSeconds(value)
		case "run":
			j.Run, err = parseSeconds(value)
		case "every":
			every, err = parseSeconds(value)
		case "count":
			count, err = strconv.ParseInt(value, 10, 32)
		case "user":
			j.User = value
		case "id":
			id = value
			err = s.checkName(value)
		default:
			err = errors.New("want at, run, user, id, count or every")
		}
		if err != nil {
			return fmt.Errorf("%s: %w", word, err)
		}
	}
	if j.Run <= 0 {
		return errors.New("run= is missing; it sets the job's run time")
	}
	if count < 1 || int64(len(w.Jobs))+count > maxScenarioJobs {
		return fmt.Errorf("count=%d, want at least 1 and at most %d jobs in total", count, maxScenarioJobs)
	}
	sub, err := s.options(sbatchArgs, s.resolver(j.Submit))
	if err != nil {
		return err
	}
	r := sub.Request
	j.Array = sub.Array
	j.Deps = sub.Deps
	j.AnyDep = sub.AnyDep
	j.Request = r
	j.Account = r.Account
	j.QOS = r.QOS
	if r.Timing.Limit != 0 && r.Timing.Limit != job.Unlimited {
		j.Limit = int64(r.Timing.Limit) * 60
	}
	for range count {
		j.ID = int64(len(w.Jobs)) + 1
		if id != "" {
			s.names[id] = append(s.names[id], len(w.Jobs))
		}
		w.Jobs = append(w.Jobs, j)
		j.Submit += every
	}
	return nil
}

// checkName verifies that name can be used as a line's id. It must be unique, must not look like a
// job ID, and must not contain dependency syntax.
func (s *scenarioParser) checkName(name string) error {
	if _, ok := s.names[name]; ok {
		return errors.New("another line has that name")
	}
	looksLikeID := name == "" || name[0] >= '0' && name[0] <= '9'
	if looksLikeID || strings.ContainsAny(name, ":,?_+([") || strings.EqualFold(name, "singleton") {
		return errors.New("want a name that does not start with a digit, is not singleton and contains none of : , ? _ + ( [")
	}
	return nil
}

// parseSeconds parses a duration with an optional unit of s, m, h or d.
func parseSeconds(text string) (int64, error) {
	unit := int64(1)
	number := text
	if n := len(text); n > 0 {
		if u, ok := map[byte]int64{'s': 1, 'm': 60, 'h': 3600, 'd': 86400}[text[n-1]]; ok {
			number = text[:n-1]
			unit = u
		}
	}
	n, err := strconv.ParseInt(number, 10, 32)
	if err != nil || n < 0 {
		return 0, errors.New("want seconds, or a whole number with s, m, h or d")
	}
	return n * unit, nil
}

// splitWords splits a line at whitespace, honoring single and double quotes and # comments.
func splitWords(line string) ([]string, error) {
	var words []string
	var word strings.Builder
	quote := rune(0)
	inWord := false
	for _, c := range line {
		switch {
		case quote != 0 && c == quote:
			quote = 0
		case quote != 0:
			word.WriteRune(c)
		case c == '"' || c == '\'':
			quote = c
			inWord = true
		case c == '#' && !inWord:
			return words, nil
		case c == ' ' || c == '\t':
			if inWord {
				words = append(words, word.String())
				word.Reset()
			}
			inWord = false
		default:
			inWord = true
			word.WriteRune(c)
		}
	}
	if quote != 0 {
		return nil, errors.New("unterminated quote")
	}
	if inWord {
		words = append(words, word.String())
	}
	return words, nil
}
