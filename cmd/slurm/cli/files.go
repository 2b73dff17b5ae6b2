package cli

import (
	"fmt"
	"io"
	"strings"

	"muster/slurm/opt"
)

// maxScriptSize is the size in bytes of the largest script that sbatch reads. The controller
// enforces the cluster's configured limit.
const maxScriptSize = 4 << 20

// ReadBounded reads all of r, such as a script or a host list, and fails if it exceeds 4 MiB.
// label names the input in error messages and starts with a capital letter.
func ReadBounded(r io.Reader, label string) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxScriptSize+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", strings.ToLower(label[:1])+label[1:], err)
	case len(data) > maxScriptSize:
		return nil, &opt.ScriptError{Lines: []string{fmt.Sprintf("%s is too big: more than %d bytes.", label, maxScriptSize)}, Code: 1}
	}
	return data, nil
}
