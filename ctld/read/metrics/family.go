package metrics

import (
	"strings"

	dto "github.com/prometheus/client_model/go"
)

// families collects the gauges of one scrape. It builds the exposition format's data model
// directly, because a prometheus.Registry would spend most of a scrape on checking and sorting
// the 100,000 series of a large cluster.
type families struct {
	list []*dto.MetricFamily
}

// gauge adds a family of gauges without series and returns it.
func (f *families) gauge(name, help string) gaugeFamily {
	family := &dto.MetricFamily{Name: &name, Help: &help, Type: dto.MetricType_GAUGE.Enum()}
	f.list = append(f.list, family)
	return gaugeFamily{family}
}

// gaugeFamily is a set of gauges with the same name.
type gaugeFamily struct {
	family *dto.MetricFamily
}

// add adds a series. The caller must not add the same labels twice.
func (g gaugeFamily) add(value float64, labels ...*dto.LabelPair) {
	g.family.Metric = append(g.family.Metric, &dto.Metric{Label: labels, Gauge: &dto.Gauge{Value: &value}})
}

// label returns a label. It replaces invalid UTF-8, for which Prometheus rejects a whole scrape.
func label(name, value string) *dto.LabelPair {
	value = strings.ToValidUTF8(value, "\uFFFD")
	return &dto.LabelPair{Name: &name, Value: &value}
}

// boolValue returns 1 for true and 0 for false.
func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
