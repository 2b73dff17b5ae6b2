package views

import (
	"muster/accounting"
	"muster/api/pages"
	"muster/api/report"
)

// sumBorrowing returns what the cluster's jobs use beyond guarantees. The root of teams has an explicit guarantee if isRootPool.
//
// The balances cannot simply be added up. Accounts without a guarantee each show the whole overdraft of the pool that they share,
// and an account can borrow from its sibling while their parent borrows nothing.
func sumBorrowing(teams []pages.Team, isRootPool bool) pages.Borrowing {
	children := map[string][]*pages.Team{}
	var root *pages.Team
	for i := range teams {
		if team := &teams[i]; team.Account == accounting.RootAccount {
			root = team
		} else {
			children[team.Parent] = append(children[team.Parent], team)
		}
	}
	sum := pages.Borrowing{Borrowers: []string{}}
	if root == nil || root.Guaranteed == 0 {
		return sum
	}
	if isRootPool {
		addBorrowing(&sum, borrowingWithin(root, children))
		return sum
	}
	outside := root.Used
	for _, team := range children[root.Account] {
		addBorrowing(&sum, borrowingWithin(team, children))
		outside -= min(outside, team.Used)
	}
	if outside > 0 {
		addBorrowing(&sum, pages.Borrowing{Amount: outside, Borrowers: []string{report.NoAccount}})
	}
	return sum
}

// borrowingWithin returns the larger of an account's own borrowing and that of its sub-accounts with guarantees.
func borrowingWithin(team *pages.Team, children map[string][]*pages.Team) pages.Borrowing {
	var below pages.Borrowing
	for _, child := range children[team.Account] {
		if child.Guaranteed > 0 {
			addBorrowing(&below, borrowingWithin(child, children))
		}
	}
	if team.Borrowed > below.Amount {
		return pages.Borrowing{Amount: team.Borrowed, Borrowers: []string{team.Account}}
	}
	return below
}

func addBorrowing(sum *pages.Borrowing, part pages.Borrowing) {
	sum.Amount += part.Amount
	sum.Borrowers = append(sum.Borrowers, part.Borrowers...)
}
