// Package smoke tests Muster's main tasks on one cluster of real daemons.
//
// It is the end-to-end part of make test, so it must stay quick and need neither root nor further packages. The
// details of each feature belong in the other packages of test/e2e, which make test-integration runs.
package smoke
