package report

import (
	"fmt"
	"time"

	"muster/api"
	"muster/job"
)

// Source makes the RPCs that reports need, as the user who asks for them.
type Source struct {
	Usage       func(api.Method[*api.UsageQuery, *api.UsageReply], *api.UsageQuery, *api.UsageReply) error
	Reliability func(api.Method[*api.ReliabilityQuery, *api.ReliabilityReply], *api.ReliabilityQuery, *api.ReliabilityReply) error
}

// Fetch returns one of the reports in Names for a period in the syntax of ParsePeriod. An invalid period
// or layout gives an *api.Error. With reprice, chargeback applies the current prices to all usage.
func Fetch(source Source, name, period string, layout Layout, reprice bool, now time.Time) (*Report, error) {
	if err := layout.validate(name); err != nil {
		return nil, err
	}
	r, err := fetchUnsorted(source, name, period, layout, reprice, now)
	if err != nil {
		return nil, err
	}
	return r, r.sort(layout.Sort)
}

func fetchUnsorted(source Source, name, period string, layout Layout, reprice bool, now time.Time) (*Report, error) {
	if reprice && name != "chargeback" {
		return nil, api.Invalid("--reprice applies only to the chargeback report")
	}
	// The period depends on the cluster's time zone, so fetch that first with a small query.
	var zoned api.UsageReply
	if err := source.Usage(api.MethodUsage, usageQuery(now.Add(-time.Second), now), &zoned); err != nil {
		return nil, err
	}
	zone, err := time.LoadLocation(zoned.Zone)
	if err != nil {
		return nil, fmt.Errorf("load the cluster's time zone: %w", err)
	}
	p, err := ParsePeriod(period, zoned.Now.Std().In(zone))
	if err != nil {
		return nil, api.Errorf(api.ErrInvalid, "%v", err)
	}
	if name == Reliability {
		var figures api.ReliabilityReply
		q := &api.ReliabilityQuery{From: job.NewTime(p.From), To: job.NewTime(p.To)}
		if err := source.Reliability(api.MethodReliability, q, &figures); err != nil {
			return nil, err
		}
		return NewReliability(p, &figures), nil
	}
	method := api.MethodUsage
	q := usageQuery(p.From, p.To)
	q.GPUTimes = dividesGPUs(name)
	q.RunningGPUs = hasGPUReadings(name) || q.GPUTimes
	if q.RunningGPUs {
		method = method.At(api.ReadLive)
	}
	var use api.UsageReply
	if err := source.Usage(method, q, &use); err != nil {
		return nil, err
	}
	if name == "chargeback" {
		if err := selectPrices(&use, reprice); err != nil {
			return nil, err
		}
	}
	return newGrouped(name, p, &use, layout), nil
}

func usageQuery(from, to time.Time) *api.UsageQuery {
	return &api.UsageQuery{From: job.NewTime(from), To: job.NewTime(to), OmitEvents: true}
}

// hasGPUReadings reports whether the named report shows how GPUs were used.
func hasGPUReadings(name string) bool {
	return name == "usage" || name == "efficiency" || name == "waste"
}

// dividesGPUs reports whether the named report divides the time of all GPUs by its use.
func dividesGPUs(name string) bool { return name == "utilization" || name == "gpus" }
