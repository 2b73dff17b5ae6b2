package ledger

import (
	"errors"
	"os"
	"slices"
	"strings"
)

// Peek passes the encoded records of the closed ledger in dir to visit, newest first, until that returns false. Unlike
// Open, it changes no file, and fails if one is damaged.
func Peek(dir string, visit func(record []byte) bool) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range slices.Backward(entries) {
		month, isSegment := strings.CutSuffix(e.Name(), segmentSuffix)
		if !isSegment || !isMonth(month) {
			continue
		}
		s := &segment{dir: dir, month: month, health: health{onDamage: func(*DamageError) {}}}
		wantsMore, err := s.peek(visit)
		if err := errors.Join(err, s.close()); err != nil || !wantsMore {
			return err
		}
	}
	return nil
}

func (s *segment) peek(visit func(record []byte) bool) (wantsMore bool, err error) {
	if err := s.open(false); err != nil {
		return false, err
	}
	for n := s.meta.Last; n > s.meta.Before; n-- {
		records, err := s.readBatch(n, n)
		if err != nil || !visit(records[0]) {
			return false, err
		}
	}
	return true, nil
}
