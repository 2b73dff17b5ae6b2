// Package monitoring tests the files in docs/monitoring with real Prometheus and Alertmanager
// servers and a development cluster. The tests need the build tag full.
package monitoring
