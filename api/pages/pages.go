// Package pages defines the documents that only serve the web interface: those below /api/v1/ui, and those of signing in.
// They have the times, durations and sizes of package api/v1, but may change in any release.
package pages
