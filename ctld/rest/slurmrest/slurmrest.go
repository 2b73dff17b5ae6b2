// Package slurmrest serves Slurm's REST API, /slurm and /slurmdb, for the versions v0.0.44 and v0.0.45.
package slurmrest

import (
	"net/http"

	"muster/api"
)

// NewHandler returns the handler for /slurm/ and /slurmdb/. Its requests must carry a gateway.Client.
func NewHandler() http.Handler { return http.NotFoundHandler() }

// WriteError writes an error response in Slurm's format.
func WriteError(w http.ResponseWriter, _ *http.Request, status int, err *api.Error) {
	http.Error(w, err.Text, status)
}
