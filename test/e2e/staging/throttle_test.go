//go:build full

package staging

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestThrottledBucketDelaysTheJob(t *testing.T) {
	t.Parallel()
	s := newSite(t, "plain", "cached")
	s.store.put("plain/a", "a")
	s.store.put("cached/b", "b")
	var plain, cached atomic.Int32
	throttle := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		switch {
		case strings.HasPrefix(req.URL.Path, "/plain") && plain.Add(1) <= 2:
			w.WriteHeader(http.StatusTooManyRequests)
		case strings.HasPrefix(req.URL.Path, "/cached") && cached.Add(1) <= 2:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			s.store.proxy.Config.Handler.ServeHTTP(w, req)
		}
	}))
	defer throttle.Close()
	s.Cluster = s.WithEnv("AWS_ENDPOINT_URL="+throttle.URL, "RCLONE_RETRIES=1", "RCLONE_LOW_LEVEL_RETRIES=1")
	s.complete(s.submit("--stage-in=s3://plain/a", "--stage-in-cached=s3://cached/b", "--wrap", "cd $MUSTER_SCRATCH && cat a b"))
	if plain.Load() <= 2 || cached.Load() <= 2 {
		t.Error("the copies were not throttled")
	}
}
