package web

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzhttp"

	"muster/api"
	"muster/ctld/http/httpauth"
	"muster/ctld/http/rest"
	"muster/ctld/service"
	"muster/internal/httpserver"
)

// contentSecurityPolicy allows only the embedded assets. It ends with connect-src, which pages extend.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
	"base-uri 'none'; form-action 'self'; frame-ancestors 'none'; connect-src 'self'"

func setSecurityHeaders(h http.Header) {
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}

// isConfidential is httpserver.IsConfidential for this controller. One that its peers reach on localhost belongs to a
// cluster of a single host.
func isConfidential(r *http.Request, cfg Config) bool {
	http := &cfg.Core.Snapshot().Cluster().HTTP
	if httpserver.IsConfidential(r, http.PublicURL) {
		return true
	}
	return slices.ContainsFunc(cfg.Core.Controllers(), func(c service.Controller) bool {
		return c.Name == cfg.Name && httpserver.IsConfidential(r, service.WebScheme(c))
	})
}

// protectAPI rejects requests without TLS.
func protectAPI(next http.Handler, cfg Config, reject httpauth.ErrorWriter) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isConfidential(r, cfg) {
			reject(w, r, http.StatusForbidden, &api.Error{Kind: api.ErrDenied, Text: "TLS is required", Hint: "use https://" + r.Host})
			return
		}
		next.ServeHTTP(w, r)
	})
}

// protectPages redirects browsers to HTTPS, and lets pages ask whether the other controllers are ready.
func protectPages(next http.Handler, cfg Config) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !isConfidential(r, cfg) {
			base := cmp.Or(cfg.Core.Snapshot().Cluster().HTTP.PublicURL, "https://"+r.Host)
			http.Redirect(w, r, base+r.URL.RequestURI(), http.StatusTemporaryRedirect)
			return
		}
		policy := contentSecurityPolicy
		for _, url := range cfg.Auth.ControllerURLs() {
			if !strings.HasSuffix(url, "//"+r.Host) {
				policy += " " + url + "/readyz"
			}
		}
		w.Header().Set("Content-Security-Policy", policy)
		next.ServeHTTP(w, r)
	})
}

// compressorCost estimates the memory that compress holds for a response, in bytes.
const compressorCost = 1 << 20

// compress applies gzip to large responses other than event streams, and downloads, which must keep their length.
func compress(next http.Handler) http.Handler {
	wrap, err := gzhttp.NewWrapper(gzhttp.CompressionLevel(1), gzhttp.EnableZstd(false), gzhttp.ExceptContentTypes([]string{"text/event-stream", rest.DownloadType}))
	if err != nil {
		panic(err) // the options are constant
	}
	return wrap(next)
}
