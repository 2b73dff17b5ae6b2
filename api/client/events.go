package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"strconv"
	"strings"
	"time"

	v1 "muster/api/v1"
)

// Events returns the events that match filter: those that the cluster has retained, and then new ones as they happen. To get
// only new ones, set filter.Since. To continue after a restart of your program, set filter.After to the last event's Cursor.
//
// Once connected, it outlasts outages, and neither skips nor repeats an event. If the cluster has discarded events before they
// were read, one of type [v1.EventDropped] stands for them. The sequence ends with an error, such as that of ctx or of an expired token.
func (c *Client) Events(ctx context.Context, filter v1.EventFilter) iter.Seq2[*v1.Event, error] {
	return func(yield func(*v1.Event, error) bool) {
		filter := filter // each iteration starts anew
		var reconnects backoff
		for isFirst := true; ; isFirst = false {
			var stream io.ReadCloser
			var source string
			err := c.retry(ctx, func(url string) (err error) {
				source = url
				stream, err = c.open(ctx, url, &request{method: http.MethodGet, path: "/events/stream", query: filter})
				return err
			})
			if err != nil && isFirst {
				yield(nil, err)
				return
			}
			if err == nil {
				start := time.Now()
				err = readEvents(stream, &filter.After, yield)
				if isTransient(err) && ctx.Err() == nil {
					c.controllers.leave(source)
				}
				if time.Since(start) > maxDelay {
					reconnects = backoff{}
				}
			}
			if err == nil || isTransient(err) {
				err = reconnects.wait(ctx)
			}
			if err != nil {
				if err != errStopped {
					yield(nil, err)
				}
				return
			}
		}
	}
}

var errStopped = errors.New("the caller has left the loop")

// readEvents yields the server-sent events of a stream, advances cursor, and closes the stream. It returns nil if the
// controller asks for a new stream, and errStopped if yield returns false.
func readEvents(stream io.ReadCloser, cursor *uint64, yield func(*v1.Event, error) bool) error {
	defer stream.Close()
	lines := bufio.NewReader(stream)
	for {
		fields, err := readFields(lines)
		if err != nil {
			return withCode(v1.CodeUnavailable, "read the event stream", err)
		}
		if id, ok := fields["id"]; ok {
			if *cursor, err = strconv.ParseUint(id, 10, 64); err != nil {
				return fmt.Errorf("decode the cursor of an event: %w", err)
			}
		}
		switch fields["event"] {
		case "renew":
			return nil
		case "message":
			event := new(v1.Event)
			if err := json.Unmarshal([]byte(fields["data"]), event); err != nil {
				return fmt.Errorf("decode event %d: %w", *cursor, err)
			}
			if !yield(event, nil) {
				return errStopped
			}
		}
	}
}

// readFields reads one server-sent event, which counts only once its empty line has arrived.
func readFields(lines *bufio.Reader) (map[string]string, error) {
	fields := map[string]string{}
	for {
		line, err := lines.ReadString('\n')
		if err != nil {
			return nil, err
		}
		if line = strings.TrimRight(line, "\r\n"); line == "" {
			return fields, nil
		}
		name, value, _ := strings.Cut(line, ": ")
		fields[name] = value
	}
}
