package doctor

import (
	"fmt"
	"time"

	"muster/api"
	"muster/internal/english"
	"muster/job"
)

// maxBriefKey is the longest life of a key that is meant to run out, and so is not reported.
const maxBriefKey = 7 * 24 * time.Hour

// checkServiceKeys checks the keys that the caller may see: an operator all of them, and others their own.
func (d *Doctor) checkServiceKeys(r *Report) {
	var list api.ServiceList
	if err := api.MethodServices.Invoke(d.Client, &api.ServiceQuery{}, &list); err != nil {
		r.fail(checkKeys, r.Host, "the keys of services", err)
		return
	}
	judgeServiceKeys(r, list.Services, job.NewTime(time.Now()))
}

// judgeServiceKeys reports the keys that have expired, or soon will.
func judgeServiceKeys(r *Report, services []api.ServiceRecord, now job.Time) {
	for i := range services {
		v := &services[i]
		for _, k := range v.Keys {
			if k.Expires.Sub(k.Created) <= maxBriefKey || !k.HasExpired(now) && !k.ExpiresSoon(now) {
				continue
			}
			verb := "expires"
			fix := fmt.Sprintf("If clients need it, its owner can give them a new one from muster service key create %s. Then revoke the old one.", v.Name)
			if k.HasExpired(now) {
				verb = "expired"
			} else if k.IsRenewable {
				fix = "It has not been used for months. One request with it renews it; otherwise revoke it with muster service key revoke."
			}
			problem := fmt.Sprintf("key %s of %s's service %s %s on %s", k.Name, english.Printable(v.User), v.Name, verb, k.Expires.Std().Local().Format(time.DateOnly))
			r.add(Warning, checkKeys, r.Host, problem, fix)
		}
	}
}
