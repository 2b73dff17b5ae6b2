package slurmrest

import (
	"bytes"
	"io"
	"net/http"
	"time"

	"muster/api"
	"muster/internal/wire"
	"muster/slurm/dataparser"
)

// stallTimeout is how long a client may take to accept the next part of a streamed response.
const stallTimeout = 30 * time.Second

// stream sends a successful response while fill writes it. If fill fails before anything was sent, stream
// returns the error. After a later failure the document stays unterminated, so that no client mistakes a
// part of a list for the whole.
func (c *call) stream(fill func(*dataparser.Writer) error) error {
	body := &streamBody{response: c.response}
	w := c.newWriter(body)
	err := fill(w)
	switch {
	case err == nil:
		c.end(w)
	case !body.hasStarted:
		return err
	default:
		_, _ = io.WriteString(body, dataparser.Incomplete)
	}
	return nil
}

// streamBody is the body of a response that may take longer than the server's write timeout.
type streamBody struct {
	response   http.ResponseWriter
	hasStarted bool
}

// Write implements io.Writer.
func (b *streamBody) Write(data []byte) (int, error) {
	b.hasStarted = true
	_ = http.NewResponseController(b.response).SetWriteDeadline(time.Now().Add(stallTimeout)) // without support, the server's timeout applies
	return b.response.Write(data)
}

// writeJobs writes the list "jobs" from the response to an RPC. It calls write with a few complete jobs at
// a time, and does not retain them.
func writeJobs[Query wire.Message](c *call, w *dataparser.Writer, m api.Method[Query, *api.JobList], query Query, write func(*dataparser.Writer, *api.JobList)) error {
	var err error
	w.List("jobs", func() {
		read := func(onChunk func([]byte) error) error {
			_, err := c.client.Do(c.request.Context(), m.NewCall(query), func(chunk []byte) error { return onChunk(bytes.Clone(chunk)) })
			return err
		}
		err = api.DecodeJobs(read, func(list *api.JobList) error {
			write(w, list)
			return c.request.Context().Err()
		})
	})
	return err
}
