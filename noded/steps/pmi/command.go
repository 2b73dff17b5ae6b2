package pmi

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// A PMI-2 command is a six-character length followed by that many bytes of "name=value;" pairs. A
// semicolon in a value is escaped as ";;".
const (
	lengthSize = 6
	maxCommand = 64 << 10
)

// command is a PMI-2 request or response. Its first pair has the key "cmd".
type command []Pair

// value returns the value for key, or "" if it is absent.
func (c command) value(key string) string {
	for _, p := range c {
		if p.Key == key {
			return p.Value
		}
	}
	return ""
}

// readCommand reads one command. It returns io.EOF if the process closed the connection between
// commands.
func readCommand(r io.Reader) (command, error) {
	var head [lengthSize]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	size, err := strconv.ParseUint(strings.TrimRight(string(head[:]), " \x00"), 10, 32)
	if err != nil || size == 0 || size > maxCommand {
		return nil, fmt.Errorf("invalid command length %q, want 1 to %d", head[:], maxCommand)
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(r, body); err != nil {
		return nil, fmt.Errorf("read command: %w", errors.Join(err, io.ErrUnexpectedEOF))
	}
	return parseCommand(body)
}

// parseCommand parses a command without its length prefix.
func parseCommand(b []byte) (command, error) {
	var c command
	for len(b) > 0 {
		at := bytes.IndexByte(b, '=')
		if at < 1 || at > maxKey {
			return nil, fmt.Errorf("expected key=value at %.80q", b)
		}
		p := Pair{Key: string(b[:at])}
		b = b[at+1:]
		var value []byte
		for {
			end := bytes.IndexByte(b, ';')
			if end < 0 {
				return nil, fmt.Errorf("value of %s is not terminated by a semicolon", p.Key)
			}
			value = append(value, b[:end]...)
			b = b[end+1:]
			if len(b) == 0 || b[0] != ';' {
				break
			}
			value = append(value, ';')
			b = b[1:]
		}
		p.Value = string(value)
		c = append(c, p)
	}
	if len(c) == 0 || c[0].Key != "cmd" {
		return nil, errors.New("command does not begin with cmd=")
	}
	return c, nil
}

// encode returns the command with its length prefix.
func (c command) encode() []byte {
	b := bytes.Repeat([]byte{' '}, lengthSize)
	for _, p := range c {
		b = append(append(b, p.Key...), '=')
		b = append(b, strings.ReplaceAll(p.Value, ";", ";;")...)
		b = append(b, ';')
	}
	copy(b, strconv.Itoa(len(b)-lengthSize))
	return b
}
