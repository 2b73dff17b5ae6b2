package viewrpc

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"muster/api"
	v1 "muster/api/v1"
)

// fakeController serves a file in parts of four bytes.
type fakeController struct {
	file       string
	growth     string // added after each part
	isOld      bool
	breakAfter int // parts of a response; 0 for never
	refusals   int
}

func (c *fakeController) do(call *api.Call, onChunk func([]byte) error) (*api.End, error) {
	var query JobOutputQuery
	if err := json.Unmarshal(call.Body, &query); err != nil {
		return nil, err
	}
	isStream := call.Method == MethodJobOutputParts.Name
	if isStream && c.isOld {
		c.refusals++
		return nil, api.Errorf(api.ErrUnknownCall, "unknown")
	}
	var progress OutputProgress
	for sent := 0; !progress.IsDone; sent++ {
		if sent > 0 && sent == c.breakAfter {
			return nil, api.ErrInterrupted
		}
		end := min(query.Offset+4, int64(len(c.file)))
		part := &v1.JobOutput{Exists: true, Size: v1.Bytes(len(c.file)), Offset: query.Offset, NextOffset: end, Data: []byte(c.file[query.Offset:end])}
		c.file += c.growth
		if !isStream {
			reply, err := json.Marshal(part)
			return nil, errors.Join(err, onChunk(reply[:9]), onChunk(reply[9:]))
		}
		chunk, err := AppendOutputPart(nil, part)
		if err := errors.Join(err, onChunk(chunk)); err != nil {
			return nil, err
		}
		progress.Advance(&query, part)
	}
	return nil, nil
}

func TestOutputReader_ReadsEachByteOnce(t *testing.T) {
	const text = "one\ntwo\n\xff\x00\n\nfour5678"
	for name, c := range map[string]*fakeController{
		"one response":             {},
		"interrupted responses":    {breakAfter: 2},
		"a file that keeps ahead":  {breakAfter: 3, growth: "more and more"},
		"a controller of 0.1":      {isOld: true},
		"growth, with 0.1 as well": {isOld: true, growth: "more and more"},
	} {
		c.file = text
		var got strings.Builder
		query := new(JobOutputQuery)
		err := (&OutputReader{Do: c.do}).Read(query, func(part *v1.JobOutput) error {
			got.Write(part.Data)
			return nil
		})
		if err != nil || got.String() != text || query.Offset != int64(len(text)) || c.refusals > 1 {
			t.Errorf("%s: got %q up to %d after %d refusals, and error %v", name, &got, query.Offset, c.refusals, err)
		}
	}
}

func TestOutputReader_StopsAtARefusedPart(t *testing.T) {
	full := errors.New("no space")
	query := new(JobOutputQuery)
	err := (&OutputReader{Do: (&fakeController{file: "123456789"}).do}).Read(query, func(part *v1.JobOutput) error {
		if part.Offset > 0 {
			return full
		}
		return nil
	})
	if err != full || query.Offset != 4 {
		t.Errorf("got %v at offset %d, want %v at 4", err, query.Offset, full)
	}
}
