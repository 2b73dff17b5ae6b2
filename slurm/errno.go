package slurm

import (
	"strconv"
	"strings"
	"syscall"

	"muster/api"
	"muster/internal/strerror"
)

// ErrorText returns the message for an error number (scontrol errnumstr). Numbers below 1000 are
// system errors. The others are Slurm's (slurm_errno.h), of which only those that Muster can
// report are known.
func ErrorText(number int) string {
	switch code := api.Code(number); {
	case number == 0:
		return "No error"
	case int(code) == number && code.Text() != "":
		return code.Text()
	case number < 0 || number >= 1000:
		return "Unknown error " + strconv.Itoa(number)
	}
	text := strerror.Text(syscall.Errno(number))
	if rest, unknown := strings.CutPrefix(text, "Errno "); unknown {
		return "Unknown error " + rest
	}
	return text
}
