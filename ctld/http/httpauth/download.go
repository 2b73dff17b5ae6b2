package httpauth

import (
	"net/http"

	"muster/api/pages"
)

// Download turns the POST of a form with the field "session" into a GET of that session. Browsers stream a file to disk only
// when they navigate to it, which allows no header, and a secret in the URL would remain in logs and the history.
func Download(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		get := r.Clone(r.Context())
		get.Method = http.MethodGet
		get.Body = http.NoBody
		get.ContentLength = 0
		r.Body = http.MaxBytesReader(w, r.Body, maxSignInBytes)
		get.Header.Set(pages.SessionHeader, r.PostFormValue("session"))
		next.ServeHTTP(w, get)
	})
}
