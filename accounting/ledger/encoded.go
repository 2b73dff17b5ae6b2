package ledger

import (
	"encoding/binary"

	"muster/job"
)

// The numbers of the fields that are read without decoding a record. Released fields never change.
const (
	recordJob = 1 // accounting.Record

	jobID      = 1 // job.Job
	jobArray   = 2
	jobOwner   = 4
	jobRequest = 5
	jobState   = 6
	jobAttempt = 8
	jobDeps    = 13
	jobAlloc   = 16
	jobAccount = 21
	jobQOS     = 22
	jobAfter   = 380

	arrayJobID = 1 // job.Array

	ownerUser  = 3 // job.Owner
	ownerGroup = 4

	requestName        = 1 // job.Request
	requestPartitions  = 3
	requestWCKey       = 5
	requestReservation = 9
	requestInvocation  = 170
	invocationRerunOf  = 380

	allocPartition   = 1 // job.Allocation
	allocReservation = 2
	allocNodes       = 3
	shareName        = 2

	attemptNumber = 1 // job.Attempt
	attemptRecord = 19

	periodStatus    = 1 // job.Period
	periodNodeCount = 14
	periodAllocated = 17
	resourcesCPUs   = 1
)

// encoded is a message or a string in the format of package wire. Reading a few fields of a job this way allocates
// nothing, and takes a small part of the time that decoding does. Its checksum must have been verified.
type encoded []byte

// seek finds the first field with the number n. It returns its integer or its bytes, and the fields that follow. All
// are zero if there is no such field.
func (m encoded) seek(n uint64) (integer uint64, value, rest encoded) {
	const typeVarint = 0 // package wire writes only integers, and bytes that follow their length
	for at := 0; at < len(m); {
		var tag uint64
		tag, at = m.varint(at)
		if tag>>3 > n { // fields are in ascending order
			break
		}
		integer, at = m.varint(at)
		start := at
		if tag&7 != typeVarint {
			at += int(min(integer, uint64(len(m)-at)))
		}
		if tag>>3 == n {
			return integer, m[start:at], m[at:]
		}
	}
	return 0, nil, nil
}

// varint returns the integer at an offset, and the offset after it.
func (m encoded) varint(at int) (uint64, int) {
	if at < len(m) && m[at] < 0x80 {
		return uint64(m[at]), at + 1
	}
	value, size := binary.Uvarint(m[at:])
	if size <= 0 {
		return 0, len(m)
	}
	return value, at + size
}

// field returns a nested message or a string, or nil if it is absent.
func (m encoded) field(n uint64) encoded {
	_, value, _ := m.seek(n)
	return value
}

// integer returns an unsigned integer, or 0 if it is absent.
func (m encoded) integer(n uint64) uint64 {
	integer, _, _ := m.seek(n)
	return integer
}

// hasElement reports whether f is true for an element of a list of messages or strings.
func (m encoded) hasElement(n uint64, f func(encoded) bool) bool {
	for {
		var element encoded
		_, element, m = m.seek(n)
		if element == nil || f(element) {
			return element != nil
		}
	}
}

// arrayOf returns the ID of the array that a job record belongs to, or 0.
func arrayOf(record encoded) job.ID {
	return job.ID(record.field(recordJob).field(jobArray).integer(arrayJobID))
}
