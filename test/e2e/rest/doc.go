// Package rest tests the REST API over HTTP, against development clusters. Every response of /api/v1 is
// validated against the API's OpenAPI description, and a run of all tests fails if an operation never
// succeeded.
package rest
