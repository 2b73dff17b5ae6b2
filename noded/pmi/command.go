package pmi

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// A command of version 2.0 is a length of six characters, and then so many bytes of
// name=value; where ;; stands for a semicolon in a value.
const (
	lengthSize = 6
	maxCommand = 64 << 10
)

// command is one, or an answer: its first pair has the key cmd.
type command []Pair

// value is what a command says under a key; "" if it does not.
func (c command) value(key string) string {
	for _, p := range c {
		if p.Key == key {
			return p.Value
		}
	}
	return ""
}

// readCommand reads a command. The error is io.EOF if the process has ended between
// two.
func readCommand(r io.Reader) (command, error) {
	var head [lengthSize]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	size, err := strconv.ParseUint(strings.TrimRight(string(head[:]), " \x00"), 10, 32)
	if err != nil || size == 0 || size > maxCommand {
		return nil, fmt.Errorf("a command has the length %q, want 1 to %d", head[:], maxCommand)
	}
	body := make([]byte, size)
	if _, err := io.ReadFull(r, body); err != nil {
		return nil, fmt.Errorf("reading a command: %w", errors.Join(err, io.ErrUnexpectedEOF))
	}
	return parseCommand(body)
}

// parseCommand reads what follows the length.
func parseCommand(b []byte) (command, error) {
	var c command
	for len(b) > 0 {
		at := bytes.IndexByte(b, '=')
		if at < 1 || at > maxKey {
			return nil, fmt.Errorf("%.80q begins no pair of a command", b)
		}
		p := Pair{Key: string(b[:at])}
		b = b[at+1:]
		var value []byte
		for {
			end := bytes.IndexByte(b, ';')
			if end < 0 {
				return nil, fmt.Errorf("the value of %s has no end", p.Key)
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
		return nil, errors.New("a command does not begin with its name")
	}
	return c, nil
}

// encode writes a command with its length.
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
