package convert

import (
	"cmp"
	"math"
	"strings"

	"muster/api"
	v1 "muster/api/v1"
	"muster/job"
)

// Destination converts the description of a user's destination.
func Destination(r *api.DestinationReply) v1.Destination {
	d := v1.Destination{
		Kind: cmp.Or(r.Medium.String(), "none"), Place: r.Place, SentTime: Time(r.SentAt), FailureTime: Time(r.FailedAt), Failure: r.Failure,
		Queued: r.Queued, Testing: r.IsTesting, Problem: r.Problem, WebhookHosts: append([]string{}, r.WebhookHosts...), HasMail: r.HasMail,
	}
	if r.Medium != 0 {
		d.LongerThan = new(v1.Seconds(r.LongSeconds))
	}
	return d
}

// DestinationRequest returns the request that sets a destination. Its errors do not quote the kind, which may be a
// misplaced address.
func DestinationRequest(s *v1.DestinationSettings) (*api.DestinationRequest, error) {
	request := &api.DestinationRequest{Medium: job.ParseMedium(s.Kind), Address: s.Address}
	if request.Medium == 0 {
		return nil, api.Invalid("the kind of a destination is one of " + strings.Join(job.MediumNames(), ", "))
	}
	if s.LongerThan != nil {
		if *s.LongerThan < 0 || *s.LongerThan > math.MaxUint32 {
			return nil, api.Invalid("the time from which a job counts as long must be between 0 and 136 years")
		}
		request.LongSeconds = new(uint32(*s.LongerThan))
	}
	return request, nil
}
