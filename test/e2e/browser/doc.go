// Package browser tests the web UI in headless Chromium, against development clusters. The tests have the
// build tag full, and need Chromium and the UI's npm packages. busy.sh starts a cluster for working on the
// UI.
package browser
