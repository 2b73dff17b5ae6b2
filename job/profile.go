package job

import (
	"encoding/binary"
	"slices"
	"strings"
)

const (
	// MaxProfilePoints bounds the points of a Profile. It has at least half as many if the attempt ran for long enough.
	MaxProfilePoints = 48
	// MinProfileTime is how long an attempt must have been measured on a node to leave a Profile, unless it has
	// reached its time limit.
	MinProfileTime = Time(3 * 60_000)
	// profileTick is the shortest period of a point. It exceeds the time between two samples.
	profileTick = Time(8000)
)

// Profile is the usage of an attempt over time, summed over its nodes. Its periods lie on a grid that starts at the
// epoch and whose step doubles as needed, so profiles add up exactly and in any order, and their size depends neither
// on the number of nodes nor on the run time. A stored Profile is immutable.
type Profile struct {
	Scale uint8  `wire:"1"` // a period lasts profileTick << Scale
	First uint64 `wire:"2"` // number of the first period
	// Data holds the fields of each point as varints. It stays packed, because most readers of a record ignore it.
	Data []byte `wire:"3"`
}

// ProfilePoint holds the integrals of the usage over one period, summed over the nodes. Dividing by Seconds, or for the
// GPU values by GPUSeconds, gives the mean of a node.
type ProfilePoint struct {
	Seconds       uint64 // measured time; 0 for a gap
	CPUHundredths uint64
	MemoryMB      uint64
	ReadKB        uint64
	WrittenKB     uint64
	NetworkKB     uint64 // received and sent by the whole node

	GPUSeconds  uint64 // the part of Seconds in which GPUs were measured
	GPUPercent  uint64 // mean of a node's GPUs
	GPUMemoryMB uint64 // likewise
}

func (p *ProfilePoint) fields() [9]*uint64 {
	return [...]*uint64{&p.Seconds, &p.CPUHundredths, &p.MemoryMB, &p.ReadKB, &p.WrittenKB, &p.NetworkKB, &p.GPUSeconds, &p.GPUPercent, &p.GPUMemoryMB}
}

// NewProfile returns the profile of one measurement at the given time.
func NewProfile(at Time, point ProfilePoint) *Profile {
	return &Profile{First: uint64(max(at, 0) / profileTick), Data: packPoints([]ProfilePoint{point})}
}

func packPoints(points []ProfilePoint) (data []byte) {
	for i := range points {
		for _, field := range points[i].fields() {
			data = binary.AppendUvarint(data, *field)
		}
	}
	return slices.Clip(data)
}

// Points returns the points in order of time. It stops at malformed data, which IsValid rejects.
func (p *Profile) Points() (points []ProfilePoint) {
	for data := p.Data; len(data) > 0 && len(points) < MaxProfilePoints; {
		var point ProfilePoint
		for _, field := range point.fields() {
			value, size := binary.Uvarint(data)
			if size <= 0 {
				return points
			}
			*field = value
			data = data[size:]
		}
		points = append(points, point)
	}
	return points
}

// Middle returns the time at the middle of the ith point's period.
func (p *Profile) Middle(i int) Time {
	period := profileTick << p.Scale
	return (Time(p.First)+Time(i))*period + period/2
}

// IdleTail returns for how long the attempt had used next to no CPU, GPU and file I/O when the profile ends. If hasGPUs is
// set, a period in which they were not measured is not idle. p may be nil.
func (p *Profile) IdleTail(hasGPUs bool) (idle Time) {
	if p == nil {
		return 0
	}
	const maxCPUHundredths, maxKBPerSecond = 2, 16
	points := p.Points()
	last := len(points) - 1
	for i, point := range slices.Backward(points) {
		isIdle := point.CPUHundredths < maxCPUHundredths*point.Seconds && point.ReadKB+point.WrittenKB < maxKBPerSecond*point.Seconds &&
			point.GPUPercent == 0 && (point.GPUSeconds > 0 || !hasGPUs)
		switch {
		case i == last: // it is incomplete, and includes the termination
		case isIdle, point.Seconds == 0 && i > 0 && points[i-1].Seconds > 0: // a sample can miss a short period
			idle += profileTick << p.Scale
		default:
			return idle
		}
	}
	return idle
}

// Plus returns the sum of two profiles, either of which may be nil.
func (p *Profile) Plus(other *Profile) *Profile {
	if p == nil {
		return other
	}
	if other == nil {
		return p
	}
	parts := []*Profile{p, other}
	points := [][]ProfilePoint{p.Points(), other.Points()}
	sum := &Profile{Scale: max(p.Scale, other.Scale)}
	period := func(part, i int) uint64 {
		return (parts[part].First + uint64(max(i, 0))) >> (sum.Scale - parts[part].Scale)
	}
	var last uint64
	for ; ; sum.Scale++ {
		sum.First = min(period(0, 0), period(1, 0))
		last = max(period(0, len(points[0])-1), period(1, len(points[1])-1))
		if last-sum.First < MaxProfilePoints {
			break
		}
	}
	total := make([]ProfilePoint, last-sum.First+1)
	for part := range parts {
		for i := range points[part] {
			into := total[period(part, i)-sum.First].fields()
			for k, field := range points[part][i].fields() {
				*into[k] += *field
			}
		}
	}
	sum.Data = packPoints(total)
	return sum
}

// IsValid reports whether p is a plausible profile from a single node. The sum of valid profiles does not overflow.
func (p *Profile) IsValid() bool {
	const maxScale, maxTicks, maxValue = 24, 1 << 32, 1 << 47
	points := p.Points()
	for i := range points {
		fields := points[i].fields()
		if slices.ContainsFunc(fields[:], func(field *uint64) bool { return *field > maxValue }) {
			return false
		}
	}
	return len(points) > 0 && p.Scale <= maxScale && p.First < maxTicks>>p.Scale && slices.Equal(packPoints(points), p.Data)
}

// ProfileTypes is the value of --profile. The zero value means that the option was not given.
type ProfileTypes uint8

// The types of --profile. The values are persisted; never reorder them.
const (
	ProfileNone ProfileTypes = 1 << iota
	ProfileEnergy
	ProfileLustre
	ProfileNetwork
	ProfileTask

	ProfileAll = ProfileEnergy | ProfileLustre | ProfileNetwork | ProfileTask
)

var profileTypeNames = [...]string{"None", "Energy", "Lustre", "Network", "Task"}

// ParseProfileTypes parses --profile like Slurm, by searching the value for keywords. It returns 0 if there is none.
func ParseProfileTypes(value string) (types ProfileTypes) {
	value = strings.ToLower(value)
	for i, name := range profileTypeNames {
		if strings.Contains(value, strings.ToLower(name)) {
			types |= 1 << i
		}
	}
	switch {
	case types&ProfileNone != 0:
		return ProfileNone
	case strings.Contains(value, "all"):
		return ProfileAll
	}
	return types
}

// String returns the types as in SLURM_PROFILE, such as "Energy,Task", or "NotSet".
func (t ProfileTypes) String() string {
	var names []string
	for i, name := range profileTypeNames {
		if t&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	if names == nil {
		return "NotSet"
	}
	return strings.Join(names, ",")
}

// WritesSamples reports whether the job's nodes write its samples to files. Every type selects all columns.
func (t ProfileTypes) WritesSamples() bool { return t&ProfileAll != 0 }
