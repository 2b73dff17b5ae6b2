package control

import (
	"slices"
	"strings"
	"testing"

	"muster/api"
)

func TestSendInParts_SaysHowFarItCame(t *testing.T) {
	jobs := strings.Fields("1 2 3 7_1 7_2 7_[5-9] 8+1")
	lost := &api.Error{Kind: api.ErrUnavailable, MayBeApplied: true}
	refused := &api.Error{Kind: api.ErrUnavailable}
	for _, x := range []struct {
		failing int // the part, from 1
		err     error
		parts   int // that are answered
		want    []string
	}{
		{0, nil, 3, nil},
		{1, api.Invalid("No changes specified"), 0, nil},
		{1, lost, 0, []string{"may have been changed: 1-3", "not changed: 7_[1-2],7_[5-9],8+1"}},
		{2, lost, 1, []string{"done, apart from any errors above: 1-3", "may have been changed: 7_[1-2],7_[5-9]", "not changed: 8+1"}},
		{3, refused, 2, []string{"done, apart from any errors above: 1-3,7_[1-2],7_[5-9]", "not changed: 8+1"}},
	} {
		list := &jobList{jobs: jobs, partSize: 3}
		calls := 0
		replies, err := sendInParts(list, api.New(""), func(part []string, reply *[]string) error {
			calls++
			if calls == x.failing {
				return x.err
			}
			*reply = part
			return nil
		})
		var sent []string
		for _, reply := range replies {
			sent = append(sent, *reply...)
		}
		if err != x.err || len(replies) != x.parts || !slices.Equal(sent, jobs[:len(sent)]) || !slices.Equal(list.describe(), x.want) {
			t.Errorf("part %d fails: got %v, the answers %q and the lines %q; want %d answers and %q", x.failing, err, sent, list.describe(), x.parts, x.want)
		}
	}
}
