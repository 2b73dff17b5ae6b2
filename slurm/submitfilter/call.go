package submitfilter

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"golang.org/x/time/rate"

	"muster/internal/english"
	"muster/job"
	"muster/slurm"
	"muster/state"
)

// Limits on the messages for the user in one call. A rejection must fit into an api.Error.
const (
	maxLineBytes = 2 << 10
	maxUserBytes = 7 << 10
)

// newLogLimit bounds the lines that a looping script can log, in one call or on its output.
func newLogLimit() *rate.Limiter { return rate.NewLimiter(1000, 1000) }

// call is the state of one call of the script.
type call struct {
	snap   *state.Snapshot
	owner  *job.Owner
	record *job.Job    // job_rec; nil for a submission
	desc   *Submission // the request before the script; nil while the script loads
	// read returns the value of a field before the script.
	read func(*field) any

	written   map[string]any // by the field's own name
	order     []*field       // the written fields, by the time of their last write
	variables []string       // the environment, once the script has used it
	verdict   Verdict
	userBytes int
	log       *slog.Logger
	logLimit  *rate.Limiter
}

func newCall(snap *state.Snapshot, owner *job.Owner, desc *Submission) *call {
	return &call{snap: snap, owner: owner, desc: desc, written: map[string]any{}, logLimit: newLogLimit()}
}

// answer handles a question of driver.lua. An error is raised in the script.
func (c *call) answer(operation, name string, a, b any) (any, error) {
	if c.snap == nil || c.desc == nil && slices.Contains([]string{"get", "set", "getenv", "setenv", "job_rec"}, operation) {
		return nil, errors.New("there is no job")
	}
	switch operation {
	case "get":
		return c.get(name), nil
	case "set":
		return nil, c.set(name, a, b)
	case "getenv":
		return c.getenv(name), nil
	case "setenv":
		return nil, c.setenv(name, a)
	case "job_rec":
		return jobField(c.record, name), nil
	case "keys":
		return c.column(name, keyField), nil
	case "column":
		field, _ := a.(string)
		return c.column(name, field), nil
	case "log":
		level, _ := a.(float64)
		c.logLine(level, name)
		return nil, nil
	case "user_msg":
		c.tellUser(name)
		return nil, nil
	case "time_str2mins":
		return timeToMinutes(name), nil
	case "get_qos_priority":
		if qos := c.snap.Registry().LookupQOS(name); qos != nil {
			return float64(qos.Priority), nil
		}
		return nil, nil
	case "from_json":
		return parseDocument(name, json.Unmarshal)
	case "from_yaml":
		return parseDocument(name, yaml.Unmarshal)
	case "to_json":
		text, err := json.Marshal(fromLua(a))
		return string(text), err
	case "to_yaml":
		text, err := yaml.Marshal(fromLua(a))
		return string(text), err
	}
	return nil, fmt.Errorf("unknown operation %.40q", operation)
}

// setReturnCode records the script's result. As in Slurm, anything but a number accepts the job.
func (c *call) setReturnCode(result any) {
	code, _ := result.(float64)
	c.verdict.Code = int(int32(code))
}

// logLine logs a message at one of Slurm's levels: -1 for errors, 0 for information and more for debugging.
func (c *call) logLine(level float64, message string) {
	severity := slog.LevelDebug
	switch {
	case level < 0:
		severity = slog.LevelError
	case level == 0:
		severity = slog.LevelInfo
	}
	if c.log.Enabled(context.Background(), severity) && c.logLimit.Allow() {
		c.log.Log(context.Background(), severity, "lua: "+sanitize(message))
	}
}

func (c *call) tellUser(message string) {
	for line := range strings.SplitSeq(message, "\n") {
		line = sanitize(line)
		wasFull := c.userBytes > maxUserBytes
		c.userBytes += len(line) + 1
		switch {
		case wasFull:
			return
		case c.userBytes > maxUserBytes:
			line = "(further messages of the job submit script are omitted)"
		}
		c.verdict.Messages = append(c.verdict.Messages, line)
	}
}

var formattingRE = regexp.MustCompile(`\t|\x1b\[[0-9;]*m`)

// sanitize returns text as one line of limited length. It keeps the tabs and the color sequences with which
// scripts format their messages, and no other control characters.
func sanitize(text string) string {
	text = strings.ToValidUTF8(english.Clip(text, maxLineBytes), "?")
	var b strings.Builder
	from := 0
	for _, kept := range formattingRE.FindAllStringIndex(text, -1) {
		b.WriteString(english.Printable(text[from:kept[0]]) + text[kept[0]:kept[1]])
		from = kept[1]
	}
	return b.String() + english.Printable(text[from:])
}

func (c *call) environment() []string {
	if c.variables == nil {
		c.variables = slurm.SplitEnvironment(c.desc.Environment)
	}
	return c.variables
}

func (c *call) variableIndex(name string) int {
	return slices.IndexFunc(c.environment(), func(entry string) bool { return strings.HasPrefix(entry, name+"=") })
}

func (c *call) getenv(name string) any {
	if i := c.variableIndex(name); i >= 0 {
		return c.variables[i][len(name)+1:]
	}
	return nil
}

func (c *call) setenv(name string, value any) error {
	text, ok := value.(string)
	switch {
	case !ok || name == "" || strings.ContainsAny(name, "=\x00") || strings.Contains(text, "\x00"):
		return fmt.Errorf("job_desc.environment: invalid name or value of the variable %.80q", name)
	case len(c.desc.Script) == 0: // as in Slurm
		c.ignore("environment."+name, "only a new batch job has an environment")
		return nil
	}
	c.verdict.Changes = append(c.verdict.Changes, describeChange("environment."+name, c.getenv(name), text))
	if i := c.variableIndex(name); i >= 0 {
		c.variables[i] = name + "=" + text
	} else {
		c.variables = append(c.variables, name+"="+text)
	}
	c.written["environment"] = true
	return nil
}

// ignore reports a write to job_desc that has no effect.
func (c *call) ignore(name, reason string) {
	if name = sanitize(name); !slices.Contains(c.verdict.Ignored, name) {
		c.verdict.Ignored = append(c.verdict.Ignored, name)
		c.logLine(-1, "ignoring the write to job_desc."+name+": "+reason)
	}
}

// timeToMinutes implements slurm.time_str2mins, whose INFINITE and NO_VAL pass through a signed integer.
func timeToMinutes(text string) float64 {
	limit, err := slurm.ParseTimeLimit(text)
	seconds, secondsErr := slurm.ParseSeconds(text)
	switch {
	case err != nil || text == "":
		return -2
	case secondsErr == nil && seconds == 0:
		return 0
	case limit == job.Unlimited:
		return -1
	}
	return float64(limit)
}

func parseDocument(text string, unmarshal func([]byte, any) error) (any, error) {
	var document any
	if err := unmarshal([]byte(text), &document); err != nil {
		return nil, err
	}
	return toLua(document), nil
}

// toLua converts a decoded JSON or YAML value.
func toLua(value any) any {
	t := table{}
	switch v := value.(type) {
	case nil, bool, string:
		return v
	case int:
		return int64(v)
	case float64:
		if v == math.Trunc(v) && math.Abs(v) < 1<<53 {
			return int64(v)
		}
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return nil
		}
		return v
	case []any:
		for i, item := range v {
			t[int64(i+1)] = toLua(item)
		}
	case map[string]any:
		for key, item := range v {
			t[key] = toLua(item)
		}
	case map[any]any:
		for key, item := range v {
			t[fmt.Sprint(key)] = toLua(item)
		}
	default:
		return fmt.Sprint(v)
	}
	return t
}

// fromLua converts a value for encoding as JSON or YAML. A table with the keys 1 to n becomes a list.
func fromLua(value any) any {
	t, ok := value.(table)
	if !ok {
		return value
	}
	var list []any
	for i := 1.0; t[i] != nil; i++ {
		list = append(list, t[i])
	}
	if len(list) > 0 && len(list) == len(t) {
		for i := range list {
			list[i] = fromLua(list[i])
		}
		return list
	}
	object := map[string]any{}
	for key, item := range t {
		object[fmt.Sprint(key)] = fromLua(item)
	}
	return object
}
