package report

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/partition"
)

// chargeback lists the cost of each account's users at the prices under which their jobs started. Amounts are rounded to
// hundredths before they are summed, so that an invoice adds up.
func (r *Report) chargeback(use *api.UsageReply) {
	tariffs := usedTariffs(use)
	var resources []string
	r.Columns = []string{"account", "user"}
	for i, t := range tariffs {
		for _, p := range t.Prices {
			if !slices.Contains(resources, p.TRES) {
				resources = append(resources, p.TRES)
				r.Columns = append(r.Columns, strings.TrimPrefix(p.TRES, "gres/"))
			}
		}
		if i > 0 {
			r.Notes = append(r.Notes, "New prices apply to the jobs that started from "+t.Since.Std().UTC().Format(time.RFC3339)+".")
		}
	}
	r.currency = tariffs[0].Currency
	r.Bars = len(r.Columns)
	r.Columns = append(r.Columns, strings.TrimSuffix("total_"+tariffs[0].Currency, "_"))
	r.addTree(membersOf(use), func(g group) []string {
		var cells []string
		var total uint64
		for _, resource := range resources {
			var amount uint64
			for _, m := range g {
				amount += cost(use.Tariffs, resource, m.rows)
			}
			cells = append(cells, formatMoney(amount))
			total += amount
		}
		return append(cells, formatMoney(total))
	}, nil)
}

// usedTariffs returns the tariffs of the rows, oldest first, or the current one if there are no rows.
func usedTariffs(use *api.UsageReply) (used []partition.Tariff) {
	if len(use.Rows) == 0 {
		return use.Tariffs[len(use.Tariffs)-1:]
	}
	for i, t := range use.Tariffs {
		if slices.ContainsFunc(use.Rows, func(row api.UsageRow) bool { return int(row.Tariff) == i }) {
			used = append(used, t)
		}
	}
	return used
}

// selectPrices checks that usage can be billed. With reprice, it first puts all rows under the current tariff.
func selectPrices(use *api.UsageReply, reprice bool) error {
	if len(use.Tariffs) == 0 || reprice && len(use.Tariffs[len(use.Tariffs)-1].Prices) == 0 {
		return api.Errorf(api.ErrInvalid, "chargeback needs prices; set [policy] prices in cluster.toml")
	}
	for i := range use.Rows {
		switch row := &use.Rows[i]; {
		case reprice:
			row.Tariff = uint32(len(use.Tariffs) - 1)
		case int(row.Tariff) >= len(use.Tariffs):
			return api.Errorf(api.ErrState, "the prices of account %s are unknown; use --reprice", row.Account)
		}
	}
	used := usedTariffs(use)
	if slices.ContainsFunc(used, func(t partition.Tariff) bool { return t.Currency != used[0].Currency }) {
		return api.Errorf(api.ErrInvalid, "the currency has changed in this period; select a part of it, or use --reprice")
	}
	return nil
}

// cost returns what rows cost for one resource, in hundredths of the currency.
func cost(tariffs []partition.Tariff, resource string, rows []*api.UsageRow) uint64 {
	secondsByPrice := map[uint64]uint64{}
	for _, row := range rows {
		held := row.Get(resource)
		var price uint64
		for _, p := range tariffs[row.Tariff].Prices {
			switch {
			case p.TRES == resource:
				price = p.Millionths
			case strings.HasPrefix(p.TRES, resource+":"): // a GRES type with its own price
				held -= min(held, row.Get(p.TRES))
			}
		}
		secondsByPrice[price] += held
	}
	unit := uint64(3600)
	if resource == "mem" {
		unit *= 1024 // usage is in MB, the price per GiB
	}
	var millionths uint64
	for price, seconds := range secondsByPrice {
		millionths += seconds/unit*price + seconds%unit*price/unit
	}
	return (millionths + 5000) / 10_000
}

func formatMoney(hundredths uint64) string {
	return fmt.Sprintf("%d.%02d", hundredths/100, hundredths%100)
}
