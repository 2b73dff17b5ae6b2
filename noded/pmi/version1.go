package pmi

import (
	"errors"
	"fmt"
	"io"
	"strings"
)

// refuse tells the user why a process starts no others: libraries keep it to themselves.
func (s *Server) refuse(why string) {
	if s.Warn != nil {
		s.Warn(why)
	}
}

// speak1 serves a process that speaks version 1.1: lines of name=value words.
func (p *process) speak1() error {
	answer := "cmd=response_to_init pmi_version=1 pmi_subversion=1 rc=0"
	for {
		if _, err := io.WriteString(p.out, answer+"\n"); err != nil {
			return err
		}
		if answer == "cmd=finalize_ack" {
			return nil
		}
		f, err := p.line()
		if err != nil {
			return err
		}
		switch f["cmd"] {
		case "put":
			answer = "cmd=put_result rc=0 msg=success"
			if f["kvsname"] != p.s.Name || !p.keep(Pair{f["key"], f["value"]}) {
				answer = "cmd=put_result rc=-1 msg=invalid_key_or_value"
			}
		case "barrier_in":
			answer = "cmd=barrier_out"
			err = p.await(p.s.enter())
		case "spawn":
			answer, err = p.spawn(f)
		case "publish_name", "unpublish_name", "lookup_name":
			answer, err = p.name(f)
		case "abort":
			return ErrAborted
		default:
			answer = p.simple(f)
			if answer == "" {
				err = fmt.Errorf("it says %q, which is not known", f["cmd"])
			}
		}
		if err != nil {
			return err
		}
	}
}

// await waits until the other nodes have answered.
func (p *process) await(ch <-chan struct{}) error {
	select {
	case <-ch:
		return nil
	case <-p.closed:
		return io.ErrClosedPipe
	}
}

// name answers what is said of a name under which others find a port.
func (p *process) name(f map[string]string) (answer string, err error) {
	words := strings.TrimSuffix(f["cmd"], "_name")
	port := f["port"]
	if words == "unpublish" {
		port = ""
	}
	if words == "lookup" {
		if err := p.await(p.s.tell()); err != nil {
			return "", err
		}
		port = p.s.port(f["service"])
		if port == "" {
			return "cmd=lookup_result rc=-1 info=fail msg=nobody_has_published_it", nil
		}
		return "cmd=lookup_result rc=0 info=ok msg=success port=" + port, nil
	}
	ready, ok := p.publish(f["service"], port)
	if !ok {
		return "cmd=" + words + "_result rc=-1 info=fail msg=too_long", nil
	}
	return "cmd=" + words + "_result rc=0 info=ok msg=success", p.await(ready)
}

// simple answers what needs no other process.
func (p *process) simple(f map[string]string) string {
	switch f["cmd"] {
	case "get_maxes":
		return fmt.Sprintf("cmd=maxes kvsname_max=%d keylen_max=%d vallen_max=%d", maxName, maxKey, maxValue)
	case "get_appnum":
		return fmt.Sprintf("cmd=appnum appnum=%d", p.s.Component)
	case "get_my_kvsname":
		return "cmd=my_kvsname kvsname=" + p.s.Name
	case "get_universe_size":
		return fmt.Sprintf("cmd=universe_size size=%d", p.s.Size)
	case "get":
		value := p.s.get(f["key"])
		if value == nil {
			return "cmd=get_result rc=-1 msg=key_" + f["key"] + "_not_found value=unknown"
		}
		return "cmd=get_result rc=0 msg=success value=" + *value
	case "finalize":
		return "cmd=finalize_ack"
	}
	return ""
}

// line reads a line of name=value words. The last value may hold blanks only where
// it is that of a put. A command of several lines, which starts processes, has a word in each.
func (p *process) line() (map[string]string, error) {
	f := map[string]string{}
	for lines := 0; ; lines++ {
		line, err := p.in.ReadSlice('\n')
		if errors.Is(err, io.EOF) && len(line) == 0 && lines == 0 {
			return nil, io.EOF
		}
		if err != nil {
			return nil, fmt.Errorf("reading what it says: %w", err)
		}
		text := strings.TrimSpace(string(line))
		switch {
		case f["mcmd"] != "" && text != "endcmd":
			if len(f) > 4*maxSpawnWords {
				return nil, errors.New("it says too much of a program that is to be started")
			}
			name, value, _ := strings.Cut(text, "=")
			f[name] = value
			continue
		case f["mcmd"] != "":
			f["cmd"] = f["mcmd"]
			return f, nil
		}
		for text != "" {
			word, rest, _ := strings.Cut(text, " ")
			name, value, _ := strings.Cut(word, "=")
			if name == "value" {
				_, value, _ = strings.Cut(text, "=")
				rest = ""
			}
			f[name] = value
			text = strings.TrimLeft(rest, " ")
		}
		if f["mcmd"] == "" {
			return f, nil
		}
	}
}
