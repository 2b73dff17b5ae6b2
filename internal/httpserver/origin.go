package httpserver

import (
	"net/http"
	"strings"
)

// IsCrossOrigin reports whether a page of an origin other than own has caused r, other than by a link. Other users'
// services and ports are on the same site, so SameSite does not keep the cookie from their requests, frames and WebSockets.
func IsCrossOrigin(r *http.Request, own string) bool {
	if origin := r.Header.Get("Origin"); origin != "" && origin != own {
		// A form of a page with Referrer-Policy: no-referrer has the origin "null".
		return origin != "null" || r.Header.Get("Sec-Fetch-Site") != "same-origin"
	}
	switch r.Header.Get("Sec-Fetch-Site") {
	case "", "none", "same-origin":
		return false
	}
	// A service worker that passes a page load on to the network does not keep its destination.
	destination := r.Header.Get("Sec-Fetch-Dest")
	isLink := r.Header.Get("Sec-Fetch-Mode") == "navigate" && (destination == "document" || destination == "empty")
	return r.Method != http.MethodGet || !isLink
}

// Isolate edits the header of an application's response to a browser, so that no other origin can read, frame or send
// messages to the page. A browser's cache would allow some of that without another request.
func Isolate(h http.Header, r *http.Request) {
	h.Del("Access-Control-Allow-Origin")
	h.Add("Vary", "Sec-Fetch-Site, Sec-Fetch-Mode") // or the cache would answer a link from outside
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin") // VS Code's notebooks run the script that any message names
	h.Add("Content-Security-Policy", "frame-ancestors 'self'")
	// code-server serves every file of its node there, including other users' pages.
	if r.Header.Get("Sec-Fetch-Mode") == "navigate" && strings.Contains(r.URL.Path, "/vscode-remote-resource") {
		h.Add("Content-Security-Policy", "sandbox")
	}
}
