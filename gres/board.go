package gres

import (
	"encoding/binary"
	"slices"
)

// Board scores the rooms of many nodes for requests, by how useful what stays free will be to a
// mix. Rooms that are equal are judged once, and most rooms of a cluster are equal to others. It
// is not safe for concurrent use.
type Board struct {
	mix     *Mix
	rooms   []Room  // by RoomID
	loss    []int64 // of each
	ids     map[string]RoomID
	scorers map[Ask]*Scorer
	key     []byte // working memory
	// Judged counts the times that the loss of a room was worked out, which is nearly all of the work.
	Judged int
}

// RoomID stands for all rooms of a board that are equal. The zero value is a room with nothing free.
type RoomID int32

// Option is the best way to place a request in one room.
type Option struct {
	Fits   bool
	known  bool
	Device int16 // for a request of one device: its place in Room.Free
	Score  int32 // higher is better
}

// scoreStep is how much loss, in thousandths of a device, makes a difference in scores. Below it
// the caller's order of the rooms decides, so that they fill one by one.
const scoreStep = 25

// NewBoard makes a board that judges by a mix.
func NewBoard(mix *Mix) *Board {
	b := &Board{mix: mix, ids: map[string]RoomID{}, scorers: map[Ask]*Scorer{}}
	b.ID(&Room{})
	return b
}

// ID numbers a room as it is now; the board keeps a copy.
func (b *Board) ID(r *Room) RoomID {
	b.key = binary.AppendVarint(binary.AppendVarint(append(b.key[:0], byte(r.Type)), r.CPUs), r.Memory)
	for _, free := range r.Free {
		b.key = binary.AppendUvarint(b.key, uint64(free))
	}
	id, known := b.ids[string(b.key)]
	if !known {
		id = RoomID(len(b.rooms))
		b.ids[string(b.key)] = id
		own := *r
		own.Free = slices.Clone(r.Free)
		b.rooms, b.loss = append(b.rooms, own), append(b.loss, b.lossOf(r))
	}
	return id
}

func (b *Board) lossOf(r *Room) int64 {
	b.Judged++
	return b.mix.Loss(r)
}

// Scorer scores the rooms of a board for one kind of request.
type Scorer struct {
	board   *Board
	ask     Ask
	options []Option // by RoomID
	after   Room     // working memory
}

// For is the scorer of a kind of request.
func (b *Board) For(a Ask) *Scorer {
	s := b.scorers[a]
	if s == nil {
		s = &Scorer{board: b, ask: a}
		b.scorers[a] = s
	}
	return s
}

// In is the best way to place the request in a room.
func (s *Scorer) In(id RoomID) Option {
	if int(id) >= len(s.options) || !s.options[id].known {
		s.judge(id)
	}
	return s.options[id]
}

// judge works out the option of a room.
func (s *Scorer) judge(id RoomID) {
	s.options = append(s.options, make([]Option, len(s.board.rooms)-len(s.options))...)
	o := &s.options[id]
	r := &s.board.rooms[id]
	o.known = true
	if !r.Fits(&s.ask) {
		return
	}
	if s.ask.Count != 1 {
		o.Fits, o.Score = true, s.score(id, 0)
		return
	}
	for i, free := range r.Free {
		if int(free) < s.ask.Share || slices.Contains(r.Free[:i], free) {
			continue
		}
		if score := s.score(id, i); !o.Fits || score > o.Score {
			o.Fits = true
			o.Score = score
			o.Device = int16(i)
		}
	}
}

// score is by how many steps the loss of a room falls if the request is placed there.
func (s *Scorer) score(id RoomID, device int) int32 {
	r := &s.board.rooms[id]
	s.after = Room{CPUs: r.CPUs, Memory: r.Memory, Type: r.Type, Free: append(s.after.Free[:0], r.Free...)}
	s.after.Take(&s.ask, device)
	return int32(floorDiv(s.board.loss[id]-s.board.lossOf(&s.after), scoreStep))
}

// Take places a request that fits: on the first devices that have enough, from Option.Device on.
func (r *Room) Take(a *Ask, device int) {
	r.CPUs -= a.CPUs
	r.Memory -= a.Memory
	for left := a.Count; left > 0; device++ {
		if int(r.Free[device]) >= a.Share {
			r.Free[device] -= int32(a.Share)
			left--
		}
	}
}

func floorDiv(a, b int64) int64 {
	q := a / b
	if a%b != 0 && a < 0 {
		q--
	}
	return q
}
