package httpserver

import (
	_ "embed"
	"html"
	"net/http"
	"strings"
)

//go:embed link.html
var linkPage string

// IsFromOutside reports whether r comes from a browser, but not from a page of its own origin.
func IsFromOutside(r *http.Request) bool {
	site := r.Header.Get("Sec-Fetch-Site")
	return site != "" && site != "same-origin"
}

// InterceptLink responds to r, and returns true, if it comes from outside the origin own. The caller must have refused
// what IsCrossOrigin reports.
//
// An address can be an attack on a user's application: code-server shows any HTML file that a query names, in its own
// origin. The response therefore asks the user, unless the address is the start page. A typed address is no exception,
// because browsers do not tell it from a link in a chat program, or from a redirect after one. Even the start page is
// loaded through the response, so that the application's redirects count as its own.
func InterceptLink(w http.ResponseWriter, r *http.Request, own string) bool {
	if !IsFromOutside(r) {
		return false
	}
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'unsafe-inline'; style-src 'unsafe-inline'; frame-ancestors 'none'")
	strings.NewReplacer("{{origin}}", html.EscapeString(own), "{{path}}", html.EscapeString(r.URL.RequestURI())).WriteString(w, linkPage)
	return true
}
