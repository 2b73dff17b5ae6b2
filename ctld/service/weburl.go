package service

import (
	"cmp"
	"net"
	"strconv"

	"muster/conf/settings"
	"muster/internal/loopback"
)

// WebURL returns the URL of a controller's REST API and web UI, or "" if it serves no HTTP.
func WebURL(cfg *settings.HTTP, c Controller) string {
	endpoint, ok := cfg.Endpoint(c.Name)
	host, _, err := net.SplitHostPort(c.Address)
	if !ok || err != nil {
		return ""
	}
	if endpoint.Bind != "" && !net.ParseIP(endpoint.Bind).IsUnspecified() {
		host = endpoint.Bind
	}
	return WebScheme(c) + net.JoinHostPort(host, strconv.Itoa(int(endpoint.Port)))
}

// DirectURL returns the URL at which clients that move between the controllers reach c. It returns "" if c serves no HTTP,
// or if the controllers share a public URL.
func DirectURL(cfg *settings.HTTP, c Controller) string {
	if cfg.PublicURL != "" {
		return ""
	}
	return WebURL(cfg, c)
}

// WebScheme returns "https://", or "http://" for a controller that no other host can reach.
func WebScheme(c Controller) string {
	if host, _, _ := net.SplitHostPort(c.Address); loopback.IsHost(host) {
		return "http://"
	}
	return "https://"
}

// SignInURL returns the URL at which browsers sign in: the public URL, or that of the first controller that is up. It
// returns "" if there is none.
func SignInURL(cfg *settings.HTTP, controllers []Controller) string {
	url := cfg.PublicURL
	for _, c := range controllers {
		if c.Up {
			url = cmp.Or(url, WebURL(cfg, c))
		}
	}
	return url
}
