// Package container tests the container image with podman's default capabilities, and the commands of
// docs/admin/quick-start.md. The tests have the build tag "full", and need root.
package container
