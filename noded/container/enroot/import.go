package enroot

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"

	"muster/internal/dirtree"
	"muster/noded/container/image"
	"muster/noded/container/sandbox"
)

// architectures maps the values of --arch to those of registries.
var architectures = map[string]string{"": "", "x86_64": "amd64", "aarch64": "arm64", "ppc64le": "ppc64le", "amd64": "amd64", "arm64": "arm64"}

func importImage(ctx context.Context, in *invocation) error {
	uri := in.args[0]
	if !strings.HasPrefix(uri, "docker://") {
		return forwardOr(in.original, fmt.Errorf("Invalid argument: %s: want docker://IMAGE; push a local image to a registry, "+
			"or save it as an OCI archive for --container-image", uri))
	}
	arch, ok := architectures[in.value("arch")]
	if !ok {
		return fmt.Errorf("Unsupported architecture: %s", in.value("arch"))
	}
	registry, defaultFile, err := image.ImportName(uri)
	if err != nil {
		return err
	}
	output, err := outputPath(cmp.Or(in.value("output"), defaultFile), false)
	if err != nil {
		return err
	}
	store, err := locate()
	if err != nil {
		return err
	}
	ctx, stop := untilInterrupted(ctx)
	defer stop()
	if store.Dir != "" {
		warnOfVariables("ENROOT_ALLOW_HTTP")
	} else {
		warnOfVariables("ENROOT_ALLOW_HTTP", "ENROOT_TEMP_PATH")
		parent, err := filepath.Abs(cmp.Or(os.Getenv("ENROOT_TEMP_PATH"), os.TempDir()))
		if err == nil {
			err = os.MkdirAll(parent, 0o700)
		}
		if err == nil {
			store.Dir, err = os.MkdirTemp(parent, "enroot.")
		}
		if err != nil {
			return fmt.Errorf("%w; set ENROOT_TEMP_PATH to a directory on a local disk", err)
		}
		defer dirtree.Remove(store.Dir)
		store.MaxBytes = math.MaxInt64 / 2
	}
	req := &sandbox.SaveRequest{Store: *store, Image: uri, Arch: arch, Output: output}
	if isEnabled("ENROOT_ALLOW_HTTP") {
		req.PlainHTTP = registry
	}
	return req.Run(ctx)
}

// outputPath returns the absolute path of a file to write.
func outputPath(file string, mayExist bool) (string, error) {
	path, err := filepath.Abs(file)
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(path); err == nil && !mayExist {
		return "", fmt.Errorf("File already exists: %s", path)
	}
	return path, nil
}
