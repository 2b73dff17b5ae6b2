package slurmrest

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"muster/api"
	"muster/ctld/http/httprpc"
	"muster/internal/wire"
	"muster/job"
)

// serveChunks serves a GET request whose RPC returns the given chunks and ends with rpcErr.
func serveChunks(w http.ResponseWriter, path string, chunks [][]byte, rpcErr *api.Error) {
	transport := func(_ context.Context, _ api.Caller, _ *api.Call, onChunk func([]byte) error) (*api.End, error) {
		for _, chunk := range chunks {
			if err := onChunk(chunk); err != nil {
				return nil, err
			}
		}
		return &api.End{Err: rpcErr}, nil
	}
	ctx := httprpc.NewContext(context.Background(), &httprpc.Client{Transport: transport})
	NewHandler(func() string { return "test" }).ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil))
}

func encodeJobs(first job.ID, count int) []byte {
	var list api.JobList
	for i := range count {
		list.Jobs = append(list.Jobs, api.JobRecord{ID: first + job.ID(i), Request: &job.Request{}, Period: &job.Period{}})
	}
	return wire.Encode(nil, &list)
}

func TestStream_StepsInLaterChunk(t *testing.T) {
	w := httptest.NewRecorder()
	steps := api.MoreSteps{{ID: 0}, {ID: 1}}
	serveChunks(w, "/slurmdb/v0.0.45/jobs", [][]byte{encodeJobs(1, 2), wire.Encode(nil, &steps), encodeJobs(3, 1)}, nil)
	var document struct {
		Jobs []struct{ Steps []any }
	}
	if err := json.Unmarshal(w.Body.Bytes(), &document); err != nil {
		t.Fatal(err)
	}
	var got []int
	for _, j := range document.Jobs {
		got = append(got, len(j.Steps))
	}
	if want := []int{0, 2, 0}; !slices.Equal(got, want) {
		t.Errorf("steps of each job: got %v, want %v", got, want)
	}
}

// A failure must never look like a shorter list.
func TestStream_Failure(t *testing.T) {
	for _, c := range []struct {
		name    string
		jobs    int
		status  int
		isValid bool
	}{
		{"before the first write", 2, http.StatusBadGateway, true},
		{"after the first write", 200, http.StatusOK, false},
	} {
		w := httptest.NewRecorder()
		serveChunks(w, "/slurmdb/v0.0.45/jobs", [][]byte{encodeJobs(1, c.jobs)}, api.Errorf(api.ErrUnavailable, "no leader"))
		if isValid := json.Valid(w.Body.Bytes()); w.Code != c.status || isValid != c.isValid {
			t.Errorf("%s: got status %d and valid JSON %v, want %d and %v", c.name, w.Code, isValid, c.status, c.isValid)
		}
	}
}

func BenchmarkStream_100000Jobs(b *testing.B) {
	chunks := slices.Repeat([][]byte{encodeJobs(1, 50)}, 2000)
	b.ReportAllocs()
	for b.Loop() {
		serveChunks(&httptest.ResponseRecorder{}, "/slurmdb/v0.0.45/jobs", chunks, nil)
	}
}

func TestHistory_ShowsTheScriptsThatTheCallerMayRead(t *testing.T) {
	transport := func(_ context.Context, _ api.Caller, call *api.Call, onChunk func([]byte) error) (*api.End, error) {
		if call.Method == api.MethodAccounting.Name {
			return &api.End{}, onChunk(wire.Encode(nil, &api.JobList{Jobs: []api.JobRecord{{ID: 1, Period: &job.Period{}}, {ID: 2, Period: &job.Period{}}}}))
		}
		var q api.ScriptRequest
		if err := wire.Decode(call.Body, &q); err != nil || q.Job.ID == 2 {
			return &api.End{Err: api.Reject(api.ErrDenied, api.CodeInvalidUser)}, err
		}
		return &api.End{}, onChunk(wire.Encode(nil, &api.ScriptReply{Data: []byte("hostname")}))
	}
	ctx := httprpc.NewContext(t.Context(), &httprpc.Client{Transport: transport})
	response := httptest.NewRecorder()
	NewHandler(func() string { return "c" }).ServeHTTP(response, httptest.NewRequestWithContext(ctx, "GET", "/slurmdb/v0.0.44/jobs?show_batch_script=true", nil))
	var body struct{ Jobs []struct{ Script string } }
	if err := json.Unmarshal(response.Body.Bytes(), &body); err != nil || len(body.Jobs) != 2 || body.Jobs[0].Script != "hostname" || body.Jobs[1].Script != "" {
		t.Errorf("got %+v and error %v", body, err)
	}
}
