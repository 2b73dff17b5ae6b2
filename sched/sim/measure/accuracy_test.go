package measure

import "testing"

func TestSummarizeErrors(t *testing.T) {
	for _, tt := range []struct {
		name   string
		errors []int64
		want   Accuracy
	}{
		{"none", nil, Accuracy{}},
		{"exact is not later", []int64{0}, Accuracy{Jobs: 1}},
		{"early and late", []int64{-100, 9, -8, 7, -6, -5, -4, 3, -2, 0}, Accuracy{Jobs: 10, Later: 0.3, MedianError: 5, P90Error: 9}},
	} {
		if got := SummarizeErrors(tt.errors); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
	}
}
