package submitfilter

import (
	"bufio"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/conf/settings"
	"muster/internal/english"
	"muster/internal/luaproc"
	"muster/job"
	"muster/state"
)

//go:embed driver.lua
var driver string

// Limits on one message from the interpreter.
const (
	maxMessageBytes = 16 << 20
	maxDepth        = 64
)

// table is a Lua table. Other Lua values are nil, a bool, a float64 or a string. An int64 is sent as an
// integer, for Lua versions that have them.
type table = map[any]any

// interpreter is a Lua process with a loaded script.
type interpreter struct {
	script   settings.JobSubmitScript
	process  *luaproc.Process
	replies  *bufio.Reader
	log      *slog.Logger
	isBroken bool // the process must not be used again
}

// startInterpreter starts a process and loads script. If snap is nil, the script is only compiled.
func startInterpreter(config Config, script settings.JobSubmitScript, snap *state.Snapshot, deadline time.Time) (*interpreter, error) {
	path, err := luaproc.Find(script.Interpreter)
	if err != nil {
		return nil, &ScriptError{"on the controller, " + err.Error()}
	}
	process, err := config.Launcher.Start(path, driver)
	if err != nil {
		return nil, &ScriptError{err.Error()}
	}
	in := &interpreter{script: script, process: process, replies: bufio.NewReader(process.Replies), log: config.Log}
	go logOutput(process.Output, config.Log)
	c := newCall(snap, &job.Owner{}, nil)
	if snap == nil {
		err = in.invoke(c, deadline, "compile", script.Source)
	} else {
		err = in.invoke(c, deadline, "load", script.Source, constants(snap.Cluster().Name))
	}
	if err != nil {
		process.Kill()
		return nil, err
	}
	return in, nil
}

// logOutput logs what the script and its children print, until they have all exited.
func logOutput(output *os.File, log *slog.Logger) {
	defer output.Close()
	limit := newLogLimit()
	lines := bufio.NewReader(output)
	for {
		line, _, err := lines.ReadLine()
		if err != nil {
			return
		}
		if limit.Allow() {
			log.Info("lua: " + sanitize(string(line)))
		}
	}
}

// isAlive reports whether an idle interpreter is still there, so that no job fails for an earlier crash.
func (in *interpreter) isAlive() bool {
	_ = in.process.Requests.SetWriteDeadline(time.Now().Add(maxWait)) // the write reports a closed file
	_, err := in.process.Requests.WriteString("\n")
	return err == nil
}

// invoke sends a command to driver.lua and answers its questions until the command has ended.
func (in *interpreter) invoke(c *call, deadline time.Time, command ...any) error {
	c.log = in.log
	in.isBroken = true // until the command has ended in an orderly way
	if err := errors.Join(in.process.Requests.SetWriteDeadline(deadline), in.process.Replies.SetReadDeadline(deadline)); err != nil {
		return &ScriptError{err.Error()}
	}
	for next := command; ; {
		message, err := in.exchange(next)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return &ScriptError{fmt.Sprintf("job_submit.lua took longer than %d s (submit.timeout)", in.script.Timeout)}
		case err != nil:
			return &ScriptError{"the Lua interpreter exited or sent an invalid message: " + err.Error()}
		}
		text, _ := message[1].(string)
		switch operation, _ := message[0].(string); operation {
		case "return":
			in.isBroken = false
			c.setReturnCode(message[1])
			return nil
		case "raise":
			in.isBroken = message[2] == true
			lines := strings.Split(english.Clip(text, maxLineBytes), "\n") // require lists each path that it has tried
			for i := range lines {
				lines[i] = sanitize(lines[i])
			}
			return &ScriptError{strings.Join(lines, "\n")}
		default:
			value, err := c.answer(operation, text, message[2], message[3])
			next = []any{value}
			if err != nil {
				next = []any{nil, err.Error()}
			}
		}
	}
}

// exchange sends a list of values and returns the four of the next message.
func (in *interpreter) exchange(values []any) (message [4]any, err error) {
	var request []byte
	for _, v := range append(values, nil, nil)[:3] {
		request = appendValue(request, v)
	}
	if _, err := in.process.Requests.Write(request); err != nil {
		return message, err
	}
	d := decoder{in: in.replies, left: maxMessageBytes}
	for i := range message {
		if message[i], err = d.value(0); err != nil {
			return message, err
		}
	}
	return message, nil
}

// appendValue encodes a value as a line with a letter for its type and a number. The bytes of a string, or
// the keys and values of a table, follow the line.
func appendValue(b []byte, value any) []byte {
	switch v := value.(type) {
	case bool:
		if v {
			return append(b, "b1\n"...)
		}
		return append(b, "b0\n"...)
	case float64:
		return append(strconv.AppendFloat(append(b, 'f'), v, 'g', -1, 64), '\n')
	case int64:
		return fmt.Appendf(b, "i%d\n", v)
	case string:
		return fmt.Appendf(b, "s%d\n%s", len(v), v)
	case table:
		b = fmt.Appendf(b, "t%d\n", len(v))
		// The order of insertion affects that of pairs(), which should not vary between calls.
		keys := slices.SortedFunc(maps.Keys(v), func(x, y any) int {
			first, _ := x.(string)
			second, _ := y.(string)
			return strings.Compare(first, second)
		})
		for _, key := range keys {
			b = appendValue(appendValue(b, key), v[key])
		}
		return b
	}
	return append(b, "n0\n"...)
}

// decoder reads the encoding of appendValue from an interpreter, which it does not trust.
type decoder struct {
	in   *bufio.Reader
	left int // bytes that the message may still have
}

func (d *decoder) value(depth int) (any, error) {
	line, err := d.in.ReadSlice('\n')
	if err != nil {
		return nil, err
	}
	d.left -= len(line)
	if len(line) < 3 || d.left < 0 || depth > maxDepth {
		return nil, errors.New("empty or oversized value")
	}
	kind := line[0]
	n, err := strconv.ParseFloat(string(line[1:len(line)-1]), 64)
	isLength := n >= 0 && n <= float64(d.left)
	switch {
	case kind == 'f' && err != nil: // such as -nan
		return math.NaN(), nil
	case kind == 'f':
		return n, nil
	case kind == 'n':
		return nil, nil
	case kind == 'b':
		return n != 0, nil
	case kind == 's' && isLength:
		text := make([]byte, int(n))
		d.left -= len(text)
		_, err := io.ReadFull(d.in, text)
		return string(text), err
	case kind == 't' && isLength:
		return d.table(int(n), depth+1)
	}
	return nil, errors.New("malformed or oversized value")
}

func (d *decoder) table(size, depth int) (table, error) {
	t := table{}
	for range size {
		key, err := d.value(maxDepth) // a key cannot have entries
		if _, isTable := key.(table); err != nil || isTable {
			return nil, errors.Join(errors.New("invalid table key"), err)
		}
		if t[key], err = d.value(depth); err != nil {
			return nil, err
		}
	}
	return t, nil
}
