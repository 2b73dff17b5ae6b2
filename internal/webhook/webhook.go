// Package webhook posts messages to URLs that may contain a secret.
package webhook

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ErrInvalidURL is the error of Post for an address that is no URL.
var ErrInvalidURL = errors.New("not a valid URL")

// Post posts body with the given headers, and follows no redirect. Its errors name at most the host of the address.
func Post(ctx context.Context, address string, header http.Header, body []byte, timeout time.Duration) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil || request.URL.Host == "" {
		return ErrInvalidURL
	}
	maps.Copy(request.Header, header)
	request.Header.Set("User-Agent", "Muster")
	request.Close = true // deliveries are rare
	client := &http.Client{
		Timeout: timeout,
		// Most redirects turn the request into a GET, which would succeed without the message. Any could lead to a host that is not allowed.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	response, err := client.Do(request)
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		err = urlErr.Err
	}
	if err != nil {
		return fmt.Errorf("post to %s: %w", request.URL.Host, err)
	}
	defer response.Body.Close()
	if response.StatusCode/100 == 2 {
		return nil
	}
	failure := &StatusError{status: response.StatusCode, reply: readReply(response.Body, request.URL)}
	if seconds, err := strconv.ParseUint(response.Header.Get("Retry-After"), 10, 32); err == nil {
		failure.RetryAfter = time.Duration(seconds) * time.Second
	} else if at, err := http.ParseTime(response.Header.Get("Retry-After")); err == nil {
		failure.RetryAfter = time.Until(at)
	}
	return fmt.Errorf("post to %s: %w", request.URL.Host, failure)
}

// StatusError is a webhook's answer with a status other than 2xx.
type StatusError struct {
	status     int
	reply      string
	RetryAfter time.Duration // as the webhook has asked, or 0
}

// Error implements error.
func (e *StatusError) Error() string {
	text := fmt.Sprintf("status %d %s", e.status, http.StatusText(e.status))
	if e.reply != "" {
		text += ": " + e.reply
	}
	return text
}

// IsRefusal reports whether the webhook has rejected the request itself, so that a prompt retry is futile.
func (e *StatusError) IsRefusal() bool {
	return e.status/100 != 5 && e.status != http.StatusRequestTimeout && e.status != http.StatusTooManyRequests
}

// maxReply is how many characters of a webhook's reply an error quotes.
const maxReply = 300

// urlWord matches the parts of a URL that are long enough to be a token, or a piece of one.
var urlWord = regexp.MustCompile(`[\w-]{6,}`)

// readReply returns the start of a reply. Servers quote the URL in their error pages, so its secrets are removed.
func readReply(body io.Reader, address *url.URL) string {
	start, _ := io.ReadAll(io.LimitReader(body, 16<<10)) // the status is the error, and a part of the reply still helps
	text := strings.Join(strings.Fields(string(start)), " ")
	query, _ := url.QueryUnescape(address.RawQuery)
	secrets := urlWord.FindAllString(fmt.Sprintln(address.User.String(), address.RequestURI(), address.Path, query), -1)
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) })
	for _, secret := range secrets {
		text = strings.ReplaceAll(text, secret, "***")
	}
	return fmt.Sprintf("%.*s", maxReply, text)
}
