package httpserver

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"sync"
	"time"
)

// reloadInterval is how long the site's certificate is used before its files are read again.
const reloadInterval = time.Second

// Certificates selects the certificate for HTTPS. It is safe for concurrent use.
type Certificates struct {
	// Files returns the PEM files of the site's certificate. certFile is "" if there is none.
	Files    func() (certFile, keyFile string)
	Fallback *tls.Certificate
	Log      *slog.Logger

	mu        sync.Mutex
	site      *tls.Certificate // nil until it has been loaded
	loadedAt  time.Time
	lastError string
}

// get returns the site's certificate if one is configured. While its files are invalid, such as halfway
// through a renewal, it returns the previous certificate.
func (s *Certificates) get(now time.Time) *tls.Certificate {
	certFile, keyFile := s.Files()
	if certFile == "" {
		return s.Fallback
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.loadedAt) >= reloadInterval {
		s.loadedAt = now
		pair, err := tls.LoadX509KeyPair(certFile, keyFile)
		switch {
		case err == nil:
			s.site = &pair
			s.lastError = ""
		case err.Error() != s.lastError:
			s.lastError = err.Error()
			s.Log.Error("failed to load cert_file and key_file; keeping the previous certificate", "cert_file", certFile, "err", err)
		}
	}
	if s.site == nil {
		return s.Fallback
	}
	return s.site
}

// Site returns the site's certificate that is being served, or nil if Fallback is.
func (s *Certificates) Site() *x509.Certificate {
	if served := s.get(time.Now()); served != s.Fallback {
		return served.Leaf
	}
	return nil
}
