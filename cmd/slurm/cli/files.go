package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"muster/internal/textfile"
	"muster/slurm/opt"
)

// ReadBounded reads all of r, such as a script or a host list, and fails if it exceeds 4 MiB.
// label names the input in error messages and starts with a capital letter.
func ReadBounded(r io.Reader, label string) ([]byte, error) {
	data, err := textfile.ReadBytes(r, opt.MaxScriptSize)
	if _, isTooLarge := errors.AsType[*textfile.TooLargeError](err); isTooLarge {
		return nil, &opt.ScriptError{Lines: []string{fmt.Sprintf("%s is too big: more than %d bytes.", label, opt.MaxScriptSize)}, Code: 1}
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", strings.ToLower(label[:1])+label[1:], err)
	}
	return data, nil
}
