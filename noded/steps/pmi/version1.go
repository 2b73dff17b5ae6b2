package pmi

import (
	"errors"
	"fmt"
	"io"
	"strings"
)

// warn shows the user why a spawn failed, which MPI libraries do not report.
func (s *Server) warn(msg string) {
	if s.Warn != nil {
		s.Warn(msg)
	}
}

// serveV1 serves a PMI 1.1 process. Each request is a line of name=value fields.
func (p *process) serveV1() error {
	response := "cmd=response_to_init pmi_version=1 pmi_subversion=1 rc=0"
	for {
		if _, err := io.WriteString(p.out, response+"\n"); err != nil {
			return err
		}
		if response == "cmd=finalize_ack" {
			return nil
		}
		f, err := p.readFields()
		if err != nil {
			return err
		}
		switch f["cmd"] {
		case "put":
			response = "cmd=put_result rc=0 msg=success"
			if f["kvsname"] != p.server.Name || !p.put(Pair{f["key"], f["value"]}) {
				response = "cmd=put_result rc=-1 msg=invalid_key_or_value"
			}
		case "barrier_in":
			response = "cmd=barrier_out"
			err = p.await(p.server.enterBarrier())
		case "spawn":
			response, err = p.spawn(f)
		case "publish_name", "unpublish_name", "lookup_name":
			response, err = p.handleNameService(f)
		case "abort":
			return ErrAborted
		default:
			response = p.handleLocal(f)
			if response == "" {
				err = fmt.Errorf("unknown command %q", f["cmd"])
			}
		}
		if err != nil {
			return err
		}
	}
}

// await waits until ch is closed or the connection is shut down.
func (p *process) await(ch <-chan struct{}) error {
	select {
	case <-ch:
		return nil
	case <-p.closed:
		return io.ErrClosedPipe
	}
}

// handleNameService handles the publish_name, unpublish_name and lookup_name commands.
func (p *process) handleNameService(f map[string]string) (response string, err error) {
	op := strings.TrimSuffix(f["cmd"], "_name")
	port := f["port"]
	if op == "unpublish" {
		port = ""
	}
	if op == "lookup" {
		if err := p.await(p.server.broadcast()); err != nil {
			return "", err
		}
		port = p.server.lookupPort(f["service"])
		if port == "" {
			return "cmd=lookup_result rc=-1 info=fail msg=name_not_published", nil
		}
		return "cmd=lookup_result rc=0 info=ok msg=success port=" + port, nil
	}
	ready, ok := p.publish(f["service"], port)
	if !ok {
		return "cmd=" + op + "_result rc=-1 info=fail msg=too_long", nil
	}
	return "cmd=" + op + "_result rc=0 info=ok msg=success", p.await(ready)
}

// handleLocal answers the commands that involve no other process. It returns "" for an unknown
// command.
func (p *process) handleLocal(f map[string]string) string {
	switch f["cmd"] {
	case "get_maxes":
		return fmt.Sprintf("cmd=maxes kvsname_max=%d keylen_max=%d vallen_max=%d", maxName, maxKey, maxValue)
	case "get_appnum":
		return fmt.Sprintf("cmd=appnum appnum=%d", p.server.Component)
	case "get_my_kvsname":
		return "cmd=my_kvsname kvsname=" + p.server.Name
	case "get_universe_size":
		return fmt.Sprintf("cmd=universe_size size=%d", p.server.Size)
	case "get":
		value := p.server.get(f["key"])
		if value == nil {
			return "cmd=get_result rc=-1 msg=key_" + f["key"] + "_not_found value=unknown"
		}
		return "cmd=get_result rc=0 msg=success value=" + *value
	case "finalize":
		p.report(true)
		return "cmd=finalize_ack"
	}
	return ""
}

// readFields reads one request of name=value fields. Only a final field named "value" may contain
// spaces. A multi-line command (mcmd, used for spawn) has one field per line.
func (p *process) readFields() (map[string]string, error) {
	f := map[string]string{}
	for lines := 0; ; lines++ {
		line, err := p.in.ReadSlice('\n')
		if errors.Is(err, io.EOF) && len(line) == 0 && lines == 0 {
			return nil, io.EOF
		}
		if err != nil {
			return nil, fmt.Errorf("read request: %w", err)
		}
		text := strings.TrimSpace(string(line))
		switch {
		case f["mcmd"] != "" && text != "endcmd":
			if len(f) > 4*maxSpawnArgs {
				return nil, errors.New("spawn request has too many fields")
			}
			name, value, _ := strings.Cut(text, "=")
			f[name] = value
			continue
		case f["mcmd"] != "":
			f["cmd"] = f["mcmd"]
			return f, nil
		}
		for text != "" {
			field, rest, _ := strings.Cut(text, " ")
			name, value, _ := strings.Cut(field, "=")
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
