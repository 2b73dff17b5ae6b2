package slurm

import (
	"strconv"
	"strings"
	"syscall"
)

// ErrorText returns the message for an error number (scontrol errnumstr). Numbers below 1000 are
// system errors. The others are Slurm's (slurm_errno.h), of which only those that Muster can
// report are known.
func ErrorText(number int) string {
	switch text, ok := errorTexts()[number]; {
	case ok:
		return text
	case number < 0 || number >= 1000:
		return "Unknown error " + strconv.Itoa(number)
	}
	text := syscall.Errno(number).Error()
	if rest, unknown := strings.CutPrefix(text, "errno "); unknown {
		return "Unknown error " + rest
	}
	return strings.ToUpper(text[:1]) + text[1:] // strerror(3) capitalizes this, unlike Go
}

func errorTexts() map[int]string {
	return map[int]string{
		-1:   "Unspecified error",
		0:    "No error",
		1000: "Unexpected message received",
		2000: TextPartition,
		2001: "No partition specified or system default partition",
		2002: TextDenied,
		2003: TextGroup,
		2005: "More processors requested than permitted",
		2006: TextNodeCount,
		2010: TextInvalidUser,
		2012: TextTooLong,
		2014: TextNodeConfig,
		2015: "Requested partition configuration not available now",
		2016: TextNodesBusy,
		2017: TextNoSuchJob,
		2018: TextNodeName,
		2020: TextTransition,
		2021: TextFinished,
		2024: TextPending,
		2025: TextTaskCount,
		2028: "Invalid node state specified",
		2029: TextFeature,
		2036: TextNotSupported,
		2037: TextDisabled,
		2038: "Job dependency problem",
		2039: TextBatchOnly,
		2040: "Licenses currently unavailable",
		2042: TextHeld,
		2044: "Memory required by task is not available",
		2045: TextAccount,
		2048: TextLicense,
		2050: TextPolicy,
		2051: TextTimeLimit,
		2052: TextReservationUse,
		2053: TextReservation,
		2054: TextTime,
		2055: "Requested reservation is in use",
		2057: TextWCKey,
		2058: "Requested reservation overlaps with another reservation",
		2066: TextQOS,
		2068: "Required node not available (down, drained or reserved)",
		2070: TextPartitionDown,
		2071: "Circular job dependency",
		2072: "Invalid generic resource (gres) specification",
		2073: TextNotPending,
		2080: "Reservation request lacks users, groups or accounts",
		2081: "Invalid job array specification",
		2082: "Duplicate reservation name",
		2084: TextEnded,
		2085: TextNotRunning,
		2087: "Job is not suspended",
		2095: TextPriority,
		2096: TextCronModify,
		2098: TextCronCancel,
		2101: "Partition in DOWN state",
		2104: "Reservation already started",
		2106: TextNotHet,
		2107: TextNotHetLeader,
		2108: TextWholeHet,
		2115: TextTRES,
		2123: TextNice,
		2124: TextTimeMin,
		2128: "Reservation given is not skipable, try deleting instead",
		2129: "Reservations can't have users and groups specified, only one or the other",
		2133: TextPrefer,
		2137: "JobID can not be zero",
		2144: "Job Array ID includes unexpected non-numeric characters",
		2150: "StepID must not be an empty string",
		2153: "StepID includes unexpected non-numeric characters",
		2179: TextNoPreemption,
		2180: "Invalid node state transition",
		2186: TextExternStep,
		2187: "Invalid power action",
	}
}
