// Package draft recognizes the data of the draft: the build of commit 47ea1445, which preceded release 0.1.0. Both
// have cluster version 1, but their formats differ, so only the contents of a record tell which has written it. Most
// records of the draft decode without an error, and would be misread. Package restore converts them.
package draft

import (
	"errors"
	"slices"

	"muster/accounting"
	"muster/conf"
	"muster/conf/settings"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// Version is the cluster version that the draft shares with release 0.1.0.
const Version = 1

// Origin is what a record shows about the build that has written it.
type Origin uint8

// The origins of a record.
const (
	Unknown   Origin = iota // either could have written it
	OfDraft                 // only the draft could
	OfRelease               // only a release could
)

// HasDraftField reports whether a decoding error is about a field that only the draft had.
func HasDraftField(err error) bool {
	field, ok := errors.AsType[*wire.UnknownFieldError](err)
	if !ok {
		return false
	}
	switch field.Type {
	case "job.Finding":
		return field.Number == 15
	case "partition.DynamicNode":
		return field.Number >= 3 && field.Number <= 8
	case "settings.Power", "state.StepEnd":
		return field.Number == 9
	}
	return false
}

// originOf decodes a record and judges it. A record that is invalid for any other reason is left to its reader.
func originOf[T any, P interface {
	*T
	wire.Message
}](record []byte, judge func(P) Origin) Origin {
	m := P(new(T))
	switch err := wire.DecodeStrict(record, m); {
	case HasDraftField(err):
		return OfDraft
	case err != nil:
		return Unknown
	}
	return judge(m)
}

// ClusterOrigin judges an encoded settings.Cluster.
func ClusterOrigin(record []byte) Origin { return originOf(record, clusterOrigin) }

// clusterOrigin uses that the draft did not record which keys a [[node]] table omits.
func clusterOrigin(c *settings.Cluster) Origin {
	omitsKeys := func(n partition.Node) bool { return n.Omitted != 0 }
	if slices.ContainsFunc(c.Nodes, omitsKeys) {
		return OfRelease
	}
	if file, err := conf.ParseAccepted("stored configuration", []byte(c.Source), c.Defaults); err == nil && slices.ContainsFunc(file.Cluster.Nodes, omitsKeys) {
		return OfDraft
	}
	return Unknown
}

// NodeOrigin judges an encoded node of the state.
func NodeOrigin(record []byte) Origin {
	return originOf(record, func(n *partition.Node) Origin {
		switch {
		case n.Table != nil || n.Report != nil:
			return OfRelease
		case n.DefinesItself() && n.AwaitsHardware() && len(n.Address) > 0: // a release has neither until it registers
			return Unknown
		}
		return OfDraft
	})
}

// JobOrigin judges an encoded job.
func JobOrigin(record []byte) Origin { return originOf(record, jobOrigin) }

// jobOrigin uses that the draft did not record when an allocation was made.
func jobOrigin(j *job.Job) Origin {
	switch {
	case j.Alloc == nil || j.Imported:
		return Unknown
	case j.Alloc.AllocatedAt != 0:
		return OfRelease
	case j.Flags&job.Resizing != 0:
		return Unknown
	}
	return OfDraft
}

// HistoryOrigin judges an encoded accounting.Record.
func HistoryOrigin(record []byte) Origin {
	return originOf(record, func(r *accounting.Record) Origin {
		if r.Job == nil {
			return Unknown
		}
		return jobOrigin(r.Job)
	})
}

// commandOrigin judges a command in the Raft log.
func commandOrigin(e *state.Envelope) Origin {
	command, err := e.Decode()
	if HasDraftField(err) || err != nil && e.Kind == state.KindNodeRegister && hasDefinition(e.Body) {
		return OfDraft
	}
	switch c := command.(type) {
	case *state.Configure:
		return clusterOrigin(&c.Cluster)
	case *state.Start:
		if c.Alloc.Task != (job.TaskSize{}) {
			return OfRelease
		}
	case *state.AttemptReport:
		if c.AllocatedAt != 0 {
			return OfRelease
		}
	}
	return Unknown
}

// registration is the field of the draft's state.NodeRegister whose number a release uses for another type.
type registration struct{ definition partition.Node }

// Code implements wire.Message.
func (r *registration) Code(c *wire.Coder) { wire.Struct(c, 200, &r.definition) }

func hasDefinition(body []byte) bool {
	var r registration
	return wire.Decode(body, &r) == nil && r.definition.Dynamic != nil
}
