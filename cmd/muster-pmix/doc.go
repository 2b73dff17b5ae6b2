//go:build !pmix

// Command muster-pmix requires cgo and the PMIx library; see main.go. This stub is built without
// the pmix tag.
package main

import (
	"fmt"
	"os"
)

func main() {
	fmt.Fprintln(os.Stderr, "muster-pmix: built without PMIx support; install a C compiler and libpmix-dev, then run make build")
	os.Exit(1)
}
