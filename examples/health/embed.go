// Package health holds the example tests that the built-in test of muster health test also runs.
package health

import _ "embed"

// The sources of the shell scripts.
var (
	//go:embed dcgm-diag.sh
	DCGM string
	//go:embed nccl.sh
	NCCL string
)
