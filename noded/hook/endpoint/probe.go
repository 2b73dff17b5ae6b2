package endpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"muster/api/pb"
	"muster/internal/portowner"
)

const (
	startupInterval = 250 * time.Millisecond // between the probes of a job that has never been ready
	readyInterval   = 2 * time.Second
	maxInterval     = 30 * time.Second // see readiness.record
	probeTimeout    = 5 * time.Second
	// maxFailures is how many probes in a row a ready job must fail while it still listens. A busy server may miss one.
	maxFailures = 3
	// maxProblemReports bounds the reports that only say that a job is not ready for another reason.
	maxProblemReports = 10
)

// probe returns why a job is not ready, or nil. It reads only the status line, which is all that noded needs to trust.
func probe(ctx context.Context, d *dialer, e *pb.Endpoint) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := d.Dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if e.ReadyPath == "" {
		return nil
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	_, writeErr := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: localhost:%d\r\nAuthorization: Bearer %s\r\nConnection: close\r\n\r\n", e.ReadyPath, e.Port, e.Secret)
	line := make([]byte, len("HTTP/1.1 200"))
	_, readErr := io.ReadFull(conn, line)
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	status, parseErr := strconv.Atoi(string(line[len(line)-3:]))
	path, _, _ := strings.Cut(e.ReadyPath, "?") // all users see the problem, and a query can hold a token
	switch {
	case cmp.Or(writeErr, readErr, parseErr) != nil || !strings.HasPrefix(string(line), "HTTP/"):
		return fmt.Errorf("GET %s got no HTTP response within %s", path, probeTimeout)
	case status >= 400:
		return fmt.Errorf("GET %s returned status %d", path, status)
	}
	_, _ = io.CopyN(io.Discard, conn, 64<<10) // so that the job logs no broken pipe
	return nil
}

// readiness turns the results of probes into the changes that the leader hears of.
type readiness struct {
	isReady bool
	problem string
	// isUnknown is set after a restart of noded, until the first report. The leader may consider the job ready.
	isUnknown bool

	failures       int // in a row
	relapses       int // changes from ready to not ready
	problemReports int
}

// record takes the result of a probe. It returns whether that changes the state, and how long to wait for the next probe.
// The wait grows with each relapse, so that a job cannot flood the leader.
func (r *readiness) record(err error) (hasChanged bool, wait time.Duration) {
	wasReady := r.isReady || r.isUnknown
	if err == nil {
		hasChanged = !r.isReady
		*r = readiness{isReady: true, relapses: r.relapses}
		return hasChanged, readyInterval
	}
	r.failures++
	isGone := errors.Is(err, portowner.ErrNoListener) || errors.Is(err, portowner.ErrForeign)
	if wasReady && !isGone && r.failures < maxFailures {
		return false, readyInterval
	}
	if wasReady {
		r.relapses++
	}
	hasChanged = wasReady || r.problem != err.Error() && r.problemReports < maxProblemReports
	if hasChanged {
		r.problemReports++
		r.problem = err.Error()
	}
	r.isReady = false
	r.isUnknown = false
	return hasChanged, min(maxInterval, startupInterval<<min(r.relapses, 8))
}
