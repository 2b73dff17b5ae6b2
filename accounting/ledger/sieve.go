package ledger

import (
	"bytes"
	"encoding/binary"
	"slices"
	"unicode/utf8"

	"muster/accounting"
	"muster/internal/setof"
	"muster/job"
)

// condition tests an encoded job.
type condition func(j encoded) bool

// sieve applies accounting.Hints to encoded records. A nil sieve skips nothing. It is not safe for concurrent use.
type sieve struct {
	conditions   []condition
	keepsRepeats bool
	corrected    []job.ID // sorted; these jobs may pass only once they are corrected
}

// newSieve returns the sieve for hints, which may be nil.
func (l *Ledger) newSieve(hints *accounting.Hints) (*sieve, error) {
	if hints == nil {
		return nil, nil
	}
	s := &sieve{conditions: conditionsOf(hints), keepsRepeats: hints.KeepsRepeats}
	if len(s.conditions) == 0 {
		return nil, nil
	}
	var err error
	if len(hints.WCKeys) > 0 || hints.MinCPUs > 0 || hints.MaxCPUs > 0 {
		s.corrected, err = l.jobsWithCorrectedHints()
	}
	return s, err
}

// skips reports whether a record is a job that the hints rule out.
func (s *sieve) skips(record encoded) bool {
	if s == nil {
		return false
	}
	j := record.field(recordJob)
	if j == nil || !slices.ContainsFunc(s.conditions, func(holds condition) bool { return !holds(j) }) {
		return false
	}
	if s.keepsRepeats && (j.field(jobAttempt).integer(attemptNumber) > 0 || isRerun(j)) {
		return false
	}
	_, isCorrected := slices.BinarySearch(s.corrected, job.ID(j.integer(jobID)))
	return !isCorrected
}

func isRerun(j encoded) bool {
	return j.field(jobRequest).field(requestInvocation).integer(invocationRerunOf) != 0
}

// conditionsOf returns a condition for each hint that is set.
func conditionsOf(h *accounting.Hints) []condition {
	var list []condition
	add := func(isSet bool, c condition) {
		if isSet {
			list = append(list, c)
		}
	}
	addList := func(values []string, c func(j encoded, isListed func(encoded) bool) bool) {
		isListed := memberOf(values)
		add(len(values) > 0, func(j encoded) bool { return c(j, isListed) })
	}
	addPeriod := func(isSet bool, c func(period encoded) bool) {
		add(isSet, func(j encoded) bool {
			period := j.field(jobAttempt).field(attemptRecord)
			return period == nil || c(period) // without a record, job.Job.Period computes it
		})
	}
	inRange := func(n uint64, low, high uint32) bool { return n >= uint64(low) && (high == 0 || n <= uint64(high)) }

	addList(h.Names, func(j encoded, isListed func(encoded) bool) bool {
		return isListed(j.field(jobRequest).field(requestName))
	})
	addList(h.Accounts, func(j encoded, isListed func(encoded) bool) bool { return isListed(j.field(jobAccount)) })
	addList(h.QOS, func(j encoded, isListed func(encoded) bool) bool { return isListed(j.field(jobQOS)) })
	addList(h.Groups, func(j encoded, isListed func(encoded) bool) bool {
		return isListed(j.field(jobOwner).field(ownerGroup))
	})
	addList(h.Nodes, func(j encoded, isListed func(encoded) bool) bool {
		return j.field(jobAlloc).hasElement(allocNodes, func(share encoded) bool { return isListed(share.field(shareName)) })
	})
	addList(h.Partitions, func(j encoded, isListed func(encoded) bool) bool {
		return j.field(jobRequest).hasElement(requestPartitions, isListed) || isListed(j.field(jobAlloc).field(allocPartition))
	})
	addList(h.Reservations, func(j encoded, isListed func(encoded) bool) bool {
		return isListed(j.field(jobRequest).field(requestReservation)) || isListed(j.field(jobAlloc).field(allocReservation))
	})
	addList(h.WCKeys, func(j encoded, isListed func(encoded) bool) bool {
		return isListed(bytes.TrimPrefix(j.field(jobRequest).field(requestWCKey), []byte("*")))
	})
	add(len(h.States) > 0, func(j encoded) bool { return slices.Contains(h.States, job.State(j.integer(jobState))) })
	addPeriod(len(h.Statuses) > 0, func(p encoded) bool { return slices.Contains(h.Statuses, job.Status(p.integer(periodStatus))) })
	addPeriod(h.MinNodes > 0 || h.MaxNodes > 0, func(p encoded) bool { return inRange(p.integer(periodNodeCount), h.MinNodes, h.MaxNodes) })
	addPeriod(h.MinCPUs > 0 || h.MaxCPUs > 0, func(p encoded) bool {
		return inRange(p.field(periodAllocated).integer(resourcesCPUs), h.MinCPUs, h.MaxCPUs)
	})
	text := []byte(h.Text)
	add(h.Text != "", func(j encoded) bool {
		return containsLower(j.field(jobRequest).field(requestName), text) || containsLower(j.field(jobOwner).field(ownerUser), text)
	})
	add(h.HasLinks, func(j encoded) bool { return j.field(jobDeps) != nil || j.field(jobAfter) != nil || isRerun(j) })
	return list
}

// memberOf returns a function that reports whether a string is one of values.
func memberOf(values []string) func(encoded) bool {
	set := setof.List(values)
	return func(value encoded) bool { return set[string(value)] }
}

// containsLower reports whether s contains part once it is in lower case.
func containsLower(s, part []byte) bool {
	for _, c := range s {
		if c >= utf8.RuneSelf || 'A' <= c && c <= 'Z' {
			return bytes.Contains(bytes.ToLower(s), part) // it allocates
		}
	}
	return bytes.Contains(s, part)
}

// blockRecords is the number of consecutive records that are sieved together. Stepping to the next record takes a
// fraction of the time of finding one.
const blockRecords = 64

// segmentSieve applies a sieve to the records of one segment, in any order.
type segmentSieve struct {
	sieve *sieve
	// skipped has a bit for each record, by block. It is nil if so few records are asked for that each is read by itself.
	skipped        map[uint64]uint64
	records, bytes int // read so far
}

// skips is like sieve.skips for the record with the given number.
func (s *segmentSieve) skips(records *table, number uint64) bool {
	if s.sieve == nil {
		return false
	}
	if s.skipped == nil {
		return s.read(records.get(uint64Key(number)))
	}
	block := number / blockRecords
	bits, ok := s.skipped[block]
	if !ok {
		for key, record := range records.from(uint64Key(block * blockRecords)) {
			n := binary.BigEndian.Uint64(key)
			if n/blockRecords != block {
				break
			}
			if s.read(record) {
				bits |= 1 << (n % blockRecords)
			}
		}
		s.skipped[block] = bits
	}
	return bits>>(number%blockRecords)&1 != 0
}

func (s *segmentSieve) read(record []byte) (isSkipped bool) {
	s.records++
	s.bytes += len(record)
	return s.sieve.skips(record)
}
