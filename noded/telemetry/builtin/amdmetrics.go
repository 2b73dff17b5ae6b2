package builtin

import (
	"encoding/binary"
	"math"

	"muster/gres/gpumon"
)

// The file gpu_metrics holds one of the structures gpu_metrics_v* of Linux's
// drivers/gpu/drm/amd/include/kgd_pp_interface.h. It shows the XGMI links from version 1.7 on.

// amdMetrics holds the energy, and an element for each link. A value that has all bits set was not measured.
type amdMetrics struct {
	energy        []byte // uint64, in 2^-16 J
	read, written []byte // uint64, in KiB
	status        []byte // uint16: 0 is down and 1 is up; other values mean that the link is disabled or hidden
}

// addAMDMetrics adds the energy, and the state and the traffic of the links, in the content of gpu_metrics to s.
func addAMDMetrics(data []byte, s *gpumon.Sample) {
	metrics := findAMDMetrics(data)
	if len(metrics.energy) == 8 {
		if n := binary.NativeEndian.Uint64(metrics.energy); n != math.MaxUint64 {
			s.Energy = new(uint64(float64(n) / (1 << 16) * 1000))
		}
	}
	for i := range len(metrics.status) / 2 {
		if status := binary.NativeEndian.Uint16(metrics.status[2*i:]); status <= 1 {
			s.Links = append(s.Links, gpumon.Link{Index: i, Up: status == 1})
		}
	}
	if s.Links != nil {
		s.LinkReceived = sumKibibytes(metrics.read)
		s.LinkSent = sumKibibytes(metrics.written)
	}
}

// findAMDMetrics returns the zero value if the version of data is unknown.
func findAMDMetrics(data []byte) amdMetrics {
	const headerSize = 8 // the size, the two parts of the version and, in 1.9, the number of attributes
	if len(data) < headerSize || data[2] != 1 {
		return amdMetrics{}
	}
	const energyAt, readAt, writtenAt, statusAt, end = 24, 136, 200, 264, 280
	switch minor := data[3]; {
	case (minor == 7 || minor == 8) && len(data) >= end:
		return amdMetrics{data[energyAt : energyAt+8], data[readAt:writtenAt], data[writtenAt:statusAt], data[statusAt:end]}
	case minor == 9:
		return findAMDAttributes(data[headerSize:])
	}
	return amdMetrics{}
}

// findAMDAttributes searches the packed attributes of version 1.9. Each is a key of AMDGPU_METRICS_ENC_ATTR and an array.
func findAMDAttributes(data []byte) amdMetrics {
	const keySize, maxType = 8, 7
	const energyID, readID, writtenID, statusID = 7, 29, 30, 31
	var metrics amdMetrics
	for len(data) >= keySize {
		key := binary.NativeEndian.Uint64(data)
		kind, id, count := key>>20&0xf, key>>10&0x3ff, int(key&0x3ff)
		width := 1 << (kind / 2) // the types are U8, S8, U16 and so on
		if kind > maxType || keySize+width*count > len(data) {
			return amdMetrics{}
		}
		value := data[keySize : keySize+width*count]
		data = data[keySize+len(value):]
		switch {
		case id == energyID && width == 8:
			metrics.energy = value
		case id == readID && width == 8:
			metrics.read = value
		case id == writtenID && width == 8:
			metrics.written = value
		case id == statusID && width == 2:
			metrics.status = value
		}
	}
	return metrics
}

func sumKibibytes(counters []byte) *uint64 {
	var total *uint64
	for i := range len(counters) / 8 {
		if n := binary.NativeEndian.Uint64(counters[8*i:]); n != math.MaxUint64 {
			total = sum(total, new(n<<10))
		}
	}
	return total
}
