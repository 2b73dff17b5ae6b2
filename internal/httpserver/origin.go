package httpserver

import "net/http"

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
