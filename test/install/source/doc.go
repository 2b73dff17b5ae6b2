// Package source tests the ways to install Muster from its source: make install and go install.
package source
