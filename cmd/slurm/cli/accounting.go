package cli

import (
	"slices"
	"strings"

	"muster/api"
)

// FetchAccounting fetches the accounting records that q selects. On failure it prints the error and
// returns a nonzero exit code.
func (in *Invocation) FetchAccounting(q api.AccountingListQuery) (*api.AccountingList, int) {
	var list api.AccountingList
	return &list, FetchOrReport(in, in.Name, api.MethodAccountingList, &q, &list)
}

// Selects reports whether a filter selects value: it is empty, or has the value in any letter case.
func Selects(filter []string, value string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(v string) bool { return strings.EqualFold(v, value) })
}
