package slurm

import (
	"strconv"
	"strings"
	"syscall"

	"muster/api"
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
	text := syscall.Errno(number).Error()
	if rest, unknown := strings.CutPrefix(text, "errno "); unknown {
		return "Unknown error " + rest
	}
	return strings.ToUpper(text[:1]) + text[1:] // strerror(3) capitalizes this, unlike Go
}
