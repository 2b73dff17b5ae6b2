package diagnoses

import (
	"muster/internal/wire"
	"muster/job"
	"muster/sched"
)

// wireList is the encoding of pb.PlansReply.Diagnoses.
type wireList struct {
	Diagnoses []wireDiagnosis `wire:"1"`
}

// wireDiagnosis adds a codec to sched.Diagnosis.
type wireDiagnosis struct{ sched.Diagnosis }

// Code implements wire.Message.
func (d *wireDiagnosis) Code(c *wire.Coder) {
	wire.Uint(c, 1, &d.Job)
	codeReasons(c, 2, &d.Reasons)
	wire.Int(c, 3, &d.Planned)
	wire.Ints(c, 4, &d.Nodes)
	c.Bool(5, &d.Tentative)
	var kept []wireKept
	for _, k := range d.Kept {
		kept = append(kept, wireKept(k))
	}
	wire.Slice(c, 6, &kept)
	for i := 0; c.Decoding() && i < len(kept); i++ {
		d.Kept = append(d.Kept, sched.KeptDevices(kept[i]))
	}
}

type wireKept struct {
	Node  job.NodeID `wire:"1"`
	Kind  uint32     `wire:"2"`
	Count uint64     `wire:"3"`
}

// codeReasons encodes or decodes reasons as the given field, by way of wireReason.
func codeReasons(c *wire.Coder, field int, reasons *[]job.PendingReason) {
	var coded []wireReason
	if !c.Decoding() {
		for _, r := range *reasons {
			coded = append(coded, wireReason{r})
		}
	}
	wire.Slice(c, field, &coded)
	if c.Decoding() {
		for _, r := range coded {
			*reasons = append(*reasons, r.PendingReason)
		}
	}
}

// wireReason adds a codec to job.PendingReason.
type wireReason struct{ job.PendingReason }

// Code implements wire.Message.
func (r *wireReason) Code(c *wire.Coder) {
	wire.Uint(c, 1, &r.Reason)
	c.String(2, &r.Detail)
	wire.Uint(c, 3, &r.Unavailable)
}
