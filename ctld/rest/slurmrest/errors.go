package slurmrest

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"muster/api"
	"muster/api/slurm/dataparser"
)

// Slurm's error numbers (slurm_errno.h).
const (
	errnoUnspecified      = -1
	errnoUnreachable      = 1800
	errnoBackoff          = 1804
	errnoInvalidPartition = 2000
	errnoAccessDenied     = 2002
	errnoMissingScript    = 2009
	errnoInvalidJobID     = 2017
	errnoInvalidNode      = 2018
	errnoAlreadyDone      = 2021
	errnoNotSupported     = 2036
	errnoInvalidResv      = 2053
	errnoMissingDir       = 2063
	errnoMissingEnv       = 2127
	errnoInvalidQuery     = 9000
	errnoParse            = 9001
	errnoInvalidJobDesc   = 9002
	errnoUnknownURL       = 9006
	errnoUnknownMethod    = 9007
	errnoAuthentication   = 9008
	errnoBadRequest       = 9009
	errnoAmbiguousQuery   = 9211
	errnoConversion       = 9202
	errnoBadInput         = 9216
	errnoTooLarge         = 12016
)

// errorNumbers maps the messages that Muster shares with Slurm to Slurm's error numbers.
var errorNumbers = map[string]int{
	"Unspecified error": errnoUnspecified,
	"Unable to contact slurm controller (connect failure)":                     errnoUnreachable,
	"Rate limit exceeded, please retry momentarily":                            errnoBackoff,
	"Query empty or not RFC7320 compliant":                                     errnoInvalidQuery,
	"Failure during parsing":                                                   errnoParse,
	"Jobs description entry not found, empty or not dictionary or list":        errnoInvalidJobDesc,
	"Unable to find requested URL endpoint":                                    errnoUnknownURL,
	"Requested HTTP query method is not supported at URL endpoint":             errnoUnknownMethod,
	"Authentication failure":                                                   errnoAuthentication,
	"Query requirements not met":                                               errnoBadRequest,
	"Unable to convert Data type":                                              errnoConversion,
	"Environment is missing in job":                                            errnoMissingEnv,
	"Job cannot be submitted without the current working directory specified.": errnoMissingDir,
	"Request to parse invalid data":                                            errnoBadInput,
	"Request matched more than one object to query":                            errnoAmbiguousQuery,
	"HTTP Content-Length header too large to process":                          errnoTooLarge,

	"Invalid partition name specified":                                                      2000,
	"No partition specified or system default partition":                                    2001,
	"Access/permission denied":                                                              2002,
	"User's group not permitted to use this partition":                                      2003,
	"More processors requested than permitted":                                              2005,
	"Node count specification invalid":                                                      2006,
	"Job script not specified":                                                              2009,
	"Invalid user id":                                                                       2010,
	"Pathname of a file, directory or other parameter too long":                             2012,
	"Requested node configuration is not available":                                         2014,
	"Requested partition configuration not available now":                                   2015,
	"Requested nodes are busy":                                                              2016,
	"Invalid job id specified":                                                              2017,
	"Invalid node name specified":                                                           2018,
	"Job can not be altered now, try again later":                                           2020,
	"Job/step already completing or completed":                                              2021,
	"Job is pending execution":                                                              2024,
	"Task count specification invalid":                                                      2025,
	"Invalid node state specified":                                                          2028,
	"Invalid feature specification":                                                         2029,
	"Active features not subset of available features":                                      2031,
	"Requested operation not supported on this system":                                      2036,
	"Requested operation is presently disabled":                                             2037,
	"Job dependency problem":                                                                2038,
	"Only batch jobs are accepted or processed":                                             2039,
	"Licenses currently unavailable":                                                        2040,
	"Job is in held state, pending scheduler release":                                       2042,
	"Memory required by task is not available":                                              2044,
	"Invalid account or account/partition combination specified":                            2045,
	"Invalid license specification":                                                         2048,
	"Job violates accounting/QOS policy (job submit limit, user's size and/or time limits)": 2050,
	"Requested time limit is invalid (missing or exceeds some limit)":                       2051,
	"Access denied to requested reservation":                                                2052,
	"Requested reservation is invalid":                                                      2053,
	"Invalid time specified":                                                                2054,
	"Requested reservation is in use":                                                       2055,
	"Invalid wckey specification":                                                           2057,
	"Requested reservation overlaps with another reservation":                               2058,
	"Requires more ports than can be reserved":                                              2060,
	"Invalid qos specification":                                                             2066,
	"Required node not available (down, drained or reserved)":                               2068,
	"Required partition not available (inactive or drain)":                                  2070,
	"Circular job dependency":                                                               2071,
	"Invalid generic resource (gres) specification":                                         2072,
	"Job is no longer pending execution":                                                    2073,
	"Partition is in use":                                                                   2075,
	"Step limit reached for this job":                                                       2076,
	"Reservation request lacks users, groups or accounts":                                   2080,
	"Invalid job array specification":                                                       2081,
	"Duplicate reservation name":                                                            2082,
	"Job has already finished":                                                              2084,
	"Job is not running":                                                                    2085,
	"Job is not suspended":                                                                  2087,
	"Changes to job priority are not persistent, change nice instead":                       2095,
	"Cannot modify scrontab jobs through scontrol":                                          2096,
	"Cannot cancel scrontab jobs without --cron flag.":                                      2098,
	"Partition in DOWN state":                                                               2101,
	"Reservation already started":                                                           2104,
	"Job not heterogeneous job":                                                             2106,
	"Job not heterogeneous job leader":                                                      2107,
	"Operation not permitted on individual component of heterogeneous job":                  2108,
	"Job --batch option is invalid or not a subset of --constraint":                         2114,
	"Invalid Trackable RESource (TRES) specification":                                       2115,
	"Invalid JobDefaults specification":                                                     2117,
	"Invalid GRES specification (with and without type identification)":                     2119,
	"Reboot already in progress":                                                            2120,
	"Invalid --nice value":                                                                  2123,
	"Invalid time-min specification (exceeds job's time or other limits)":                   2124,
	"Reservation given is not skipable, try deleting instead":                               2128,
	"Reservations can't have users and groups specified, only one or the other":             2129,
	"Invalid preferred feature specification":                                               2133,
	"JobID can not be zero":                                                                 2137,
	"Job Array ID includes unexpected non-numeric characters":                               2144,
	"StepID must not be an empty string":                                                    2150,
	"StepID includes unexpected non-numeric characters":                                     2153,
	"Preemption is required but is disabled on this system":                                 2179,
	"Invalid node state transition":                                                         2180,
	"Requested operation requires extern step":                                              2186,
	"Invalid power action":                                                                  2187,
	"Job(s) active, cancel job(s) before remove":                                            7001,
}

// errorText returns Slurm's message for an error number.
func errorText(number int) string {
	for text, n := range errorNumbers {
		if n == number {
			return text
		}
	}
	return "Unspecified error"
}

// httpStatus returns the status with which slurmrestd reports an error number.
func httpStatus(number int) int {
	switch number {
	case errnoUnspecified:
		return http.StatusInternalServerError
	case errnoUnreachable:
		return http.StatusBadGateway
	case errnoBackoff:
		return http.StatusTooManyRequests
	case errnoInvalidJobID, errnoUnknownURL:
		return http.StatusNotFound
	case errnoParse, errnoInvalidJobDesc, errnoBadRequest, errnoConversion:
		return http.StatusBadRequest
	case errnoUnknownMethod:
		return http.StatusMethodNotAllowed
	case errnoAuthentication:
		return http.StatusUnauthorized
	case errnoTooLarge:
		return http.StatusRequestEntityTooLarge
	}
	return http.StatusUnprocessableEntity
}

// failure is an error in Slurm's format.
type failure struct {
	document dataparser.Error
}

// Error implements error.
func (f *failure) Error() string { return f.document.Description }

// errorf returns a failure with one of Slurm's error numbers. source names the field or parameter at
// fault, if there is one.
func errorf(number int, source, format string, args ...any) error {
	return &failure{dataparser.Error{Description: fmt.Sprintf(format, args...), Number: number, Text: errorText(number), Source: source}}
}

// toFailure converts the error of a handler, an RPC or a request body.
func toFailure(err error) *failure {
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	number := errnoUnspecified
	description := err.Error()
	if rejection, ok := errors.AsType[*api.Error](err); ok {
		number = errorNumber(rejection)
		if rejection.Hint != "" {
			description += ": " + rejection.Hint
		}
	}
	return &failure{dataparser.Error{Description: description, Number: number, Text: errorText(number)}}
}

// errorNumber returns the number of the longest of Slurm's messages that occurs in the error of an RPC,
// or else a number for the error's kind.
func errorNumber(err *api.Error) int {
	match := ""
	for text := range errorNumbers {
		if len(text) > len(match) && strings.Contains(err.Error(), text) {
			match = text
		}
	}
	if match != "" {
		return errorNumbers[match]
	}
	switch err.Kind {
	case api.ErrInvalid, api.ErrNotFound, api.ErrState:
		return errnoBadInput
	case api.ErrDenied:
		return errnoAccessDenied
	case api.ErrTooLarge:
		return errnoTooLarge
	case api.ErrBusy:
		return errnoBackoff
	case api.ErrUnavailable, api.ErrTooOld:
		return errnoUnreachable
	}
	return errnoUnspecified
}

// WriteError writes an error response in Slurm's format for a request that was rejected before it reached
// the handler.
func WriteError(w http.ResponseWriter, r *http.Request, status int, err *api.Error) {
	document := toFailure(err).document
	for _, number := range []int{errnoAuthentication, errnoTooLarge, errnoBackoff} {
		if httpStatus(number) == status {
			document.Number = number
			document.Text = errorText(number)
		}
	}
	c := newCall(w, r, dataparser.Latest, "")
	for _, version := range dataparser.Versions() {
		if strings.Contains(r.URL.Path, "/"+version.String()+"/") {
			c.version = version
		}
	}
	c.addError(&failure{document})
	c.replyWithStatus(status, nil)
}
