package dev

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
)

const webHeader = "[web]"

var urlKeyRE = regexp.MustCompile(`^[ \t]*["']?url["']?[ \t]*=`)

// withWebURL sets web.url in a cluster file.
func withWebURL(text, address string) string {
	table := fmt.Sprintf("%s\nurl = %q\n", webHeader, address)
	var b strings.Builder
	inside, found := false, false
	for line := range strings.Lines(text) {
		if at := strings.TrimSpace(line); strings.HasPrefix(at, "[") {
			if inside = isHeader(at, webHeader); inside {
				line, found = table, true
			}
		} else if inside && urlKeyRE.MatchString(line) {
			continue
		}
		b.WriteString(line)
	}
	if found {
		return b.String()
	}
	return strings.Replace(text, "\n"+controllerHeader, "\n"+table+"\n"+controllerHeader, 1)
}

// WebProxy returns a handler that forwards requests to a running controller of the cluster in dir. Controllers accept
// plain HTTP only on loopback, where the clients of a container's published port do not arrive.
func WebProxy(dir string) http.Handler {
	mux := http.NewServeMux()
	// These need no sign-in, and name users and jobs to a client on loopback.
	for _, pattern := range []string{"/metrics", "/metrics/", "/sd/"} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "metrics are served only on the controllers' own ports; see muster dev env", http.StatusForbidden)
		})
	}
	transport := &http.Transport{DisableCompression: true}
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		target, err := controllerURL(dir)
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		proxy := httputil.NewSingleHostReverseProxy(target) // keeps the Host header, for the check of the origin
		proxy.Transport = transport
		proxy.ErrorLog = log.New(io.Discard, "", 0) // the client gets the status, and the terminal is the command's
		proxy.ServeHTTP(w, r)
	})
	return mux
}

// controllerURL reads the cluster again, because other commands kill and start controllers.
func controllerURL(dir string) (*url.URL, error) {
	c, err := Read(dir)
	if err != nil {
		return nil, err
	}
	if c.URL() == "" {
		return nil, errors.New("the cluster has no controller")
	}
	return url.Parse(c.URL())
}
