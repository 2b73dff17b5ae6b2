package endpoint

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"muster/api/pb"
	"muster/internal/portowner"
)

func TestProbe_NeedsStatusBelow400(t *testing.T) {
	job := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/health" || r.Header.Get("Authorization") != "Bearer s" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer job.Close()
	port := &portowner.Dialer{Port: uint16(job.Listener.Addr().(*net.TCPAddr).Port), Processes: func() ([]int, error) { return []int{os.Getpid()}, nil }}
	for path, want := range map[string]string{"": "<nil>", "/health": "<nil>", "/other": "GET /other returned status 503"} {
		if got := fmt.Sprint(probe(t.Context(), &dialer{port: port}, &pb.Endpoint{ReadyPath: path, Secret: "s"})); got != want {
			t.Errorf("%q: got %s, want %s", path, got, want)
		}
	}
}

func TestReadiness_ReportsOnlyChanges(t *testing.T) {
	results := map[rune]error{'+': nil, 's': errors.New("slow"), 'g': portowner.ErrNoListener}
	for _, c := range []struct {
		name, probes, want string // want has R for a report of ready, and N for one of not ready
		isAdopted          bool
	}{
		{name: "start", probes: "ggs++", want: "N.NR."},
		{name: "a busy server misses probes", probes: "+ss+ss+", want: "R......"},
		{name: "a hung server", probes: "+ssss+", want: "R..N.R"},
		{name: "the listener is gone", probes: "+g", want: "RN"},
		{name: "noded has restarted", probes: "ss+", want: "..R", isAdopted: true},
	} {
		r := readiness{isUnknown: c.isAdopted}
		got := ""
		for _, result := range c.probes {
			switch hasChanged, _ := r.record(results[result]); {
			case !hasChanged:
				got += "."
			case r.isReady:
				got += "R"
			default:
				got += "N"
			}
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestReadiness_SlowsDownFlappingJob(t *testing.T) {
	var r readiness
	for range 10 {
		r.record(nil)
		r.record(portowner.ErrNoListener)
	}
	if _, wait := r.record(portowner.ErrNoListener); wait != maxInterval {
		t.Errorf("the next probe is in %s, want %s", wait, maxInterval)
	}
}
