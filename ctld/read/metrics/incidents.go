package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"muster/ctld/read/readmodel"
	"muster/job"
	"muster/job/lifecycle"
)

// phaseBuckets covers a restart on a spare as well as a wait in the queue, in seconds.
var phaseBuckets = []float64{0.1, 0.3, 1, 3, 10, 30, 60, 300, 900, 3600, 4 * 3600, 86400}

// incidentPhases maps the values of the phase label to their durations.
var incidentPhases = map[string]func(*job.Incident) (time.Duration, bool){
	"detect":  (*job.Incident).TimeToDetect,
	"fence":   (*job.Incident).TimeToFence,
	"replace": (*job.Incident).TimeToReplace,
}

// progressPhase is the label of the time to first progress. Unlike the incidentPhases, that duration is
// known only in the last revision of an incident.
const progressPhase = "first_progress"

// incidentCounters counts the incidents that are written to the ledger.
type incidentCounters struct {
	since     job.Time // earlier records are replays of the Raft log
	incidents *prometheus.CounterVec
	phases    *prometheus.HistogramVec
}

func newIncidentCounters(factory promauto.Factory, since job.Time) *incidentCounters {
	c := &incidentCounters{
		since: since,
		incidents: factory.NewCounterVec(prometheus.CounterOpts{
			Name: "muster_job_incidents_total",
			Help: "Interruptions of jobs, counted when the job resumes or ends.",
		}, []string{"cause", "outcome"}),
		phases: factory.NewHistogramVec(prometheus.HistogramOpts{
			Name:    "muster_job_incident_phase_seconds",
			Help:    "Duration of each phase of the recovery from an interruption.",
			Buckets: phaseBuckets,
		}, []string{"phase"}),
	}
	// Prometheus' increase() misses the first event of a series that does not begin at 0.
	for _, cause := range lifecycle.IncidentCauses() {
		for outcome := job.OutcomeRestartedJob; outcome <= job.OutcomeCancelled; outcome++ {
			c.incidents.WithLabelValues(cause.String(), outcome.String())
		}
	}
	for phase := range incidentPhases {
		c.phases.WithLabelValues(phase)
	}
	c.phases.WithLabelValues(progressPhase)
	return c
}

func (c *incidentCounters) observe(i *job.Incident) {
	if i.At < c.since {
		return
	}
	if d, ok := i.TimeToProgress(); ok {
		c.phases.WithLabelValues(progressPhase).Observe(d.Seconds())
	}
	if i.Revision > 1 {
		return
	}
	c.incidents.WithLabelValues(i.Cause.String(), i.Outcome.String()).Add(float64(1 + len(i.OtherNodes)))
	for phase, measure := range incidentPhases {
		if d, ok := measure(i); ok {
			c.phases.WithLabelValues(phase).Observe(d.Seconds())
		}
	}
}

func collectRecoveries(f *families, census *readmodel.JobCensus) {
	f.gauge("muster_jobs_recovering", "Interrupted jobs that have neither resumed nor ended.").
		add(float64(len(census.Recovering)))
	f.gauge("muster_job_spare_nodes", "Nodes that jobs hold as their own spares.").
		add(float64(census.Spares))
}
