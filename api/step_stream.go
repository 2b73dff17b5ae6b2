package api

import (
	"errors"
	"fmt"
	"syscall"

	"muster/internal/wire"
)

// StepStream is the connection to a running step. It receives events and sends input. One
// goroutine may call Next while another calls Send.
type StepStream struct {
	client *Client
	conn   *socket // a separate reference, so Send may race with Client.Close
	buf    []byte
	input  []byte
	out    []byte
}

// Run launches the tasks of a step and dedicates the client's connection to it. Closing the
// connection kills the tasks. A connection that is already broken is reported by the stream's Next, so that the caller
// resumes the step as it would after any other loss.
func (c *Client) Run(start *StepStart) (*StepStream, error) {
	call := &Call{Method: MethodRun.Name, Body: wire.EncodeInstruction(nil, start)}
	c.prepare(call)
	out, err := AppendMessage(nil, FrameCall, call)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", call.Method, err)
	}
	if c.conn == nil {
		return nil, &NoAgentError{Socket: c.path, Err: syscall.ENOTCONN}
	}
	c.conn.readTimeout = 0
	c.conn.writeTimeout = 0
	if _, err := c.conn.Write(out); err != nil && !errors.Is(err, syscall.EPIPE) && !errors.Is(err, syscall.ECONNRESET) {
		return nil, newConnLostError(err)
	}
	return &StepStream{client: c, conn: c.conn}, nil
}

// Next blocks until the next event and stores it in e. It returns false once the step has ended.
// The event's contents are valid until the next call.
func (s *StepStream) Next(e *StepEvent) (bool, error) {
	kind, payload, err := ReadFrame(s.client.in, s.buf)
	if err != nil {
		return false, newConnLostError(err)
	}
	s.buf = payload
	switch kind {
	case FrameChunk:
		if err := wire.Decode(payload, e); err != nil {
			return false, fmt.Errorf("decode step event: %w", err)
		}
		return true, nil
	case FrameEnd:
		end := new(End)
		if err := wire.Decode(payload, end); err != nil {
			return false, fmt.Errorf("decode end of step: %w", err)
		}
		if end.Err != nil {
			return false, end.Err
		}
		return false, nil
	}
	return false, fmt.Errorf("read step event: %w: kind %d", ErrFrame, kind)
}

// Send sends input to the given nodes, or to all if there are none. It blocks while the agent holds too much of the user's
// input.
func (s *StepStream) Send(in *StepInput, to ...Destination) error {
	var err error
	s.input = wire.Encode(s.input[:0], in)
	if s.out, err = AppendMessage(s.out[:0], FrameInput, &AddressedInput{To: to, Input: s.input}); err != nil {
		return err
	}
	if _, err := s.conn.Write(s.out); err != nil {
		return newConnLostError(err)
	}
	return nil
}
