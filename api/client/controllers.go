package client

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"

	v1 "muster/api/v1"
)

// controllers holds the known URLs, and which of them is in use. It is safe for concurrent use.
type controllers struct {
	configured []string

	mu      sync.Mutex
	urls    []string // the configured ones, then those that the cluster has named
	current string
	isAsked bool // current has named the others
}

func newControllers(addresses []string) (*controllers, error) {
	var urls []string
	for _, address := range addresses {
		u, err := url.Parse(address)
		if err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http" {
			return nil, fmt.Errorf("controller address %q: want a URL such as https://c1:6820", address)
		}
		urls = appendNew(urls, strings.TrimRight(address, "/"))
	}
	return &controllers{configured: urls, urls: urls, current: urls[0]}, nil
}

func appendNew(urls []string, url string) []string {
	if slices.Contains(urls, url) {
		return urls
	}
	return append(urls, url)
}

func (c *controllers) pick() (url string, isAsked bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.current, c.isAsked
}

func (c *controllers) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.urls)
}

// leave moves on from a URL that has failed, unless a concurrent request has already done so.
func (c *controllers) leave(url string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == url {
		c.current = c.urls[(slices.Index(c.urls, url)+1)%len(c.urls)]
		c.isAsked = false
	}
}

// learn records the members that the controller at source has named. It never moves from HTTPS to HTTP.
func (c *controllers) learn(source string, members []v1.Controller) {
	scheme, _, _ := strings.Cut(source, ":")
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isAsked = true
	c.urls = slices.Clone(c.configured)
	for _, member := range members {
		if strings.HasPrefix(member.URL, scheme+"://") {
			c.urls = appendNew(c.urls, member.URL)
		}
	}
}
