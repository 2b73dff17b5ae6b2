package gres

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestRoomFits(t *testing.T) {
	r := Room{CPUs: 8, Memory: 100, Type: 1, Free: []int32{1000, 400, 1000}}
	cases := []struct {
		name string
		ask  Ask
		want bool
	}{
		{"CPUs only", Ask{CPUs: 8}, true},
		{"too many CPUs", Ask{CPUs: 9}, false},
		{"too much memory", Ask{Memory: 101}, false},
		{"two whole", Ask{Count: 2, Share: Whole}, true},
		{"three whole", Ask{Count: 3, Share: Whole}, false},
		{"a share", Ask{Count: 1, Share: 400}, true},
		{"its type", Ask{Count: 1, Share: Whole, Types: 2}, true},
		{"another type", Ask{Count: 1, Share: Whole, Types: 1}, false},
	}
	for _, c := range cases {
		if got := r.Fits(&c.ask); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestFragIsWhatTheMixCannotUse(t *testing.T) {
	m := NewMix([]Ask{{CPUs: 4, Count: 1, Share: Whole, Weight: 1}, {CPUs: 1, Count: 1, Share: 300, Weight: 3}}, nil)
	cases := []struct {
		name string
		room Room
		want int64
	}{
		{"all usable", Room{CPUs: 8, Free: []int32{1000, 1000}}, 0},
		{"a quarter of requests cannot use 400", Room{CPUs: 8, Free: []int32{1000, 400}}, 100},
		{"no CPUs for the large one", Room{CPUs: 2, Free: []int32{1000, 1000}}, 500},
		{"no CPUs at all", Room{Free: []int32{1000, 200}}, 1200},
	}
	for _, c := range cases {
		if got := m.Frag(&c.room); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

// Requests are placed at random: nothing is given twice, and what a board has remembered is what
// a new one works out.
func TestBoardRemembersRightly(t *testing.T) {
	asks := []Ask{{CPUs: 4, Count: 1, Share: 500, Weight: 5}, {CPUs: 8, Count: 2, Share: Whole, Weight: 2},
		{CPUs: 2, Weight: 1}, {CPUs: 1, Count: 1, Share: 810, Types: 1, Weight: 3}}
	rapid.Check(t, func(t *rapid.T) {
		rooms := []Room{{CPUs: 16, Free: []int32{1000, 1000, 1000, 1000}}, {CPUs: 8, Type: 1, Free: []int32{1000}}, {CPUs: 8, Free: []int32{1000}}}
		mix := NewMix(asks, rooms)
		b := NewBoard(mix)
		for range rapid.IntRange(1, 40).Draw(t, "moves") {
			ask := rapid.SampledFrom(asks).Draw(t, "ask")
			r := &rooms[rapid.IntRange(0, 2).Draw(t, "room")]
			fresh := NewBoard(mix)
			got := b.For(ask).In(b.ID(r))
			want := fresh.For(ask).In(fresh.ID(r))
			if got != want || got.Fits != r.Fits(&ask) {
				t.Fatalf("%+v in %+v: %+v, a new board says %+v", ask, r, got, want)
			}
			if !got.Fits {
				continue
			}
			left := r.free() - ask.amount()
			r.Take(&ask, int(got.Device))
			if r.CPUs < 0 || slices.Min(r.Free) < 0 || r.free() != left {
				t.Fatalf("%+v leaves %+v", ask, r)
			}
		}
	})
}
