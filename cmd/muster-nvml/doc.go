//go:build !cgo

// Command muster-nvml requires cgo; see main.go. This stub is built without it.
package main

import (
	"fmt"
	"os"
)

func main() {
	fmt.Fprintln(os.Stderr, "muster-nvml: built without cgo, so it cannot load NVIDIA's NVML library; rebuild with a C compiler and CGO_ENABLED=1")
	os.Exit(1)
}
