package viewrpc

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"muster/api"
	v1 "muster/api/v1"
)

// AppendOutputPart appends a chunk of MethodJobOutputParts: a line of JSON, followed by the part's Data as it is.
func AppendOutputPart(dst []byte, part *v1.JobOutput) ([]byte, error) {
	header := *part
	header.Data = nil
	line, err := json.Marshal(&header)
	return append(append(append(dst, line...), '\n'), part.Data...), err
}

// decodeOutputPart decodes the result of AppendOutputPart, or a reply of MethodJobOutput. The part may alias chunk.
func decodeOutputPart(chunk []byte) (*v1.JobOutput, error) {
	line, data, _ := bytes.Cut(chunk, []byte{'\n'})
	part := new(v1.JobOutput)
	if err := json.Unmarshal(line, part); err != nil {
		return nil, fmt.Errorf("decode a part of a job's output: %w", err)
	}
	if len(data) > 0 {
		part.Data = data
	}
	return part, nil
}

// OutputProgress follows a read of consecutive parts. The read ends at the size that the file had at first, so that a file
// that grows quickly cannot keep a reader forever.
type OutputProgress struct {
	IsDone bool
	end    *int64
}

// Advance makes query select what follows a part, which must be the answer to query.
func (p *OutputProgress) Advance(query *JobOutputQuery, part *v1.JobOutput) {
	if p.end == nil {
		p.end = new(int64(part.Size))
	}
	p.IsDone = !part.Exists || part.NextOffset >= min(*p.end, int64(part.Size)) || part.NextOffset == part.Offset
	query.Continue(part)
	query.Limit = MaxJobOutputBytes
}

// OutputReader reads output files to their end.
type OutputReader struct {
	// Do makes an RPC, as api.Client.Do does.
	Do func(call *api.Call, onChunk func([]byte) error) (*api.End, error)

	lacksParts bool // a controller of release 0.1 has refused MethodJobOutputParts
}

// errEnough ends a response that goes beyond the end of a read.
var errEnough = errors.New("the rest of the output is not needed")

// Read passes visit the part that query selects, and those that follow it. visit must not retain a part. If it fails, Read
// returns its error. Read advances query past each part that visit accepts, and continues from there after an interruption.
func (r *OutputReader) Read(query *JobOutputQuery, visit func(*v1.JobOutput) error) error {
	var progress OutputProgress
	for {
		var visitErr error
		hasAdvanced := false
		err := r.call(query, func(chunk []byte) error {
			if progress.IsDone {
				return errEnough
			}
			part, err := decodeOutputPart(chunk)
			if err != nil {
				return err
			}
			if visitErr = visit(part); visitErr != nil {
				return visitErr
			}
			progress.Advance(query, part)
			hasAdvanced = true
			return nil
		})
		switch {
		case visitErr != nil, progress.IsDone:
			return visitErr
		case hasAdvanced:
		case err == nil:
			return errors.New("the controller has sent no part of the job's output")
		default:
			return err
		}
	}
}

// call makes one RPC, and passes onPart each encoded part of its response.
func (r *OutputReader) call(query *JobOutputQuery, onPart func([]byte) error) error {
	body, err := json.Marshal(query)
	if err != nil {
		return err
	}
	if !r.lacksParts {
		_, err := r.Do(&api.Call{Method: MethodJobOutputParts.Name, Read: MethodJobOutputParts.Read, Body: body}, onPart)
		if refusal, ok := errors.AsType[*api.Error](err); !ok || refusal.Kind != api.ErrUnknownCall {
			return err
		}
		r.lacksParts = true
	}
	var reply []byte
	_, err = r.Do(&api.Call{Method: MethodJobOutput.Name, Read: MethodJobOutput.Read, Body: body}, func(chunk []byte) error {
		reply = append(reply, chunk...)
		return nil
	})
	if errors.Is(err, api.ErrInterrupted) {
		return r.call(query, onPart) // Do gives up if the outage lasts
	}
	if err != nil {
		return err
	}
	return onPart(reply)
}
