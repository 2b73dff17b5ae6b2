package format

import (
	"fmt"
	"time"

	"muster/api"
	"muster/slurm"
)

// ReservationState returns "ACTIVE" if x.Now is within the reservation, and "INACTIVE" otherwise.
func ReservationState(x *Context, r *api.ReservationRecord) string {
	if r.Start <= x.Now && x.Now <= r.End {
		return "ACTIVE"
	}
	return "INACTIVE"
}

// reservationRowFormat is the format of a row of sinfo -T. The first column's width is an
// argument.
const reservationRowFormat = "%-*s  %8s  %19s  %19s  %11s  %s\n"

// AppendReservationTable appends the output of sinfo --reservation.
func AppendReservationTable(dst []byte, x *Context, list []api.ReservationRecord, header bool) []byte {
	width := len("RESV_NAME")
	if header {
		for i := range list {
			width = max(width, len(list[i].Name))
		}
		dst = fmt.Appendf(dst, reservationRowFormat, width, "RESV_NAME", "STATE", "START_TIME", "END_TIME", "DURATION", "NODELIST")
	}
	for i := range list {
		r := &list[i]
		span := slurm.AppendDuration(nil, int64(r.End.Sub(r.Start)/time.Second))
		dst = fmt.Appendf(dst, reservationRowFormat, width, r.Name, ReservationState(x, r),
			x.Times.Append(nil, r.Start, "Unknown"), x.Times.Append(nil, r.End, "Unknown"), span, r.Nodes)
	}
	return dst
}
