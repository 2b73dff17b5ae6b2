// Package kubernetes tests the chart in packaging/helm. The tests of its templates need Helm. Those that install it as
// docs/admin/kubernetes.md says also need root and the build tag full.
package kubernetes
