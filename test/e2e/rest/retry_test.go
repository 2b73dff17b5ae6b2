package rest

import (
	"bufio"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	goclient "muster/api/client"
	v1 "muster/api/v1"
)

// lossyTransport loses the response to the first try of each write.
type lossyTransport struct {
	seen      map[string]bool // by idempotency key
	meanwhile func()
}

func (l *lossyTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	response, err := http.DefaultTransport.RoundTrip(req)
	key := req.Header.Get(v1.IdempotencyKeyHeader)
	if err != nil || req.Method == http.MethodGet || l.seen[key] {
		return response, err
	}
	l.seen[key] = true
	response.Body.Close()
	l.meanwhile()
	return nil, io.ErrUnexpectedEOF
}

func TestRetries_ChangeNothingTwice(t *testing.T) {
	t.Parallel()
	s := newSite(t, "")
	user, ctx := s.admin, t.Context()
	transport := &lossyTransport{seen: map[string]bool{}}
	lossy := must(goclient.New(goclient.Config{URLs: []string{s.url}, Token: user.token, Transport: transport}))(t)
	partition := user.run("sinfo", "-h", "-o", "%R")

	// The retry would be refused as a new job.
	transport.meanwhile = func() { user.run("scontrol", "update", "partitionname="+partition, "state=drain") }
	submission := v1.JobSubmission{Script: "#!/bin/sh\nsleep 600", WorkingDirectory: s.dir, Options: []string{"--hold", "--deadline=now+1day"}, TimeLimit: 601}
	id := must(lossy.SubmitWithKey(ctx, "key", submission))(t).ID
	if got := user.run("squeue", "-h", "-o", "%i %l"); got != id+" 11:00" {
		t.Fatalf("the queue has %q, want only job %s with 11 minutes", got, id)
	}
	user.run("scontrol", "update", "partitionname="+partition, "state=up")
	t.Run("the key of another user", func(t *testing.T) {
		if got := must(s.stranger(t).api().SubmitWithKey(ctx, "key", submission))(t); got.ID == id {
			t.Errorf("got job %s of %s", id, user.user)
		}
	})
	submission.Name = "other"
	if _, err := user.api().SubmitWithKey(ctx, "key", submission); goclient.Code(err) != v1.CodeInvalid {
		t.Errorf("another job with the same key: got %v", err)
	}

	transport.meanwhile = func() {}
	if err := errors.Join(lossy.Hold(ctx, id), lossy.Release(ctx, id)); err != nil {
		t.Fatal(err)
	}
	user.awaitState(id, "RUNNING")
	transport.meanwhile = func() { user.awaitState(id, "PENDING") }
	if err := lossy.Requeue(ctx, id); err != nil {
		t.Fatal(err)
	}
	transport.meanwhile = func() { user.awaitState(id, "CANCELLED") }
	if err := lossy.Cancel(ctx, id); err != nil || user.getJob(id).Restarts != 1 {
		t.Errorf("got %v and %+v, want one restart", err, user.getJob(id).JobSummary)
	}
}

func TestProgramOfAnotherModule_OutlastsTwoLeaders(t *testing.T) {
	t.Parallel()
	const jobs = 200
	program := buildModule(t, string(must(os.ReadFile("testdata/sweep.go"))(t)))
	s := newSite(t, "", "--controllers", "3")
	for _, c := range get[v1.ControllerList](s.admin, "/api/v1/controllers").Items {
		if c.Role == "leader" {
			s.url = c.URL // the only one that the program is given
		}
	}
	cmd := s.admin.program(program, strconv.Itoa(jobs))
	permits := must(cmd.StdinPipe())(t)
	lines := bufio.NewScanner(must(cmd.StdoutPipe())(t))
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	reported := map[string][]string{}
	read := func() bool {
		isRead := lines.Scan()
		kind, id, _ := strings.Cut(lines.Text(), " ")
		reported[kind] = append(reported[kind], id)
		return isRead
	}
	for half := range 2 {
		leader := s.Leader()
		pid := s.PID(leader)
		io.WriteString(permits, strings.Repeat("\n", jobs/2))
		for len(reported["submitted"]) < half*jobs/2+jobs/10 && read() {
		}
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		for len(reported["submitted"]) < (half+1)*jobs/2 && read() {
		}
		s.Start("")
	}
	for read() {
	}
	if err := cmd.Wait(); err != nil {
		t.Fatal(err)
	}

	submitted := slices.Compact(slices.Sorted(slices.Values(reported["submitted"])))
	for what, ids := range map[string][]string{
		"ended":     reported["COMPLETED"],
		"ran":       strings.Fields(string(must(os.ReadFile(filepath.Join(s.dir, "ran")))(t))),
		"are known": strings.Fields(s.admin.run("squeue", "-h", "-t", "all", "-o", "%i")),
	} {
		slices.Sort(ids)
		if len(ids) != jobs || !slices.Equal(ids, submitted) {
			t.Errorf("these jobs %s: %v; want the %d that were submitted: %v", what, ids, jobs, submitted)
		}
	}
}
