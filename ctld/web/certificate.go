package web

import (
	"crypto/tls"
	"log/slog"
	"sync"
	"time"

	"muster/api/identity"
	"muster/conf/settings"
)

// reloadInterval is how long the site's certificate is used before its files are read again.
const reloadInterval = time.Second

// certificateSource selects the certificate for HTTPS. It is safe for concurrent use.
type certificateSource struct {
	settings func() *settings.HTTP
	identity *identity.Identity
	log      *slog.Logger

	mu        sync.Mutex
	site      *tls.Certificate // nil until it has been loaded
	loadedAt  time.Time
	lastError string
}

// get returns the site's certificate if one is configured. While its files are invalid, such as halfway
// through a renewal, it returns the previous certificate.
func (s *certificateSource) get(now time.Time) *tls.Certificate {
	settings := s.settings()
	if settings.CertFile == "" {
		return s.identity.Certificate()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.loadedAt) >= reloadInterval {
		s.loadedAt = now
		pair, err := tls.LoadX509KeyPair(settings.CertFile, settings.KeyFile)
		switch {
		case err == nil:
			s.site = &pair
			s.lastError = ""
		case err.Error() != s.lastError:
			s.lastError = err.Error()
			s.log.Error("failed to load web.cert_file and web.key_file; keeping the previous certificate", "err", err)
		}
	}
	if s.site == nil {
		return s.identity.Certificate()
	}
	return s.site
}
