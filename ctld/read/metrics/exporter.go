package metrics

import (
	"context"
	"io"
	"slices"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"

	"muster/api"
	"muster/ctld/history"
	"muster/ctld/service"
	"muster/ctld/store"
)

// ContentType is the media type of the output of Endpoint.Write.
const ContentType = "text/plain; version=0.0.4; charset=utf-8"

// Exporter computes metrics from a controller's state when they are scraped. It is safe for
// concurrent use.
type Exporter struct {
	Core     service.Core
	Store    *store.Store
	Ledger   *history.Ledger
	Recorder *Recorder
	// StalenessMS returns the maximum age of the controller's state in milliseconds.
	StalenessMS func() uint64
	State       func() api.ControllerState
	// Live returns the leader's figures, or nil if the leader cannot be reached.
	Live func(context.Context) *api.LiveMetrics
	// Expiries lists the credentials that this controller knows, the first to expire first.
	Expiries func() []api.Expiry
	// DiskSpace returns the bytes of the file system that holds the data directory.
	DiskSpace func() (free, total int64, err error)
}

// Endpoint is a set of metrics that is served at one URL path.
type Endpoint struct {
	Path string
	// NamesUsers is set if the labels contain the names of users and accounts.
	NamesUsers bool
	// Gather returns all of the endpoint's families, including those without series.
	Gather func(context.Context) ([]*dto.MetricFamily, error)
}

// Endpoints returns Muster's own endpoints followed by those of Slurm.
func (e *Exporter) Endpoints() []Endpoint {
	slurm := func(path string, collect func(context.Context, *families)) Endpoint {
		return Endpoint{Path: path, Gather: func(ctx context.Context) ([]*dto.MetricFamily, error) {
			var f families
			collect(ctx, &f)
			return f.list, nil
		}}
	}
	users := slurm("/metrics/jobs-users-accts", e.collectSlurmUsers)
	users.NamesUsers = true
	return []Endpoint{
		{Path: "/metrics", Gather: e.gatherNative},
		{Path: "/metrics/budgets", Gather: e.gatherBudgets, NamesUsers: true},
		slurm("/metrics/jobs", e.collectSlurmJobs),
		slurm("/metrics/nodes", e.collectSlurmNodes),
		slurm("/metrics/partitions", e.collectSlurmPartitions),
		slurm("/metrics/scheduler", e.collectSlurmScheduler),
		users,
	}
}

// Write writes the endpoint's metrics in Prometheus' text format. It omits the metrics that have a
// label which one of the PrivateData categories in private hides.
func (e Endpoint) Write(ctx context.Context, w io.Writer, private []string) error {
	list, err := e.Gather(ctx)
	if err != nil {
		return err
	}
	isHidden := func(l *dto.LabelPair) bool {
		return slices.ContainsFunc(hidingCategories[l.GetName()], func(category string) bool {
			return slices.Contains(private, category)
		})
	}
	for _, family := range list {
		// All series of a family have the same label names.
		if len(family.Metric) == 0 || slices.ContainsFunc(family.Metric[0].Label, isHidden) {
			continue
		}
		if _, err := expfmt.MetricFamilyToText(w, family); err != nil {
			return err
		}
	}
	return nil
}

// hidingCategories maps a label name to the PrivateData categories that hide its values.
var hidingCategories = map[string][]string{
	"node":      {"nodes"},
	"partition": {"partitions"},
	"username":  {"jobs", "usage", "users"},
	"account":   {"jobs", "usage", "accounts"},
}
