package httpserver

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestInterceptLink(t *testing.T) {
	const own = "https://app.example.org"
	for site, want := range map[string]bool{"": false, "same-origin": false, "same-site": true, "cross-site": true, "none": true} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", own+`//evil.example/?"><script>{{origin}}`, nil)
		r.Header.Set("Sec-Fetch-Site", site)
		got := InterceptLink(w, r, own)
		hasLink := strings.Contains(w.Body.String(), `href="`+own+`//evil.example/?&#34;&gt;&lt;script&gt;{{origin}}"`)
		if got != want || hasLink != want {
			t.Errorf("Sec-Fetch-Site %q: got %t, want %t, with the page:\n%s", site, got, want, w.Body)
		}
	}
}
