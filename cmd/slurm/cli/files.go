package cli

import (
	"fmt"
	"io"
	"strings"

	"muster/api/slurm/opt"
)

// maxScript is the longest script that sbatch reads; the cluster's own limit is
// checked by the controller.
const maxScript = 4 << 20

// ReadBounded reads a script or a list of hosts whole; what names it in errors. It is an
// error if there is more than the longest script.
func ReadBounded(r io.Reader, what string) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxScript+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("reading %s: %w", strings.ToLower(what[:1])+what[1:], err)
	case len(data) > maxScript:
		return nil, &opt.ScriptError{Lines: []string{fmt.Sprintf("%s is too big: more than %d bytes.", what, maxScript)}, Code: 1}
	}
	return data, nil
}
